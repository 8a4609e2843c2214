"""One run of programs, forward only.

A program cannot be copied, so the *guarded model*, on which `check` works, repeats a program's
inputs to branch from one of its states. That costs about a hundred times as much as a step on
*live objects*: real programs that get each input once, without the guards.

* The *executor* (`network.py`, `executor.py`) takes the steps, and the *observer* (`observer.py`)
  evaluates the properties. `model.py` makes both for one build of the model.
* A run is repeated from its *origin*, which makes the choices at the start, and its *turns*: steps,
  each with the options that it chose (`replays.py`).
* `events.py` lists what can happen next, and `schedule.py` puts that in the natural order.
* `planned/` follows a plan that leaves the natural order in a few places.
* `ending.py` has the rule that ends a run which never comes to rest.
* `calm.py` continues a run on the natural schedule, until its liveness properties settle.
* `confirmation/` turns a failure into a trace. Until then, a live run has proved nothing.
"""
