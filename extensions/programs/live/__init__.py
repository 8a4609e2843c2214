"""Execute one run of a network of asyncio programs, without ever going back to an earlier state.

A program cannot be copied. So the guarded model repeats a program's inputs to branch from one of
its states. That costs about a hundred times as much as a step on live objects.

* `network.py` and `executor.py` take the steps, and `observer.py` evaluates the properties.
  `model.py` sets up both for one build of the model.
* `replays.py` repeats a run from its recorded steps and choices.
* `events.py` lists what can happen next. `schedule.py` picks the event that comes next if nothing
  is late or broken, which is the natural order.
* `planned/` follows a plan that leaves the natural order in a few places.
* `ending.py` decides when to stop a run that would go on for ever.
* `fault_free.py` continues a run in the natural order, to judge its liveness properties.
* `confirmation/` repeats a failure on the guarded model, which gives a trace. Until then, a live
  run has proved nothing.

A step's choice sequence has the index of the option taken at each choice. Option 0 is the usual
case.
"""
