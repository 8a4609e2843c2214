"""Z3 proofs about a user's protocol. The bundled protocols have `checker/papers/proofs/`."""
