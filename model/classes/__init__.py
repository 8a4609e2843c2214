"""Let a search engine, which needs immutable states, run the user's mutable `Node` classes.

A node is stored as an immutable copy (`nodes/objects/`). To run a handler, the copy is turned back
into a real object (`calls.py`). The changed object is then copied again, and the result is memoized
(`table.py`). Copying is slow, but one node has far fewer states than the whole network, so most
results are reused.

`merging.py` wraps the copies for the engine, and `lowering.py` puts them into a `Network`.
`packets.py` copies messages, and `views.py` shows nodes to properties.

Outside a search, each node is one ordinary object: see `live.py`, `savepoint.py` and `running.py`.
"""
