"""The abstract protocol: MFTR for one subscriber s, whose filters all brokers have, and one event.

Line tags refer to the listing in `spec/repaired/`. Filters, versions and attachment numbers are
left out. Links open between any two brokers, so the graph need not be a tree.

This code also runs on symbolic values. It may branch, compare, add and subtract. It may not loop
over brokers (use `every` and `some`), or apply `is`, `in` or a hash to a value of the state.
"""

from __future__ import annotations

from .state import LOST, SUBSCRIBER, Node, State, is_broker, when

# ---- procedures ----------------------------------------------------------------------------------


def turn(state: State, i: Node, z: Node) -> None:  # l.1
    """Broker i learns that s is reached through z, which is a neighbour or s itself."""
    y = state.next_hop[i]
    if y == z:  # l.2
        flush(state, i)
    elif y == SUBSCRIBER:  # l.3
        state.turns[i, z] += 1  # l.4
    else:
        state.next_hop[i] = z  # l.5
        if is_broker(y):
            state.turns[i, y] += 1  # l.6
        flush(state, i)  # l.7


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


def close(state: State, i: Node, z: Node) -> None:  # l.18
    """Broker i loses its link to z. Of the messages that it sent, only events come back."""
    state.link[i, z] = False
    state.turns[i, z] = 0
    state.bmig_c[i, z] = False
    state.bmig_o[i, z] = False
    state.returned[i] += state.pubs[i, z]
    state.pubs[i, z] = 0
    if state.next_hop[i] == z:  # l.19
        state.next_hop[i] = LOST  # l.20


def has_bmig(state: State, z: Node, i: Node) -> bool:
    """Return whether a BMIG is in flight from z to i. Nothing overtakes it."""
    return state.bmig_c[z, i] or state.bmig_o[z, i]


# ---- steps of the protocol -----------------------------------------------------------------------


@when(lambda state, z, i: state.turns[z, i] > 0 and not has_bmig(state, z, i))
def receive_turn(state: State, z: Node, i: Node) -> None:  # l.15
    state.turns[z, i] -= 1
    turn(state, i, z)  # l.17


@when(has_bmig)
def receive_bmig(state: State, z: Node, i: Node) -> None:  # l.83
    if state.bmig_c[z, i]:  # l.85
        turn(state, i, z)  # l.86
    state.bmig_c[z, i] = False
    state.bmig_o[z, i] = False


@when(lambda state, i: state.attached[i] and state.next_hop[i] != SUBSCRIBER)
def receive_mig(state: State, i: Node) -> None:  # l.33
    turn(state, i, SUBSCRIBER)  # l.35


@when(lambda state, z, i: state.pubs[z, i] > 0 and not has_bmig(state, z, i))
def receive_pub(state: State, z: Node, i: Node) -> None:  # l.29
    state.pubs[z, i] -= 1
    route(state, i, 1)  # l.30


@when(lambda state, i: state.returned[i] > 0)
def take_back(state: State, i: Node) -> None:  # l.31
    state.returned[i] -= 1
    route(state, i, 1)  # l.32


@when(lambda state, i: state.last_hop[i] > 0)
def deliver(state: State, i: Node) -> None:
    state.last_hop[i] -= 1
    state.received += 1


# ---- moves of the environment --------------------------------------------------------------------


@when(lambda state, i: not state.is_published, is_move=True)
def publish(state: State, i: Node) -> None:  # l.27
    state.is_published = True
    route(state, i, 1)  # l.28


@when(lambda state, i, z: i != z and not state.link[i, z], is_move=True)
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
    close(state, i, z)
    close(state, z, i)


@when(lambda state, i: not state.some(lambda x: state.attached[x]), is_move=True)
def attach(state: State, i: Node) -> None:
    state.attached[i] = True  # its MIG is in flight until i points at it


@when(lambda state, i: state.attached[i], is_move=True)
def detach(state: State, i: Node) -> None:  # l.18
    state.attached[i] = False
    state.returned[i] += state.last_hop[i]
    state.last_hop[i] = 0
    if state.next_hop[i] == SUBSCRIBER:  # l.19
        state.next_hop[i] = LOST  # l.20


STEPS = (
    receive_turn,
    receive_bmig,
    receive_mig,
    receive_pub,
    take_back,
    deliver,
    publish,
    open_link,
    fail_link,
    attach,
    detach,
)
