"""Proofs about a user's own protocol. Those of the papers' are in `papers/proofs/`."""
