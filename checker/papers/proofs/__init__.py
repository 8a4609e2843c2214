"""Prove invariants of the papers' protocols for executions of any length (`roamcheck prove`).

This is inductive invariant checking, with Z3. The transition relation comes from symbolic execution
of the code instead of a separate specification. `symbolic.py` runs the real handlers on symbolic
integers, from each state of a small network that `universe.py` defines. `induction.py`,
`arrow_links.py` and `next_hops.py` check that each step preserves an invariant. If a step does not,
`witness.py` searches for a real execution that violates the property. `prover.py` coordinates these
parts.

`unbounded/` proves an abstract model of the repair for any number of brokers, and `transfer.py`
decides whether its theorems apply to the real handlers.

Separately, `filter_logic.py` decides whether subscription filters overlap.
"""
