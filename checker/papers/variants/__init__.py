"""A user's variant of a bundled protocol: the same protocol with some functions replaced.

A configuration keeps the name of the base protocol, which decides its moves, readings and
properties, and carries the `Variant` beside it. Each model gets its own copy of the protocol's
modules (`coverage/substitution.py`), in which guarded copies of the replacements are linked.
"""
