"""Generate, read and shrink the network graphs on which a user's protocol is checked.

Every graph is a sorted dict of neighbours (`adjacency.py`), so no result depends on the order of a
file, on hashing, or on the version of networkx.
"""
