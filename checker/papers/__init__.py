"""The parts of the model checker that serve only the papers' publish/subscribe protocols.

They also serve a user's variants of those protocols. A scenario is a file that gives a network of
brokers and its moves, and `system.py` prepares one for the search.

* `hunts/` makes random runs on large networks.
* `scopes/` searches all networks of one small size.
* `proofs/` proves properties with the Z3 solver.
* `enumeration/` lists every scenario within given bounds.
* `reach/` finds an execution that meets a condition.
"""
