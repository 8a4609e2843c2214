"""Let users declare and check variants of the bundled protocols.

The base decides which moves, options and properties exist. Each model gets its own copy of the
base's modules (`coverage/substitution.py`). The user's functions are put into that copy, wrapped in
*guards*, which check that they are pure.
"""
