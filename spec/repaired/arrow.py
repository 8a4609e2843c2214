"""Check the main routing invariant of our repaired protocol, mft-pubsub-r.

Picture each broker's next hop for subscriber s as an arrow. On a link whose ends both know the
filters of s, exactly one end must point at the other. Alternatively, exactly one reversal is in
flight: a message that makes its receiver point at its sender. This is the arrow invariant (Raymond;
Demmer and Herlihy).

Three messages are reversals:

* a TURN;
* a handshake (BMIG) that lists s as reachable;
* a claim, which is a filter update that also says "s is reached through me".

A claim counts only if it comes from the joiner, the end that opened the link. A joiner that knows s
ignores the other end's claims, because its own claim or BMIG was sent earlier.
"""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.nodes.violation import Violation
from roamcheck.spec.messages import (
    BmigOnce,
    BsubClaim,
    Message,
    SubscriberId,
    SubSince,
    Turn,
    UnsSince,
)

from .state import JOINER, ArrowBroker

# The messages that can reverse a next hop, each with its name in a violation's text.
REVERSALS: dict[type, str] = {
    Turn: "a TURN",
    BmigOnce: "a BMIG",
    SubSince: "a claim",
    UnsSince: "a claim",
    BsubClaim: "a claim",
}


def arrow(
    i: ArrowBroker, j: ArrowBroker, forward: Sequence[Message], backward: Sequence[Message]
) -> Violation | None:
    """Check that, per subscriber, exactly one arrow crosses the link between brokers i and j.

    An arrow is one end's next hop pointing at the other, or a message in flight that will create
    such a hop. `forward` holds the messages from i to j, and `backward` those from j to i. The
    check covers subscribers whose filters both ends have, while both consider the link up.
    """
    if j.me not in i.neighbours or i.me not in j.neighbours:
        return None
    # Call `ArrowBroker`'s own method, since a user's subclass may override it.
    i_joined = ArrowBroker.role(i, j.me) == JOINER
    j_joined = ArrowBroker.role(j, i.me) == JOINER
    for s in ArrowBroker.numbered(i):
        if ArrowBroker.stamp(j, s).t > 0:
            arrows = [
                f"{source.me} → {target.me}"
                for source, target in ((i, j), (j, i))
                if ArrowBroker.direction(source, s) == target.me
            ]
            arrows += [name for m in forward if (name := reversal(m, s, i_joined))]
            arrows += [name for m in backward if (name := reversal(m, s, j_joined))]
            if len(arrows) != 1:
                details = (
                    ("link", f"{i.me}–{j.me}"),
                    ("subscriber", str(s)),
                    ("found", ", ".join(arrows) or "nothing"),
                )
                return Violation(
                    "one end of each link points over it, or one reversal is in flight", details
                )
    return None


def reversal(m: Message, s: SubscriberId, from_joiner: bool) -> str | None:
    """Return a name such as "a TURN" if m makes its sender the next hop for s, or else None.

    The receiver is assumed to know s. `from_joiner` says whether the sender opened the link.
    """
    if s not in reversed_subscribers(m, from_joiner):
        return None
    return next(name for kind, name in REVERSALS.items() if isinstance(m, kind))


def reversed_subscribers(m: Message, from_joiner: bool) -> Sequence[SubscriberId]:
    """Return the subscribers for which message m makes its sender the next hop."""
    if isinstance(m, Turn):
        return [s for s, _ in m.turned]
    if isinstance(m, BmigOnce):
        return [s for s, _ in m.children]
    # A BSUB with `claim` set, or a SUB or UNS with `base` 0, claims to lead to the subscriber. This
    # counts only if the sender opened the link.
    if isinstance(m, BsubClaim):
        return (m.subscriber,) if from_joiner and m.claim else ()
    if isinstance(m, (SubSince, UnsSince)):
        return (m.subscriber,) if m.base == 0 and from_joiner else ()
    return ()
