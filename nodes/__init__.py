"""Python objects as checkable nodes.

`interface.py` and `class_node.py` define what a protocol's author implements. The checker treats a
handler as a pure function of its node and input, and four packages make that true of ordinary
Python. Each builds on the one before: `analysis/` reads code, `values/` decides when two values are
the same state, `objects/` freezes mutable objects into values, and `guards/` finds all that a
handler can reach and refuses one that is not pure.

This package may inspect the interpreter, and imports no other part of roamcheck.
"""
