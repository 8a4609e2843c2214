"""Confirm, explain and store traces: executions of a model, such as counterexamples.

This is deterministic replay, as of a trail file in SPIN. But a trace file stores a hash of each
state besides each step's label, so a replay detects any change in behaviour. `violations.py`
confirms that a trace violates its property.

A *lasso* is a trace whose steps from index `loop` on repeat forever. A message's *fate* is what
became of it, such as delivered or lost. A *widened* model rounds its durations to a coarse tick, a
step in which time passes. Real times are computed afterwards. An *item* is a timer, a message or a
link request, and an *event* is any step other than a tick.

Each node numbers its own end of a tcp connection. If two nodes have several live connections, each
uses its own channel, called a *lane*.
"""
