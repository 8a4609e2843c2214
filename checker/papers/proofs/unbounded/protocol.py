"""The abstract protocol: a simplified model of `mft-pubsub-r`, for any number of brokers.

It follows one subscriber, one of its filters, f, and one event. Whatever depends on the other
filters is a free choice. It starts without links, before the first SUB. Links open between any two
brokers, so the graph need not be a tree. The steps are in the `*_steps.py` files, whose line
numbers refer to the pseudocode in `spec/repaired/`. This file adds the rests, and lists all steps.

The steps also run on symbolic values. They may branch, compare, add and subtract. They may not loop
over brokers (`State` has methods for that), or apply `is` or a hash to a value of the state.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from . import filter_steps, late_frames, link_steps, routing_steps, subscriber_steps
from .filter_steps import is_late
from .state import LOST, NONE, Node, State, Step, when

Action = tuple[Step, tuple[Any, ...]]  # a step and its arguments


def filters_are_quiet(s: State) -> bool:
    """Return whether no message about filters is in flight, not even a late request."""
    return (
        s.handled == s.sent
        and s.every(lambda x: not is_late(s, x))
        and s.every(lambda x, y: s.bmig[x, y] == NONE)
        and s.every_in(s.replies, lambda t, h: False)
        and s.every_in(s.changes, lambda x, y, t, b, k: False)
        and s.every_in(s.bsubs, lambda x, y, t, h: False)
        and s.every_in(s.queries, lambda x, y, t: False)
    )


def is_quiescent(s: State) -> bool:
    """Return whether no message at all is in flight. A failure may still be undetected."""
    return filters_are_quiet(s) and s.every(
        lambda x, y: s.turns[x, y] + s.pubs[x, y] + s.returned[x] + s.last_hop[x] == 0
    )


# The next two steps record a rest, as `spec/rest.py` does. At a rest, linked brokers have the same
# version. So the brokers with the home's version include all that are connected to the subscriber.


def is_at_rest(s: State) -> bool:
    return s.at != LOST and filters_are_quiet(s)


@when(lambda s, i: s.wants and s.version[i] == s.version[s.at] and is_at_rest(s), is_move=True)
def must_know(s: State, i: Node) -> None:
    s.must[i] = True


def may_be_gone(s: State) -> bool:
    return not s.wants and is_at_rest(s) and s.every(lambda x: s.version[x] == s.version[s.at])


@when(may_be_gone, is_move=True)
def is_gone(s: State) -> None:
    s.gone = True


LATE_STEPS = tuple(value for value in vars(late_frames).values() if isinstance(value, Step))
STEPS = (
    *(
        value
        for module in (subscriber_steps, link_steps, filter_steps, routing_steps)
        for value in vars(module).values()
        if isinstance(value, Step)
    ),
    *LATE_STEPS,
    must_know,
    is_gone,
)
# The steps that only a run on acknowledged links takes.
LAYER_STEPS = (
    routing_steps.add_layer,
    routing_steps.doubt_link,
    routing_steps.doubt_last_hop,
    *LATE_STEPS,
)


def pending(s: State) -> Iterator[Action]:
    """Yield the enabled steps of a concrete state, except moves."""
    for step in STEPS:
        if not step.is_move:
            yield from ((step, each) for each in s.choices(step.effect) if step.guard(s, *each))
