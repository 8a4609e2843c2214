"""Generate every publish/subscribe scenario up to a given size, for `--enumerate`.

A scenario's forest of brokers is its *overlay*. Scenarios that differ only by renaming are
generated once.

* `generator` encodes the scenarios as a SAT problem, and backtracks over its solutions.
* `constraints` adds the user's `--where` expressions to that problem.
* `space` accepts a solution only if no renaming of it is lexicographically smaller.
* `feasibility` accepts a solution only if all its moves can be executed.
* `batch` model-checks the resulting scenarios.
* `drawing` instead picks scenarios at random, for `--generate`.
"""
