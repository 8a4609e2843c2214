"""Explain a search that does not end: is the model infinite, or only large?

The test is that of the Karp-Miller construction: a cycle that only adds to the state can be
repeated for ever. We build no coverability tree, and only try the cycles of sample runs.

The states found so far cannot answer the question. When a breadth-first search stops, every
variable is still taking new values, and the variable with the most values is seldom the cause. So
the diagnosis experiments on a separate build of the model, whichever engine ran the search:

1. `cycles.py` follows sample runs far deeper than the search, and repeats any cycle of steps that
   they fall into. `parts.py` finds the queue or attribute that has grown.
2. If nothing grows, `sizes.py` measures how much each kind of fault, and the clocks, multiply the
   states.

The work is limited to a number of steps, so the outcome is repeatable. After `--seconds` or Ctrl-C,
a time limit applies too. The diagnosis affects no verdict.
"""
