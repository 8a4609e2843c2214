"""Draw, read and shrink the graphs that a model's function gets. Hunts, scopes and proofs use them.

Every graph is in the sorted form of `adjacency.py`, so no result depends on the order of a file, on
hashing, or on the version of networkx.
"""
