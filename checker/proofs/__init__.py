"""Prove a property of a user's protocol for networks of any size, with Z3.

This is parameterized verification by an inductive invariant. Unlike in Ivy, the user writes no
invariant and no second model: `acyclic/` guesses the invariant, and runs the Python handlers. The
bundled protocols have `checker/papers/proofs/`.
"""
