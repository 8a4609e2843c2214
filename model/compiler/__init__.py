"""Compile a user's `Network` into a `Model`: the states and steps that the checker searches.

A step delivers a message, fires a timer, or makes a move or a fault of the environment. `layout.py`
defines the parts of a state, `execution.py` runs the handlers of one atomic step, and `steps.py`
declares when a step is enabled and what it reads and writes. The published protocols use these
three too. For a user's network, begin at `network_compiler.py`. `predicates/` compiles its
properties, and `faults/` adds its faults and its clock.

A step's *footprint* lists the slots that it may read or append to. A *dial* is a node's request to
open a link or a connection, `Open(peer)`.
"""
