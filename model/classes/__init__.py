"""Let a search engine, which needs immutable states, run the user's mutable `Node` classes.

A node is stored as an immutable copy (`nodes/objects/`). To run a handler, the copy is turned back
into a real object (`calls.py`). The changed object is then copied again, and the result is memoized
(`table.py`). Copying is slow, but one node has far fewer states than the whole network, so most
results are reused.

`merging.py` wraps the copies for the engine, and `lowering.py` puts them into a `Network`.
`packets.py` copies messages, and `views.py` shows nodes to properties.

Outside a search, each node is one ordinary object: see `live.py`, `savepoint.py` and `running.py`.

A choice sequence lists the option to take at each of a handler's choices. The guards check that a
handler is pure: it must not use clocks or I/O, or change globals. A *live* node is one ordinary
object that its handlers change in place.

A *snapshot* is the immutable value that stands for a node in a state of the search. It merges node
states that differ only in the order of dict keys, such as `{a: 1, b: 2}` and `{b: 2, a: 1}`. In
this package, those exact states are the snapshot's *variants*.

To *thaw* a frozen form is to turn it back into a real object.
"""
