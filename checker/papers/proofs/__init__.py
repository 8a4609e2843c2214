"""Inductive-invariant proofs by symbolic execution with Z3 (`roamcheck prove`).

`symbolic` runs the real handlers on symbolic integers, from every local state of a small
`universe`. `induction`, `arrow_links` and `next_hops` check that each transition preserves a
strengthened invariant, which covers executions of any length. After a counterexample to induction,
`witness` searches for a reachable violation. `prover` coordinates these steps, and `filter_logic`
decides relations between subscription filters.
"""
