"""The inductive invariant of the simplified protocol in `protocol.py`, one function per conjunct.

The functions run on both concrete and symbolic states. A *home* broker is one whose next hop is the
subscriber itself. A broker becomes the home when it receives MIG, the message that the subscriber
sends on attaching.
"""

from __future__ import annotations

from collections.abc import Callable

from .state import LOST, SUBSCRIBER, Node, State

Condition = Callable[[State], bool]


def arrows(state: State, x: Node, y: Node) -> int:
    """Count the arrows between x and y: x's next hop, and x's messages that reverse the route.

    The next hop counts if it is y. A message counts if it will make y route through x.
    """
    return (state.next_hop[x] == y) + state.turns[x, y] + state.bmig_c[x, y]


def held(state: State, x: Node) -> int:
    """Count the copies of the event at broker x, or between it and the subscriber."""
    return state.queued[x] + state.returned[x] + state.last_hop[x]


def believes_up(state: State, x: Node, y: Node) -> bool:
    return state.link[x, y] or state.half_open[x, y]


def believes_attached(state: State, x: Node) -> bool:
    return state.attached[x] or state.deserted[x]


def has_number(state: State, x: Node) -> bool:
    """Return whether x is a home broker, or will be once its MIG arrives."""
    return state.attached[x] or state.next_hop[x] == SUBSCRIBER


# ---- routing -------------------------------------------------------------------------------------


def links_are_symmetric(state: State) -> bool:
    return state.every(lambda x, y: state.link[x, y] == state.link[y, x] and not state.link[x, x])


def turns_are_counted(state: State) -> bool:
    return state.every(lambda x, y: state.turns[x, y] >= 0)


def only_failed_links_are_half_open(state: State) -> bool:
    between_brokers = state.every(lambda x, y: not (state.link[x, y] and state.half_open[x, y]))
    return between_brokers and state.every(lambda x: not (state.attached[x] and state.deserted[x]))


def one_arrow_per_link(state: State) -> bool:
    return state.every(
        lambda x, y: not state.link[x, y] or arrows(state, x, y) + arrows(state, y, x) == 1
    )


def arrows_need_links(state: State) -> bool:
    return state.every(
        lambda x, y: (
            (state.link[x, y] or state.turns[x, y] + state.bmig_c[x, y] == 0)
            and (believes_up(state, x, y) or state.next_hop[x] != y)
        )
    )


def one_bmig_per_link(state: State) -> bool:
    return state.every(
        lambda x, y: not state.bmig_o[x, y] or (state.link[x, y] and not state.bmig_c[x, y])
    )


def one_attachment(state: State) -> bool:
    return state.every(lambda x, y: x == y or not (state.attached[x] and state.attached[y]))


def home_believes_attached(state: State) -> bool:
    return state.every(lambda x: believes_attached(state, x) or state.next_hop[x] != SUBSCRIBER)


def attached_broker_is_home(state: State) -> bool:
    # The subscriber's current broker is a home, or will be once the MIG arrives. This must always
    # hold, since no later message would make it a home again.
    return state.every(
        lambda x: state.mig[x] == (state.attached[x] and state.next_hop[x] != SUBSCRIBER)
    )


def numbers_were_issued(state: State) -> bool:
    newest = state.sequence_number
    return (
        newest >= 1
        and state.every(lambda x, y: state.turn_number[x, y] <= newest)
        and state.every(lambda x: state.arrival[x] <= newest)
    )


def attachment_has_newest_number(state: State) -> bool:
    # The subscriber's current attachment has the highest sequence number. So a home broker accepts
    # a reversal of its route (line 3 of the algorithm) only if the subscriber has left it.
    number = state.arrival
    return (
        state.every(lambda u: not state.attached[u] or number[u] >= 1)
        and state.every(lambda u, x: not state.attached[u] or number[x] <= number[u])
        and state.every(
            lambda u, x, y: not state.attached[u] or state.turn_number[x, y] <= number[u]
        )
    )


def attachments_have_distinct_numbers(state: State) -> bool:
    return state.every(
        lambda x, y: (
            x == y
            or state.arrival[x] != state.arrival[y]
            or not (has_number(state, x) and has_number(state, y))
        )
    )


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
    return state.every(
        lambda x, y: (
            (believes_up(state, x, y) or state.pubs[x, y] == 0)
            and (believes_attached(state, x) or state.last_hop[x] == 0)
        )
    )


def queued_only_without_route(state: State) -> bool:
    return state.every(lambda x: state.queued[x] == 0 or state.next_hop[x] == LOST)


def at_most_one_copy(state: State) -> bool:
    # First-order logic cannot sum over all brokers, so compare the copies' locations in pairs.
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
    only_failed_links_are_half_open,
    one_arrow_per_link,
    arrows_need_links,
    one_bmig_per_link,
    one_attachment,
    home_believes_attached,
    attached_broker_is_home,
    numbers_were_issued,
    attachment_has_newest_number,
    attachments_have_distinct_numbers,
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
