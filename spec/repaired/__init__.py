"""The state, invariant and optional reliability layers of the repaired protocol, mft-pubsub-r.

It maintains routes by path reversal, as in the arrow protocol. Its handlers are in
`algorithms/mftr_*.py`.
"""
