"""Randomized search for models that are too large to check exhaustively (like TLC's simulation
mode).

A strategy (`random_walks`, `hypothesis_guide`) chooses the steps of each run through a state graph
that is built on demand (`lazy_graph`). `sampler` enforces the budget and collects counterexamples,
and `shrinking` shortens them. The package works on any `Model`. It can refute a property, but never
prove one.
"""
