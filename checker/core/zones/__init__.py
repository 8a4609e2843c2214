"""Check a timed network as a timed automaton, by a forward search of its zone graph.

This is the technique of UPPAAL. The number of zones, unlike that of states with ticks, does not
depend on the ratios of the durations. A *location* is a state without its countdowns, and an edge
is a step between two locations. Each running timer and each message under way has a clock. A
*zone* is a convex set of clock values, stored as a difference bound matrix.

Ours differs from the textbook in three ways:

* The automaton is not given. Its locations and edges are found by running the model's steps, and
  each location has its own set of clocks.
* Clocks count down from a finite duration to 0, so zones need no extrapolation.
* The first search over-approximates: it keeps only the *convex hull* of each location's zones.
  Hulls are far fewer, but add executions. So a property that holds in them holds, but what they
  reach must be confirmed with exact zones.

The modules, from the top:

* `check.py` turns from ticks to zones and back, if `coverage.py` allows.
* `joining.py` searches with hulls, and then with exact zones.
* `stage.py` makes the result of one search with zones, and audits it.
* `search.py` runs that search, over the locations and edges of `automaton.py`.
* `cycles.py` looks for fair cycles among the zones.
* `paths.py` turns edges into the steps of a trace.

The matrices are in `native/kernels/zones.pxi`.
"""
