"""An optional layer of our repaired protocol that keeps events safe from broker crashes.

A broker keeps a custody record of each event that it sends or queues: the event, its subscriber,
the previous hop and the next hop. The subscriber acknowledges the event with a GOT message. A DONE
message then travels back hop by hop, and deletes the records. If the link to the next hop goes down
first, the event is routed again, and subscribers discard duplicates. An event held only by the
publisher's broker is still lost when that broker crashes.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.spec.messages import Done, EventId, Got, Interface, PubFor, SubscriberId
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Send

from .state import ArrowBroker, Kept


def is_enabled(rules: Rules) -> bool:
    """Return whether brokers keep each event until its subscriber acknowledges it."""
    return rules.readings.custody == "on"


def hold(i: ArrowBroker, e: EventId, s: SubscriberId, z: Interface, y: Interface) -> ArrowBroker:
    """Make broker i keep event e until subscriber s acknowledges it.

    z is the event's previous hop. y is its next hop, or LOST if the event is queued.
    """
    return replace(i, custody=tuple(sorted({*i.custody, Kept(e, s, z, y)})))


def redirect(
    i: ArrowBroker, e: EventId, s: SubscriberId, x: Interface, y: Interface
) -> ArrowBroker:
    """Record that the unacknowledged event e for subscriber s now goes to y instead of x."""
    moved = {
        record._replace(to=y)
        if (record.event, record.subscriber, record.to) == (e, s, x)
        else record
        for record in i.custody
    }
    return replace(i, custody=tuple(sorted(moved)))


def is_pending(i: ArrowBroker, e: EventId, s: SubscriberId, y: Interface) -> bool:
    """Return whether event e for s was sent to y and is still unacknowledged."""
    return any((record.event, record.subscriber, record.to) == (e, s, y) for record in i.custody)


def release(i: ArrowBroker, e: EventId, s: SubscriberId) -> Reaction:
    """Forget event e, which s has received, and send DONE to the brokers that it came from."""
    released = [record for record in i.custody if (record.event, record.subscriber) == (e, s)]
    i = replace(i, custody=tuple(record for record in i.custody if record not in released))
    i = i.with_queue(s, (other for other in i.queue(s) if other != e))
    upstream = sorted({record.sender for record in released} & set(i.neighbours))
    return Reaction(i, tuple(Send(z, Done(e, s)) for z in upstream))


def on_got(i: ArrowBroker, s: SubscriberId, m: Got, rules: Rules) -> Reaction:
    """Handle GOT(e), a subscriber's acknowledgement."""
    return release(i, m.event, s)


def on_done(i: ArrowBroker, z: Interface, m: Done, rules: Rules) -> Reaction:
    """Handle DONE(e, s), an acknowledgement relayed by a broker."""
    return release(i, m.event, m.subscriber)


def pending_messages(i: ArrowBroker, y: Interface) -> tuple[PubFor, ...]:
    """Return the unacknowledged events sent to y, to be rerouted when that link goes down."""
    return tuple(
        PubFor(e, (s,))
        for e, s in dict.fromkeys(
            (record.event, record.subscriber) for record in i.custody if record.to == y
        )
    )
