"""Guided exploration, for models that are too large for `engines/` (like TLC's simulation mode).

A strategy (`random_walks`, `hypothesis_guide`) chooses the seed and the `weights` of each run. The
run draws its steps from a state graph that is built on demand (`lazy_graph`), or on live objects
(`live_runs`). `sampler` enforces the budget and collects counterexamples, and `shrinking` shortens
them. The package works on any `Model`. It can refute a property, but never prove one.
"""
