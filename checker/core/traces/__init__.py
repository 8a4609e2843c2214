"""Traces: executions of a model, and how they are stored.

`violations.py` confirms that a trace violates its property. A trace file stores step labels and
state digests, so a replay detects any change in behaviour.
"""
