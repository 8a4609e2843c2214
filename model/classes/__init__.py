"""Runs class nodes (`roamcheck.Node`) under engines that need immutable states.

For each distinct local state and input, the node is restored (`thawing.py`), its handler is run
under guards (`calls.py`, `guards.py`), and the result is frozen (`freezing.py`) and memoized
(`table.py`). `merging.py` presents the results as snapshots, `views.py` shows nodes to properties,
and `lowering.py` puts the snapshots into a `Network`.
"""
