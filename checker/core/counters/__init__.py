"""Check a network whose counters grow for ever, under any number of moves.

The check itself stays an ordinary one, of a model with ints. Only its search runs on a *twin* of
that model, in which `counter` returns a `Number`, and states are known by their normal forms. The
twin has the form of every real execution, so what holds there holds. But it may have others too,
so each of its paths is followed with ints, and only the real path reaches the check. Traces, the
audit and the refinement of ticks thus never see a `Number`.

* `detection.py` loads the rest only for a network that has counters.
* `twin.py` builds the twin, for one resolution.
* `search.py` raises the resolution until the verdicts are certain.
* `memoized.py` begins each search, and hands a wide one to the compiled engine.
* `real_paths.py` follows a path with ints.
"""
