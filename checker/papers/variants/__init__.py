"""Let users check a *variant*: a bundled protocol with some functions replaced by their own.

The unchanged protocol is the *base*, and decides which moves, options and properties exist. Each
model gets its own copy of the base's modules (`coverage/substitution.py`). The user's functions are
put into that copy, wrapped in checks that they are pure.
"""
