"""Runs class nodes (`roamcheck.Node`) under engines that need immutable states.

A class node changes itself in place, but an engine needs values that it can store and compare. So
a node is kept as its frozen form (`nodes/objects/`). For each distinct local state and input, it is
thawed, its handler is run under guards (`calls.py`), and the result is frozen and memoized
(`table.py`). Freezing is slow, but there are far fewer local states than global ones.

`merging.py` presents the results as snapshots, `packets.py` copies messages, `views.py` shows nodes
to properties, and `lowering.py` puts the snapshots into a `Network`.

Outside the checker, one live object serves instead: see `live.py`, `savepoint.py` and `running.py`.
"""
