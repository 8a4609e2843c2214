"""The inductive invariant of the abstract protocol. Like the steps, it also runs symbolically."""

from __future__ import annotations

from collections.abc import Callable

from .state import LOST, SUBSCRIBER, Node, State

Condition = Callable[[State], bool]


def arrows(state: State, x: Node, y: Node) -> int:
    """Count x's next hop to y, and the messages from x that will make y point at x."""
    return (state.next_hop[x] == y) + state.turns[x, y] + state.bmig_c[x, y]


def held(state: State, x: Node) -> int:
    """Count the copies of the event at broker x, or between it and the subscriber."""
    return state.queued[x] + state.returned[x] + state.last_hop[x]


# ---- routing -------------------------------------------------------------------------------------


def links_are_symmetric(state: State) -> bool:
    return state.every(lambda x, y: state.link[x, y] == state.link[y, x] and not state.link[x, x])


def turns_are_counted(state: State) -> bool:
    return state.every(lambda x, y: state.turns[x, y] >= 0)


def one_arrow_per_link(state: State) -> bool:
    return state.every(
        lambda x, y: arrows(state, x, y) + arrows(state, y, x) == (1 if state.link[x, y] else 0)
    )


def one_bmig_per_link(state: State) -> bool:
    return state.every(
        lambda x, y: not state.bmig_o[x, y] or (state.link[x, y] and not state.bmig_c[x, y])
    )


def one_attachment(state: State) -> bool:
    return state.every(lambda x, y: x == y or not (state.attached[x] and state.attached[y]))


def home_is_attached(state: State) -> bool:
    return state.every(lambda x: state.attached[x] or state.next_hop[x] != SUBSCRIBER)


# ---- the event -----------------------------------------------------------------------------------


def copies_are_counted(state: State) -> bool:
    return state.received >= 0 and state.every(
        lambda x, y: (
            state.pubs[x, y] >= 0
            and state.queued[x] >= 0
            and state.returned[x] >= 0
            and state.last_hop[x] >= 0
        )
    )


def copies_travel_on_links(state: State) -> bool:
    between_brokers = state.every(lambda x, y: state.link[x, y] or state.pubs[x, y] == 0)
    return between_brokers and state.every(lambda x: state.attached[x] or state.last_hop[x] == 0)


def queued_only_without_route(state: State) -> bool:
    return state.every(lambda x: state.queued[x] == 0 or state.next_hop[x] == LOST)


def at_most_one_copy(state: State) -> bool:
    # A sum over all brokers is not first-order, so this compares the places two by two.
    limit = 1 if state.is_published else 0
    return (
        state.every(lambda x, y, u: state.pubs[x, y] + held(state, u) + state.received <= limit)
        and state.every(lambda x, u: x == u or held(state, x) == 0 or held(state, u) == 0)
        and state.every(
            lambda x, y, u, v: state.pubs[x, y] == 0 or state.pubs[u, v] == 0 or (x == u and y == v)
        )
    )


def at_least_one_copy(state: State) -> bool:
    return not state.is_published or state.some(
        lambda x, y: state.pubs[x, y] + held(state, x) + state.received > 0
    )


INVARIANT: tuple[Condition, ...] = (
    links_are_symmetric,
    turns_are_counted,
    one_arrow_per_link,
    one_bmig_per_link,
    one_attachment,
    home_is_attached,
    copies_are_counted,
    copies_travel_on_links,
    queued_only_without_route,
    at_most_one_copy,
    at_least_one_copy,
)


def name_of(condition: Condition) -> str:
    return condition.__name__.replace("_", " ")


def broken_conjuncts(state: State) -> list[str]:
    """Name the parts of the invariant that a concrete state violates."""
    return [name_of(conjunct) for conjunct in INVARIANT if not conjunct(state)]
