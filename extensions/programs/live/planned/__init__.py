"""Run asyncio programs with a few chosen delays and faults, for `check --deviations` and hunts.

Read the modules in this order:

* `plans.py` defines plans and their cost.
* `execution.py` runs one plan. `start_up.py` lets servers start before their clients.
* `alternatives.py` lists the plans that have one more deviation.
* `holds.py` and `lengths.py` choose how long a delay is, and `racing_inputs.py` where it ends.
* `approaches.py` notices a value that nears a limit, and `scheduled_points.py` schedules a fault
  point there.
* `cycles.py` detects that a plan would only repeat another.
* `known_states.py` ends a run in a state that an earlier run has explored. `state_matching.py`
  looks states up there, by the digests of `fingerprints.py`.
* `unplanned.py` picks deviations during the run, without a plan, for a hunt.
"""
