"""The published protocols, as pure functions over immutable states.

* `algorithms/` transcribes Algorithms 1–7 of the paper. `baselines/` has the earlier protocols that
  they are compared with, and `repaired/` this project's corrected protocol.
* `state.py`, `messages.py` and `filters.py` define their data; `rules.py` what a handler is given
  and returns.
* `protocols.py` assembles handlers into protocols, `readings.py` names the papers' ambiguities, and
  `properties.py` states what must hold.
* `pubsub.py` runs brokers and clients as nodes. `heartbeats.py` builds the tree of brokers, and
  `aodv.py` and `aodv_rfc.py` are the routing baseline of the radio evaluation.
* `node.py`, `errors.py`, `violation.py` and `breach.py` keep released import paths working.

The papers' notation is used throughout: `i` is the acting broker, `s` a subscriber, `p` a
publisher, `f` a filter, `e` an event, `m` a message, `z` its sender and `y` a next hop. A ghost
variable is auxiliary state that records history for the properties.

Of the rest of roamcheck, this package imports only `nodes`. It performs no I/O.
"""
