"""A simplified model of the repaired protocol (MFTR), for the proof about any number of brokers.

It has one subscriber s and one event. All brokers already have the filters of s, so filters are
left out. Links open between any two brokers, so the graph need not be a tree. Comments with line
numbers refer to the listing in `spec/repaired/`.

A link's failure, its detection by each end, and the return of each undelivered event are separate
steps. This also covers instant detection, which is these steps in a row.

This code also runs on symbolic values. It may branch, compare, add and subtract. It may not loop
over brokers (use `every` and `some`), or apply `is`, `in` or a hash to a value of the state.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

from .state import LOST, SUBSCRIBER, Node, State, Step, is_broker, when

# ---- procedures ----------------------------------------------------------------------------------


def turn(state: State, i: Node, z: Node, t: int) -> None:  # l.1
    """Make z the next hop from broker i to subscriber s, and send TURN to the old next hop.

    z is a neighbour or SUBSCRIBER. It reports that s has attached on its side, with sequence number
    t. If s attached to i itself at least as recently, i keeps its route and sends TURN back to z.
    """
    y = state.next_hop[i]
    if y == z:  # l.2
        flush(state, i)
    elif y == SUBSCRIBER and t <= state.arrival[i]:  # l.3
        send_turn(state, i, z, state.arrival[i])  # l.4
    else:
        state.next_hop[i] = z  # l.5
        if y == SUBSCRIBER:
            state.arrival[i] = 1
        elif is_broker(y):
            send_turn(state, i, y, t)  # l.6
        flush(state, i)  # l.7


def send_turn(state: State, i: Node, z: Node, t: int) -> None:
    if state.link[i, z]:  # otherwise it can never arrive
        state.turns[i, z] += 1
        state.turn_number[i, z] = t


def flush(state: State, i: Node) -> None:  # l.8
    copies = state.queued[i]
    state.queued[i] = 0  # l.11
    route(state, i, copies)  # l.9–10


def route(state: State, i: Node, copies: int) -> None:  # l.21
    y = state.next_hop[i]
    if y == LOST:
        state.queued[i] += copies  # l.23
    elif y == SUBSCRIBER:
        state.last_hop[i] += copies  # l.26
    else:
        state.pubs[i, y] += copies  # l.26


def cut(state: State, i: Node, z: Node) -> None:
    """The channel from i to z fails. Its events wait until i notices; other messages are lost."""
    state.link[i, z] = False
    state.half_open[i, z] = True
    state.turns[i, z] = 0
    state.turn_number[i, z] = 1
    state.bmig_c[i, z] = False
    state.bmig_o[i, z] = False


def has_bmig(state: State, z: Node, i: Node) -> bool:
    """Return whether a BMIG, a new link's first message, is in flight from z to i.

    No message overtakes a BMIG.
    """
    return state.bmig_c[z, i] or state.bmig_o[z, i]


# ---- steps of the protocol -----------------------------------------------------------------------


@when(lambda state, z, i: state.turns[z, i] > 0 and not has_bmig(state, z, i))
def receive_turn(state: State, z: Node, i: Node) -> None:  # l.15
    t = state.turn_number[z, i]
    state.turns[z, i] -= 1
    state.turn_number[z, i] = 1
    turn(state, i, z, t)  # l.17


@when(has_bmig)
def receive_bmig(state: State, z: Node, i: Node) -> None:  # l.83
    if state.bmig_c[z, i]:  # l.85
        turn(state, i, z, 1)  # l.86
    state.bmig_c[z, i] = False
    state.bmig_o[z, i] = False


@when(lambda state, i: state.mig[i])
def receive_mig(state: State, i: Node) -> None:  # l.33
    state.mig[i] = False
    turn(state, i, SUBSCRIBER, state.arrival[i])  # l.35


@when(lambda state, z, i: state.pubs[z, i] > 0 and state.link[z, i] and not has_bmig(state, z, i))
def receive_pub(state: State, z: Node, i: Node) -> None:  # l.29
    state.pubs[z, i] -= 1
    route(state, i, 1)  # l.30


@when(lambda state, i: state.returned[i] > 0)
def take_back(state: State, i: Node) -> None:  # l.31
    state.returned[i] -= 1
    route(state, i, 1)  # l.32


@when(lambda state, i: state.last_hop[i] > 0 and state.attached[i])
def deliver(state: State, i: Node) -> None:
    state.last_hop[i] -= 1
    state.received += 1


@when(lambda state, i, z: state.half_open[i, z])
def notice_failure(state: State, i: Node, z: Node) -> None:  # l.18
    state.half_open[i, z] = False
    state.returned[i] += state.pubs[i, z]
    state.pubs[i, z] = 0
    if state.next_hop[i] == z:  # l.19
        state.next_hop[i] = LOST  # l.20


@when(lambda state, i: state.deserted[i])
def notice_departure(state: State, i: Node) -> None:  # l.18
    state.deserted[i] = False
    state.returned[i] += state.last_hop[i]
    state.last_hop[i] = 0
    if state.next_hop[i] == SUBSCRIBER:  # l.19
        state.next_hop[i] = LOST  # l.20
        state.arrival[i] = 1


# ---- moves of the environment --------------------------------------------------------------------


def may_open(state: State, i: Node, z: Node) -> bool:
    """Return whether i may link to z: both must have noticed any failure of their last link."""
    return i != z and not (state.link[i, z] or state.half_open[i, z] or state.half_open[z, i])


def may_attach(state: State, i: Node) -> bool:
    return not state.deserted[i] and not state.some(lambda x: state.attached[x])


@when(lambda state, i: not state.is_published, is_move=True)
def publish(state: State, i: Node) -> None:  # l.27
    state.is_published = True
    route(state, i, 1)  # l.28


@when(may_open, is_move=True)
def open_link(state: State, i: Node, z: Node) -> None:  # l.72
    state.link[i, z] = True
    state.link[z, i] = True
    if state.next_hop[i] == LOST:  # l.74
        state.bmig_o[i, z] = True  # l.75, 79
        state.next_hop[i] = z  # l.76
        flush(state, i)  # l.82
    else:
        state.bmig_c[i, z] = True  # l.78–79


@when(lambda state, i, z: state.link[i, z], is_move=True)
def fail_link(state: State, i: Node, z: Node) -> None:
    cut(state, i, z)
    cut(state, z, i)


@when(may_attach, is_move=True)
def attach(state: State, i: Node) -> None:
    state.attached[i] = True
    state.mig[i] = True
    state.sequence_number += 1
    state.arrival[i] = state.sequence_number


@when(lambda state: True, is_move=True)
def change_filters(state: State) -> None:
    state.sequence_number += 1  # SUB and UNS are numbered too


@when(lambda state, i: state.attached[i], is_move=True)
def detach(state: State, i: Node) -> None:
    state.attached[i] = False
    state.deserted[i] = True
    if state.mig[i]:  # it is lost
        state.mig[i] = False
        state.arrival[i] = 1


STEPS = (
    receive_turn,
    receive_bmig,
    receive_mig,
    receive_pub,
    take_back,
    deliver,
    notice_failure,
    notice_departure,
    publish,
    open_link,
    fail_link,
    attach,
    change_filters,
    detach,
)
# The moves that change the topology. `publish` and `change_filters` are left out, since they can
# also stand for a real protocol step, such as the receipt of FILTERS.
MOBILITY = (open_link, fail_link, attach, detach)


def pending(state: State) -> Iterator[tuple[Step, tuple[Node, ...]]]:
    """Yield the enabled steps of a concrete state, except moves. A quiescent state has none."""
    for step in STEPS:
        for brokers in product(state.brokers, repeat=step.arity):
            if not step.is_move and step.guard(state, *brokers):
                yield step, brokers
