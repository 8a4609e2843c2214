"""The abstract protocol's steps for next hops and the event: Algorithms 1 and 2, lines 1–32."""

from __future__ import annotations

from .state import LOST, NONE, SUBSCRIBER, Node, State, is_broker, when


def is_greeted(s: State, i: Node, z: Node) -> bool:
    """Return whether the link from i to z is up, and i is not waiting for its BMIG.

    Only then does i read other messages from z, since none overtakes a BMIG.
    """
    return s.link[i, z] and s.bmig[z, i] == NONE


# ---- next hops -----------------------------------------------------------------------------------


def turn(s: State, i: Node, z: Node, t: int) -> None:  # l.1
    """Make z the next hop of broker i, and send TURN to the old next hop.

    z is a neighbour or SUBSCRIBER. It reports that the subscriber has attached on its side, with
    number t. If the subscriber attached to i at least as recently, i sends TURN back to z instead.
    """
    y = s.next_hop[i]
    s.knows[i] = True
    if y == z:  # l.2
        s.run(flush, i)
    elif y == SUBSCRIBER and t <= s.arrival[i]:  # l.3
        send_turn(s, i, z, s.arrival[i])  # l.4
    else:
        s.next_hop[i], s.arrival[i] = z, t if z == SUBSCRIBER else 1  # l.5
        if is_broker(y):
            send_turn(s, i, y, t)  # l.6
        s.run(flush, i)  # l.7


def send_turn(s: State, i: Node, z: Node, t: int) -> None:
    if s.link[i, z]:  # otherwise it can never arrive
        s.turns[i, z] += 1
        s.turn_number[i, z] = t


def flush(s: State, i: Node) -> None:  # l.8
    copies = s.queued[i]
    s.queued[i] = 0  # l.11
    route(s, i, copies)  # l.9–10


def take_claim(s: State, z: Node, i: Node, t: int) -> None:  # l.12
    """Route through z if its version t is a claim. Of two claims, the joiner's wins."""
    if s.claim[z, i] == t:
        s.claim[z, i] = 0
        if not (s.version[i] > 0 and s.joiner[i, z]):  # l.13
            turn(s, i, z, 1)  # l.14


@when(lambda s, z, i: s.turns[z, i] > 0 and is_greeted(s, i, z))
def receive_turn(s: State, z: Node, i: Node) -> None:  # l.15
    t = s.turn_number[z, i]
    s.turns[z, i] -= 1
    s.turn_number[z, i] = 1
    if s.knows[i]:  # l.16
        turn(s, i, z, t)  # l.17


@when(lambda s, i, z: s.half_open[i, z])
def notice_failure(s: State, i: Node, z: Node) -> None:  # l.18
    s.half_open[i, z] = False
    s.returned[i] += s.pubs[i, z]
    s.pubs[i, z] = 0
    if s.next_hop[i] == z:  # l.19
        s.next_hop[i] = LOST  # l.20


@when(lambda s, i: s.deserted[i], is_move=True)
def lose_late(s: State, i: Node) -> None:
    """Lose the requests that i has not read from the connection that the subscriber has left."""
    s.read[i] = s.end[i] = 0


@when(lambda s, i: s.deserted[i])
def notice_departure(s: State, i: Node) -> None:  # l.18
    lose_late.effect(s, i)
    s.deserted[i] = False
    s.returned[i] += s.last_hop[i]
    s.last_hop[i] = 0
    if s.next_hop[i] == SUBSCRIBER:  # l.19
        s.next_hop[i] = LOST  # l.20
        s.arrival[i] = 1


# ---- the event -----------------------------------------------------------------------------------


def route(s: State, i: Node, copies: int) -> None:  # l.21
    y = s.next_hop[i]
    if y == LOST:
        s.queued[i] += copies  # l.23
    elif y == SUBSCRIBER:
        s.last_hop[i] += copies  # l.26
    else:
        s.pubs[i, y] += copies  # l.26


@when(lambda s, i: not s.is_published, is_move=True)
def publish(s: State, i: Node) -> None:  # l.27
    """Broker i matches the event, with any filter of the subscriber."""
    s.is_published = True
    route(s, i, 1)  # l.28


@when(publish.guard, is_move=True)
def publish_match_of_f(s: State, i: Node) -> None:  # l.27
    """Broker i gets an event that f matches, whether or not i has f."""
    s.owed = s.must[i] or s.has[i]  # the two reasons of docs/semantics.md
    if s.has[i]:
        publish.effect(s, i)


@when(lambda s, z, i: s.pubs[z, i] > 0 and is_greeted(s, i, z))
def receive_pub(s: State, z: Node, i: Node) -> None:  # l.29
    s.pubs[z, i] -= 1
    route(s, i, 1)  # l.30


@when(lambda s, i: s.returned[i] > 0)
def take_back(s: State, i: Node) -> None:  # l.31
    s.returned[i] -= 1
    route(s, i, 1)  # l.32


@when(lambda s, i: s.last_hop[i] > 0 and s.at == i)
def deliver(s: State, i: Node) -> None:
    s.last_hop[i] -= 1
    if not s.is_recorded:
        s.received += 1
    s.is_recorded = s.is_layered


# ---- acknowledged links --------------------------------------------------------------------------


@when(lambda s: not s.is_published, is_move=True)
def add_layer(s: State) -> None:
    """Choose acknowledged links. A real run does so before its first state, or never."""
    s.is_layered = True


@when(lambda s, i, z: s.is_layered and s.is_published and s.half_open[i, z], is_move=True)
def doubt_link(s: State, i: Node, z: Node) -> None:
    """Count a copy as undelivered, since the link failed before its acknowledgement arrived.

    This is part of the failure, which is a move. So it stops when the moves stop.
    """
    s.pubs[i, z] += 1


@when(lambda s, i: s.is_layered and s.is_published and s.deserted[i], is_move=True)
def doubt_last_hop(s: State, i: Node) -> None:
    """Count a copy as undelivered, since the subscriber left before its acknowledgement arrived."""
    s.last_hop[i] += 1
