"""Generate, read and shrink the network graphs on which a user's protocol is checked.

These are the generator and the shrinker of property-based testing, as in QuickCheck, for graphs.
Shrinking deletes blocks of nodes, as delta debugging does. A graph that the user gave shrinks only
to its own subgraphs, under their real names.

Every graph is a sorted dict of neighbours (`adjacency.py`), so no result depends on the order of a
file, on hashing, or on the version of networkx.
"""
