"""Hunts of a user's `Network`, on graphs that are drawn at random.

Read `runs.py` first: the other modules make, shrink and confirm its records. On the *fast path*,
`network.py` starts a run without compiling a model, `driver.py` draws its steps, `running.py` takes
them, and `translation.py` lets `fire` follow them.

Without a `latency`, a run ends in rounds (`untimed.py`). With one, it serves an agenda of events
(`timed.py`), and all times are whole microseconds since its start.
"""
