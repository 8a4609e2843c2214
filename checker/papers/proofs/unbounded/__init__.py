"""Prove the repaired protocol, `mft-pubsub-r`, for any number of brokers and unbounded channels.

The proof is about the *abstract protocol* (`protocol.py`), a simplified model with one subscriber
and one event. `invariant.py` says what always holds in it.

Both files are plain Python, and run in two ways. On ordinary dictionaries, they are compared with
the real handlers. On the symbolic tables of `terms.py`, they yield formulas, from which
`obligations.py` builds an induction for Z3. So the code that is compared is the code that is
proved.
"""
