"""Search by deviations: all executions that differ from the natural run in at most K places.

Real bugs lie a few delays or faults from a normal run. This search needs no bounds that make the
states finite. `live/planned/` runs one plan. Read the modules here in this order:

* `levels.py` proposes the plans, the cheapest first.
* `runner.py` executes one, and `outcomes.py` says what the search keeps of that.
* `driver.py` joins those two for a command, and `workers.py` lets other processes run ahead.
* `gate.py` gives the verdicts of `check --deviations`, on the evidence of `scrutiny.py`.
* `repetitions.py` leaves out those that could only repeat others.
* `epilogue.py` looks at the timers and deadlines that lie beyond the end of an execution.
* `journeys.py` chooses the jumps that take deviations there.
* `cluster.py` gets the outcomes of plans from the jobs of a sweep, in the format of `stored.py`.
"""
