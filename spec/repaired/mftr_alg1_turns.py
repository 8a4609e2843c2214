"""MFTR Algorithm 1: next hops and their reversal (lines 1–20).  One end of each link points over
it, or a TURN is in flight.

MFTR is our repaired publish/subscribe protocol. When subscriber s moves, TURN messages reverse the
next hops on the path to its old broker.

P(s) is the next hop for s, T(s) the version of its filters, and Q(s) its queued events. The home of
s is the broker that it is attached to, and A(s) the sequence number with which it attached. C_i
holds the attached subscribers, and N the neighbours that have completed a handshake. The joiner of
a link opened it, and the host accepted it.

Broker i knows s once P(s) is set: to a neighbour, to s itself, or to `lost`. Until then, T(s) = 0,
A(s) = 1, and s has no filters. P(s) is up if it is an attached client or a neighbour, even one
outside N. At the start, N holds all neighbours, the child is the joiner of each link, and A(s) = 1.
In all four algorithms, loops and sends to a set go in the order of the names.

     1  turn(s, z, t):  -- s is reached through z from now on; it attached with message t
     2    if P(s) = z: flush(s); return
     3    if P(s) = s and s ∈ C_i and t ≤ A(s):        -- home: i knows of nothing newer
     4        send TURN({(s, A(s))}) to z; return          -- merged, see below
     5    y := P(s); P(s) := z; A(s) := t if z = s, else 1
     6    if y ∈ N: send TURN({(s, t)}) to y           -- merged, see below
     7    flush(s)
     8  flush(s):
     9    if P(s) is up:
    10        foreach e in Q(s): send PUB(e, {s}) to P(s)
    11        Q(s) := ()
    12  claim(s, z):
    13    if T(s) > 0 and I am the joiner on the link to z: return  -- the host takes mine
    14    turn(s, z, 1)
    15  when receive TURN(S) from z:
    16    foreach (s, t) ∈ S known to i:
    17        turn(s, z, t)
    18  when the link to z goes down:                  -- z broker or client
          remove z from N and C_i, and forget my role on that link
    19    foreach s with P(s) = z:
    20        P(s) := lost; A(s) := 1

All TURNs that one step sends to the same broker, in line 4 or 6, are merged into one message. That
message takes the place of the first TURN among the step's messages.

In the code, P, T and A are `direction`, `number` and `arrival`.

A broker may detect late that s has left, so two brokers can both think that they are its home.
Without t, each would refuse the other's TURN (line 3) until the old home detects the disconnect.
With t, the old home sees that the other attachment is more recent, and gives way. A broker that
does not know t sends 1.
"""

from __future__ import annotations

from collections.abc import Iterable

from roamcheck.spec.messages import (
    LOST,
    BrokerId,
    Interface,
    Message,
    Numbered,
    Pub,
    PubFor,
    SubscriberId,
    Turn,
)
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send

from . import custody
from .state import JOINER, ArrowBroker

NOT_MODELLED: dict[str, str] = {}

ArrowReaction = tuple[ArrowBroker, tuple[Send, ...]]


def turn(i: ArrowBroker, s: SubscriberId, z: Interface, t: int) -> ArrowReaction:  # l.1
    """Make z the next hop for s, and send TURN to the old next hop (lines 1–7).

    If s is attached here with a sequence number of at least t, refuse and send TURN back to z.
    """
    y = i.direction(s)
    if y == z:  # l.2
        return flush(i, s)
    if i.is_home(s) and t <= i.arrival(s):  # l.3
        return i, (Send(z, Turn((Numbered(s, i.arrival(s)),))),)  # l.4
    i = i.with_direction(s, z, t)  # l.5
    turns = tuple(Send(b, Turn((Numbered(s, t),))) for b in greeted(i) if b == y)  # l.6
    i, replayed = flush(i, s)  # l.7
    return i, (*turns, *replayed)


def flush(i: ArrowBroker, s: SubscriberId) -> ArrowReaction:  # l.8
    """Send the events queued for s if its next hop is up (lines 8–11)."""
    y = i.direction(s)
    if y is None or not i.is_up(y):  # l.9
        return i, ()
    sends = tuple(Send(y, pub(e, y, (s,))) for e in i.queue(s))  # l.10
    for e in i.queue(s) if i.custody else ():
        i = custody.redirect(i, e, s, LOST, y)
    return i.with_queue(s, ()), sends  # l.11


def pub(e: str, y: Interface, targets: Iterable[SubscriberId]) -> Message:
    """Build PUB(e, S) if y is a broker, or PUB(e) if it is the subscriber."""
    S = tuple(sorted(targets))
    return Pub(e) if S == (y,) else PubFor(e, S)  # type: ignore[arg-type]


def claim(i: ArrowBroker, s: SubscriberId, z: BrokerId) -> ArrowReaction:  # l.12
    """Accept z's claim to be the next hop for s (lines 12–14).

    A broker that knows s and opened the link ignores the claim, because its own claim wins.
    """
    if i.number(s) > 0 and i.role(z) == JOINER:  # l.13
        return i, ()
    return turn(i, s, z, 1)  # l.14


def on_turn(i: ArrowBroker, z: BrokerId, m: Turn, rules: Rules) -> Reaction:  # l.15
    """Handle TURN(S): point each known subscriber in S at the sender (lines 15–17)."""
    sends: list[Send] = []
    for s, t in m.turned:
        if i.direction(s) is not None:  # l.16
            i, turns = turn(i, s, z, t)  # l.17
            sends += turns
    return Reaction(i, merge_turns(sends))


def on_link_down(i: ArrowBroker, z: Interface, rules: Rules) -> Broker:  # l.18
    """Mark every next hop through z as lost (lines 18–20)."""
    for s, y in i.directions:
        if y == z:  # l.19
            i = i.with_direction(s, LOST)  # l.20
    return i


# ---- shared helpers ------------------------------------------------------------------------------


def greeted(i: ArrowBroker) -> tuple[BrokerId, ...]:
    """Return N, the neighbours with which the BMIG handshake is complete."""
    return tuple(b for b, _ in i.greeted)


def merge_turns(sends: Iterable[Send]) -> tuple[Send, ...]:
    """Merge all TURNs to the same receiver into one, at the position of the first."""
    turns: dict[Interface, list[Numbered]] = {}
    sends = list(sends)
    for to, m in sends:
        if isinstance(m, Turn):
            turns.setdefault(to, []).extend(m.turned)
    merged: list[Send] = []
    for to, m in sends:
        if not isinstance(m, Turn):
            merged.append(Send(to, m))
        elif to in turns:
            merged.append(
                Send(to, Turn(tuple(sorted(turns.pop(to), key=lambda item: item.subscriber))))
            )
    return tuple(merged)
