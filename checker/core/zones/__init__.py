"""Check a timed network with zones, whose number does not depend on the ratios of its durations.

An *item* is a running timer, or a message under way. A *place* is a state without the countdowns
of its items. A *zone* is a convex set of the times that remain for the items of a place, given by
a bound on the difference of each two. An *arc* is a step from one place to another.

*Exact* zones have just the times that executions reach. A *hull* is one zone around all exact zones
of a place. Hulls are far fewer, but add executions. So what holds in them holds, but what they
reach must be confirmed.

* `check.py` turns from ticks to zones and back, if `coverage.py` allows.
* `joining.py` searches with hulls, and then with exact zones.
* `stage.py` makes the result of one search with zones, and audits it.
* `search.py` runs that search, over the places and arcs of `places.py`.
* `cycles.py` looks for fair cycles among the zones.
* `paths.py` turns arcs into the steps of a trace.

The matrices are in `native/kernels/zones.pxi`.
"""
