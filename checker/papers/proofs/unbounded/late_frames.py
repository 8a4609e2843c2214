"""The abstract protocol's steps for frames that arrive over a link that one end knows to be down.

TCP still delivers what a broker sent before it closed its end. A link counts as failed from that
moment, so `fail_link` erases its channels, and the other end may then read any message that could
have been in them, until it notices. That is safe on acknowledged links, where a further copy of the
event is allowed. Its replies are lost.

The `could_…` conditions say which messages those are. Z3 shows that they hold of each message in
flight, and stay true until the next rest, when no frame is left. The steps are moves, since a
failure leaves only finitely many frames. A real message may be several of them: a claim is a TURN
and a version, and a BMIG is a TURN or only names the subscriber. A BQUERY only causes a reply.
"""

from __future__ import annotations

from .filter_invariant import adds_f
from .filter_steps import adopt, applied, flood
from .routing_steps import route, turn
from .state import LOST, SUBSCRIBER, Node, State, when


def is_unnoticed(s: State, z: Node, i: Node) -> bool:
    return s.is_layered and s.half_open[i, z]


def could_turn(s: State, t: int) -> bool:
    """Return whether a TURN may have number t, which the subscriber's home would not yield to."""
    has_home = s.at != LOST and s.next_hop[s.at] == SUBSCRIBER
    return (t == 1 or t <= s.handled) and (not has_home or t <= s.arrival[s.at])


def could_tell(s: State, z: Node, t: int) -> bool:
    """Return whether z may have sent version t as a BSUB."""
    return s.made[t] and t <= s.version[z] and not (s.gone and s.holds[t])


def could_change(s: State, z: Node, t: int) -> bool:
    """Return whether z may have sent version t as a change to its base."""
    b, k = s.base[t], s.kind[t]
    is_made = s.made[t] and (b == 0 or s.made[b]) and b < t <= s.version[z]
    return is_made and s.holds[t] == applied(k, s.holds[b]) and not (s.gone and adds_f(k))


def covers_messages_in_flight(s: State) -> bool:
    return (
        could_turn(s, 1)
        and s.every(lambda x, y: could_turn(s, s.turn_number[x, y]))
        and s.every_in(s.bsubs, lambda x, y, t, h: could_tell(s, x, t))
        and s.every_in(s.changes, lambda x, y, t, b, k: could_change(s, x, t))
    )


@when(lambda s, z, i, t: is_unnoticed(s, z, i) and could_turn(s, t), is_move=True)
def late_turn(s: State, z: Node, i: Node, t: int) -> None:  # l.14, 17, 86
    turn(s, i, z, t)


@when(is_unnoticed, is_move=True)
def late_name(s: State, z: Node, i: Node) -> None:  # l.58, 88
    s.knows[i] = True


@when(lambda s, z, i, t: is_unnoticed(s, z, i) and could_tell(s, z, t), is_move=True)
def late_bsub(s: State, z: Node, i: Node, t: int) -> None:  # l.54
    s.knows[i] = True
    if t > s.version[i]:
        flood(s, s.bsubs, i, z, t, s.holds[t])
        adopt(s, i, t, s.holds[t])


@when(lambda s, z, i, t: is_unnoticed(s, z, i) and could_change(s, z, t), is_move=True)
def late_change(s: State, z: Node, i: Node, t: int) -> None:  # l.42
    s.knows[i] = True
    if s.base[t] == s.version[i]:
        flood(s, s.changes, i, z, t, s.base[t], s.kind[t])
        adopt(s, i, t, applied(s.kind[t], s.has[i]))


@when(lambda s, z, i: is_unnoticed(s, z, i) and s.is_published, is_move=True)
def late_pub(s: State, z: Node, i: Node) -> None:  # l.29
    route(s, i, 1)
