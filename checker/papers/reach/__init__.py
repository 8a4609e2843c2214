"""Reachability queries over scenarios (`search --guide z3 --reach CONDITION`).

`conditions` turns the query into a monitor automaton. `interleavings` uses Z3 to reorder sampled
executions until one satisfies it. If none does, `query` explores the product of the model and the
monitor, which can also show that the condition is unreachable.
"""
