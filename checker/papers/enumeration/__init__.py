"""Generate every publish/subscribe scenario up to a given size, for `--enumerate`.

This is bounded exhaustive generation with isomorph rejection. Unlike symmetry breaking by
constraints alone, it tests each solution for being the least of its class. A scenario's forest of
brokers is its *overlay*. Scenarios that differ only by renaming are generated once.

* `generator.py` encodes the scenarios as a SAT problem, and backtracks over its solutions.
* `constraints.py` adds the user's `--where` expressions to that problem.
* `space.py` accepts a solution only if no renaming of it is lexicographically smaller.
* `feasibility.py` accepts a solution only if all its moves can be executed.
* `drawing.py` instead picks scenarios at random, for `--generate`.
"""
