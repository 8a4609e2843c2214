"""Python objects as checkable nodes.

`interface.py` and `class_node.py` define what a protocol's author implements. The checker treats a
handler as a pure function of its node and input, and three packages make that true of ordinary
Python: `values/` decides when two values are the same state, `analysis/` finds the code and data
that a handler can reach, and `guards/` refuses a handler that is not pure.

This package may inspect the interpreter, and imports no other part of roamcheck.
"""
