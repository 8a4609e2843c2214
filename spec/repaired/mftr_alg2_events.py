"""MFTR Algorithm 2: events with explicit targets (lines 21–32).  PUB is matched once, at the
publisher's broker, and split at branches.

MFTR is our repaired publish/subscribe protocol. A PUB message carries event e and the subscribers S
that it is for. P(s) is the next hop for s, F(s) its filters, and Q(s) its queued events.
A PUB to or from a client lists no subscribers.

    21  route(e, S):                                   -- one PUB per next hop
    22    foreach s in S:
    23      if P(s) = lost or s is unknown: append e to Q(s)
    24      else add s to X(P(s))
    25    foreach y with X(y) ≠ ∅:
    26      send PUB(e, X(y)) to y
    27  when receive PUB(e) from publisher:
    28    route(e, {s | ∃ f ∈ F(s): f(e)})
    29  when receive PUB(e, S) from z:
    30    route(e, S)
    31  when PUB(e, S) is returned:                    -- after lines 18–20, if the link is down
          if it was sent to a subscriber s: S := {s}
    32    route(e, S)
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from roamcheck.spec.messages import LOST, EventId, Interface, Message, Pub, PubFor, SubscriberId
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Send

from . import custody
from .mftr_alg1_turns import pub
from .state import ArrowBroker

NOT_MODELLED: dict[str, str] = {}


def route(  # l.21
    i: ArrowBroker, e: EventId, S: Iterable[SubscriberId], z: Interface, rules: Rules
) -> Reaction:
    """Send event e towards the subscribers S, in one PUB per next hop (lines 21–26).

    The event is queued for each subscriber whose next hop is lost or down.
    """
    X: dict[Interface, list[SubscriberId]] = {}
    for s in S:  # l.22
        y = i.direction(s)
        if y is None or not i.is_up(y):  # l.23
            i = retain(i, e, s, z, LOST, rules)
        else:
            X.setdefault(y, []).append(s)  # l.24
            i = retain(i, e, s, z, y, rules)
    sends = [Send(y, pub(e, y, X[y])) for y in sorted(X)]  # l.25–26
    return Reaction(i, tuple(sends))


def retain(
    i: ArrowBroker, e: EventId, s: SubscriberId, z: Interface, y: Interface, rules: Rules
) -> ArrowBroker:
    """Queue e for s if the next hop y is lost (line 23).

    If the optional custody layer is on, also keep e until s acknowledges it.
    """
    if y == LOST and not (custody.is_enabled(rules) and e in i.queue(s)):
        i = i.enqueued(e, s)
    return custody.hold(i, e, s, z, y) if custody.is_enabled(rules) else i


def on_pub_of_publisher(i: ArrowBroker, z: Interface, m: Pub, rules: Rules) -> Reaction:  # l.27
    """Handle a publisher's PUB(e): route it to all matching subscribers (lines 27–28)."""
    return route(i, m.event, matched(i, m.event, rules), z, rules)  # l.28


def matched(i: ArrowBroker, e: EventId, rules: Rules) -> list[SubscriberId]:
    """Return the sorted subscribers with a filter that matches e."""
    return sorted({s for f, _, s in i.routing if rules.matches(f, e)})


def on_pub(i: ArrowBroker, z: Interface, m: PubFor, rules: Rules) -> Reaction:  # l.29
    """Handle a broker's PUB(e, S): route it to S without matching again (lines 29–30)."""
    return route(i, m.event, m.targets, z, rules)  # l.30


def on_return(i: ArrowBroker, y: Interface, m: Message, rules: Rules) -> Reaction:  # l.31
    """Route an undelivered PUB again (lines 31–32)."""
    if not isinstance(m, Pub | PubFor):
        return Reaction(i)
    S = m.targets if isinstance(m, PubFor) else (cast(SubscriberId, y),)
    if custody.is_enabled(rules):
        return resend_from_custody(i, m.event, S, y)
    return route(i, m.event, S, y, rules)  # l.32


def resend_from_custody(
    i: ArrowBroker, e: EventId, S: Iterable[SubscriberId], y: Interface
) -> Reaction:
    """Route event e again after the link to y has failed (lines 31–32).

    Subscribers in S that have acknowledged e are skipped. The broker's record of e gets the new
    next hop, and keeps its previous hop.
    """
    sends = []
    for s in S:
        if not custody.is_pending(i, e, s, y):
            continue  # acknowledged before the link failure was detected
        z = i.direction(s)
        if z is None or not i.is_up(z):
            i = custody.redirect(i if e in i.queue(s) else i.enqueued(e, s), e, s, y, LOST)
        else:
            sends.append(Send(z, pub(e, z, (s,))))
            i = custody.redirect(i, e, s, y, z)
    return Reaction(i, tuple(sends))
