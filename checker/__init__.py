"""The explicit-state model checker.

`loading.loader.load` turns a target into a `System`. `check.check_system` explores it breadth first
with one of the `engines`, replays each counterexample, and returns a `Result`. `explorer` searches
with Hypothesis and Z3 instead, and `sweeps` runs many checks on Spark. `pubsub` and `proofs` are
specific to the published protocols. Nothing here prints; `app` does that.
"""
