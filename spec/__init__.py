"""The published protocols that roamcheck checks, as pure functions over immutable states.

* `algorithms/` transcribes Algorithms 1–7 of a 2019 report on mobile publish/subscribe.
  `baselines/` has the earlier protocols, and `repaired/` our corrected protocol. `formal/` has the
  algorithms and the repair in TLA+.
* `state.py`, `messages.py` and `filters.py` define their data. `rules.py` defines what a handler is
  given and returns, and `copying.py` copies a state quickly.
* `protocols.py` assembles handlers into protocols, `readings.py` names the papers' ambiguities, and
  `properties.py` states what must hold. `rest.py` records what the brokers must know after a
  quiescent state, and `measures.py` scores how wrong their routes are.
* `pubsub.py` runs brokers and clients as nodes. `heartbeats.py` builds the tree of brokers.
  `aodv.py` and `aodv_rfc.py` have AODV routing, for comparison in the radio simulation.
* `own.py` declares what a user's variant may add. `declared.py` marks the fields that the checker
  may normalize, and `fields.py` validates the names in a message.
* `violation.py` is the public import path of `Violation`.

The papers' notation is used throughout: `i` is the acting broker, `s` a subscriber, `p` a
publisher, `f` a filter, `e` an event, `m` a message, `z` its sender and `y` a next hop. A ghost
variable is not protocol state: it only records history, so that properties can be checked.

This package performs no I/O. Of the rest of roamcheck, it imports only `nodes/` and
`native/scans.py`, which has the loops over a broker's tables.
"""
