"""Run one plan, and list the plans that branch from it. Read the modules in this order:

* `plans.py` says what a deviation is, and what it costs.
* `execution.py` follows one plan, and otherwise the natural schedule. `start_up.py` lets servers
  start first.
* `alternatives.py` lists the plans that have one more deviation.
* `holds.py` and `lengths.py` choose how long a delay is, and `landings.py` where exactly it ends.
* `approaches.py` sees a value near its limit, and `appointments.py` brings deviations there.
* `cycles.py` observes what shows that a plan would only repeat another.
* `known_states.py` lets an execution end where another has gone on. `lookout.py` looks its states
  up, by their `fingerprints.py`.
* `improvised.py` needs no plan: it takes its deviations as it goes, for a hunt.
"""
