"""All that the checker does only for the papers' protocols, and for their variants.

`system.py` makes a scenario a `System`. `hunts/`, `scopes/` and `proofs/` go beyond one scenario.
With Z3, `enumeration/` lists every scenario within given bounds, and `reach/` finds an execution
that meets a condition.
"""
