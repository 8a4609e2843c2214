"""Let a search engine, which needs immutable states, run the user's mutable `Node` classes.

Such a *class node* changes itself in place, but an engine must store and compare states. So a node
is stored *frozen*, as an immutable copy (`nodes/objects/`). For each distinct node state and input,
the copy is *thawed* into a real object, and its handler runs under purity checks (`calls.py`). The
result is frozen again and memoized (`table.py`). Freezing is slow, but there are far fewer states
of one node than of the whole network.

`merging.py` wraps the results as the *snapshots* that the engine sees, and `lowering.py` puts those
into a `Network`. `packets.py` copies messages, and `views.py` shows nodes to properties.

Outside a search, each node is one ordinary object: see `live.py`, `savepoint.py` and `running.py`.
"""
