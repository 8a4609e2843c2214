"""The published protocols that roamcheck checks, as pure functions over immutable states.

* `algorithms/` transcribes Algorithms 1–7 of a 2019 report on mobile publish/subscribe.
  `baselines/` has the earlier protocols, and `repaired/` our corrected protocol.
* `state.py`, `messages.py` and `filters.py` define their data. `rules.py` defines what a handler is
  given and returns.
* `protocols.py` assembles handlers into protocols, `readings.py` names the papers' ambiguities, and
  `properties.py` states what must hold.
* `pubsub.py` runs brokers and clients as nodes. `heartbeats.py` builds the tree of brokers.
  `aodv.py` and `aodv_rfc.py` have AODV routing, for comparison in the radio simulation.
* `node.py`, `errors.py`, `violation.py` and `breach.py` keep old import paths working.

The papers' notation is used throughout: `i` is the acting broker, `s` a subscriber, `p` a
publisher, `f` a filter, `e` an event, `m` a message, `z` its sender and `y` a next hop. A ghost
variable is not protocol state: it only records history, so that properties can be checked.

This package performs no I/O, and imports no other part of roamcheck but `nodes`.
"""
