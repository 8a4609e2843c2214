"""Runs of a network with a `latency`, on a clock that jumps from one event to the next.

`agenda.py` orders the events, at the times that `schedules.py` picks. `running.py` serves them, and
ends the run as `convergence.py` decides. All times are whole microseconds since the start.
"""
