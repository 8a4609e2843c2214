"""Confirm, explain and store traces: executions of a model, such as counterexamples.

`violations.py` confirms that a trace violates its property. A trace file stores each step's label
and a hash of each state, so a replay detects any change in behaviour.
"""
