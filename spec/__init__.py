"""The node interface and the specifications of the bundled protocols.

`node.py` defines what a protocol's author implements, and `identity.py` decides when two values are
the same state. The publish/subscribe papers are transcribed in `algorithms/`, `state.py` and
`messages.py`; `protocols.py`, `readings.py` and `properties.py` are their registries.

The papers' notation is used throughout: `i` is the acting broker, `s` a subscriber, `p` a
publisher, `f` a filter, `e` an event, `m` a message, `z` its sender and `y` a next hop. A ghost
variable is auxiliary state that records history for the properties.

This package imports no other part of roamcheck and performs no I/O.
"""
