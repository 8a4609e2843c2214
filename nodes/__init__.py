"""Turn ordinary Python objects into the nodes of a protocol that a model checker can explore.

A node reacts to events, such as a message, in methods called *handlers*. `interface.py` and
`class_node.py` define what a protocol's author implements. The checker treats a handler as a pure
function of its node and input. The subpackages support that:

* `support/` has general utilities, such as reading an object without running its code.
* `analysis/` finds out what code does, mostly from its source and bytecode.
* `values/` decides when two values are the same state.
* `objects/` freezes mutable objects into values, and restores them.
* `calls/` runs a handler in each iteration order of its sets, and parses its result.
* `guards/` refuses impure handlers, and blocks their access to the outside world.
* `entropy/` gives a node random numbers and UUIDs that the checker controls.
* `counters/` represents ever-growing numbers symbolically, so that a search can end.
* `limits/` finds constants, such as a window size, that random runs should reach.

This package may inspect the interpreter. Of the rest of roamcheck, it imports only `native/`.

A *frozen* node is immutable, and its handlers return the new node. A *property* is a condition that
the user wants checked.
"""
