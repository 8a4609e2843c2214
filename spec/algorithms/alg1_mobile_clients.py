"""TR19 Algorithm 1: Simple Routing with mobile clients (lines 1–34).

These handlers of a publish/subscribe broker follow a 2019 report (TR19). Broker `i` gets message
`m` from peer `z`. The message MIG announces that subscriber `s` has moved away from broker `b`.
Where the report is unclear, an option in `rules.readings` (a reading) picks the meaning.
"""

from __future__ import annotations

from roamcheck.spec.baselines.single_matching import on_pub as on_pub_once
from roamcheck.spec.messages import Filters, Interface, Mig, Pub, Sub, Uns
from roamcheck.spec.rules import Reaction, Rules, broadcast, neighbour_towards
from roamcheck.spec.state import Broker, Send

from .alg2_replay import send_queued_messages

NOT_MODELLED: dict[str, str] = {}


def on_sub(i: Broker, z: Interface, m: Sub, rules: Rules) -> Reaction:  # l.1
    """Handle SUB(f, s): store the subscription and flood it (lines 1–5)."""
    if not i.has_entry(m.filter, m.subscriber):  # l.2
        i = i.with_entry(m.filter, z, m.subscriber)  # l.3
    return Reaction(i, tuple(broadcast(i, z, m)))  # l.4–5


def on_uns(i: Broker, z: Interface, m: Uns, rules: Rules) -> Reaction:  # l.6
    """Handle UNS(f, s): remove the subscription and flood the message (lines 6–10)."""
    if i.has_entry(m.filter, m.subscriber):  # l.7
        i = i.without_entry(m.filter, m.subscriber)  # l.8
    return Reaction(i, tuple(broadcast(i, z, m)))  # l.9–10


def on_pub(i: Broker, z: Interface, m: Pub, rules: Rules) -> Reaction:  # l.11
    """Handle PUB(e): forward event e along the matching routing entries (lines 11–21).

    If the link to a next hop is down, e is queued for the subscribers behind it.
    """
    # In the 2012 version of this protocol (PF12 §4.2), only the publisher's broker tests the
    # filters.
    if rules.readings.matching == "first-broker":
        return on_pub_once(i, z, m, rules)
    # A pure handler cannot send, so it collects its messages and returns them.
    e, sends = m.event, []
    X = set()  # l.12
    # Line 13 is this loop together with its condition.
    for f, y, _ in i.routing:
        if y != z:  # l.13
            if rules.matches(f, e):  # l.14
                X.add(y)  # l.15
    for y in sorted(X):  # l.16
        via_y = [s for f, hop, s in i.routing if hop == y and rules.matches(f, e)]  # l.18
        if not i.is_up(y):  # l.17
            for s in via_y if rules.readings.queue == "per-entry" else dict.fromkeys(via_y):
                # The paper queues e once per matching filter. An option queues it once per
                # subscriber.
                i = i.enqueued(e, s)  # l.19
        else:
            sends.append(Send(y, rules.pub(e, via_y)))  # l.20–21
    return Reaction(i, tuple(sends))


def on_mig(i: Broker, z: Interface, m: Mig, rules: Rules) -> Reaction:  # l.22
    """Handle MIG(s, b): route s via z, forward MIG on the old route, replay its queue (lines
    22–34).

    The options mig-stop, mig-next-hop and replay affect lines 28, 30 and 34.
    """
    s, sends = m.subscriber, []
    # The paper stops forwarding MIG at the subscriber's previous broker. With `by_table`, MIG
    # instead follows the routing tables to the end of the old route.
    by_table = rules.readings.mig_stop == "routing-table"
    if z == s:  # l.23
        X = i.filters(s)  # l.24–26
        sends.append(Send(s, Filters(X)))  # l.27
    if by_table or m.previous != i.me:  # l.28
        b_j = neighbour_towards(i, s, besides=z if by_table else None)  # l.30
        if b_j is not None:  # l.29
            sends.append(Send(b_j, m))  # l.31
    i = i.rerouted(s, z)  # l.32–33
    # A subscriber may decline the replay of missed events (PF12 §2.2), so drop its queue.
    if m.anew:
        i = i.with_queue(s, ())
    i, replayed = send_queued_messages(i, s, z, rules)  # l.34
    return Reaction(i, (*sends, *replayed))
