"""Explain a search that does not end: is the model infinite, or only large?

The states of a stopped search cannot tell. Breadth first, every part of a large model is still
taking new values, and the part with the most is seldom the cause. So the diagnosis runs experiments
of its own, on a separate build of the model, and is the same for every engine:

1. `cycles.py` follows sample runs far beyond the depth of the search, and repeats the cycles that
   they fall into. `parts.py` tells what has grown.
2. If nothing grows, `sizes.py` counts the states with and without each fault budget and the clocks.

The work is limited in steps, so the outcome is repeatable. After `--seconds` or Ctrl-C, the clock
limits it too. It affects no verdict.
"""
