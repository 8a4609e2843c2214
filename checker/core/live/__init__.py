"""Run a model one random step at a time, on ordinary Python objects.

This is random simulation, as in the simulation modes of SPIN and TLC, but on another representation
of the state than the search uses.

The exhaustive search freezes each node into an immutable snapshot. Here nodes are *live*: handlers
change them in place. Random searches use this package, and so does the audit, which cross-checks
the exhaustive search.

`executor.py` and `networks.py` take the steps, `live_nodes.py` holds the nodes, and `properties.py`
evaluates the properties. `structure.py` compares a live node with one rebuilt from a snapshot.
"""
