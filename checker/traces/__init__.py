"""Traces: executions of a model, and how they are stored, replayed and displayed.

`replay.py` builds a `Trace` by executing each step with the reference semantics, and
`violations.py` confirms that it violates its property. A trace file stores step labels and state
digests, so a replay detects any change in behaviour. `presenter.py` and `export.py` format traces.
"""
