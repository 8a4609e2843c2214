"""Prove the repaired protocol, `mft-pubsub-r`, for any number of brokers and unbounded channels.

This is deductive verification, with an inductive invariant and a ranking function. That the real
handlers refine the model is tested, and not proved. The proof is about the *abstract protocol*
(`protocol.py`), a simplified model with one subscriber, one of its filters and one event.
`invariant.py` says what always holds in it, `termination.py` why it comes to rest, and
`theorems.py` what follows.

The protocol and the invariant are plain Python, and run in two ways. With ordinary dictionaries as
the state, they are tested against the real handlers. With the symbolic tables of `terms.py`, they
yield the formulas that Z3 proves (`obligations.py`). So the test and the proof use the same code.

The test covers chosen scenarios (`refinement_check.py`), generated runs (`run_check.py`) and single
steps (`step_check.py`). `lossy_link.py` and `late_frames.py` extend the proof to acknowledged
links.

Informally, the theorems follow from the invariant `arrow` (docs/findings/repair.md) like this:

* Reversals end. In a tree of n brokers, a TURN reaches the end of the next hops within n − 1 hops.
  Either it is absorbed there, or the home broker replies, and that reply does not return. After an
  undetected departure there are two home brokers, and the older one yields.
* Filters converge. Each version is made once, so equal versions mean equal filters. If the ends of
  a link differ, a message that reconciles them is in flight.
* Events arrive once. A matched event exists in exactly one message or queue, because sets of
  recipients are split and never matched again. No two brokers point at each other, so the event
  reaches the home broker, or waits at a broker that has lost its next hop.
* Queues drain. A subscriber that ever had a filter gives its home broker a version. That version
  spreads through the component, so each broker gets a next hop, and sends its queue there.
"""
