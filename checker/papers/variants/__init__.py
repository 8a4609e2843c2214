"""Let users check a *variant*: a bundled protocol with some functions replaced by their own.

The unchanged protocol is the *base*. A configuration holds the base's name, which decides the
available moves, options and properties, and also the `Variant`. Each model gets its own copy of the
protocol's modules (`coverage/substitution.py`). The user's functions are linked into that copy,
wrapped in checks that they are pure.
"""
