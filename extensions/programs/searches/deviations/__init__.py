"""Check all executions of the user's programs in which at most K things go wrong.

This is delay-bounded search (Emmi, Qadeer and Rakamarić, 2011) with iterative deepening: a
deterministic scheduler makes the natural run, and each departure from it uses up a budget. Ours
also counts faults, and its delays have lengths in virtual time.

Most real bugs need only a few deviations, and this search needs no finite state space.
`live/planned/` runs each plan. Read in this order:

* `levels.py` proposes the plans, those with the fewest deviations first.
* `runner.py` executes a plan, and `outcomes.py` says what the search keeps of the execution.
* `driver.py` runs the search for a command, and `workers.py` executes plans in parallel.
* `gate.py` gives the verdicts of `check --deviations`, with the help of `extra_checks.py`.
* `repetitions.py` skips redundant plans.
* `epilogue.py` advances the clock to timers and deadlines beyond the end of an execution.
* `fast_forward.py` advances the clock so that deviations can be tried near those timers.
* `cluster.py` executes plans on Spark, and `stored.py` serializes their outcomes.

A *fact* is something recorded for the verdict, such as a warning.
"""
