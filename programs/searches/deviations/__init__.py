"""Search by deviations: all executions that differ from the natural run in at most K places.

Real bugs lie a few delays or faults from a normal run. This search needs no bounds that make the
states finite. `live/planned/` runs one plan. Read the modules here in this order:

* `levels.py` runs the plans, the cheapest first.
* `repetitions.py` leaves out those that could only repeat others.
* `epilogue.py` looks at the timers and deadlines that lie beyond the end of an execution.
* `cluster.py` gets the outcomes of plans from the jobs of a sweep, in the format of `stored.py`.
"""
