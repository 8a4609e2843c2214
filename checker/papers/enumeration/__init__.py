"""Bounded exhaustive generation of scenarios, one per isomorphism class (`--enumerate`).

`generator` backtracks over a SAT encoding, which includes the `--where` expressions of
`constraints`. A candidate is kept if it is the lexicographically least member of its class
(lex-leader symmetry breaking, in `space`) and all its moves can fire (`feasibility`). `batch`
model-checks the resulting scenarios. `drawing` samples the same space at random (`--generate`).
"""
