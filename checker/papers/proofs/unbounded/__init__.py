"""Prove the repaired protocol, `mft-pubsub-r`, for any number of brokers and unbounded channels.

The proof is about the *abstract protocol* (`protocol.py`), a simplified model with one subscriber,
one of its filters and one event. `invariant.py` says what always holds in it, `termination.py` why
it comes to rest, and `theorems.py` what follows.

The protocol and the invariant are plain Python, and run in two ways. With ordinary dictionaries as
the state, they are tested against the real handlers. With the symbolic tables of `terms.py`, they
yield the formulas that Z3 proves (`obligations.py`). So the test and the proof use the same code.

The test covers chosen scenarios (`refinement_check.py`), generated runs (`run_check.py`) and single
steps (`step_check.py`). `lossy_link.py` and `late_frames.py` extend the proof to acknowledged
links.
"""
