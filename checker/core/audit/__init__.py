"""Test a search's verdict `holds` by comparing the search with random runs in plain Python.

This is differential testing, except that the two sides are compared after every step, and not only
at the end.

The search is fast because of its optimizations. It stores nodes as immutable snapshots, and
memoizes handlers. It evaluates a property only once for each value of the fields that the property
seems to read. A mistake in an optimization silently hides states. The audit uses none of them:

* `checker/core/live/` runs a model on ordinary objects, and calls its properties directly.
* `lockstep.py` follows each run through the search's memo tables, and compares the two states after
  each step. That comparison does not use the code that makes snapshots.
* `run.py` sets the budget, and starts the runs.

Both sides use the same code for channels, faults and time, so the audit does not test that code. It
is a sample, not a proof.
"""
