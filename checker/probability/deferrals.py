"""Reject models whose probabilities would be wrong because a receiver defers a message.

A handler *defers* a message by returning LATER, which leaves it in its channel. A real message may
be lost while it waits, but the analysis can lose it only once its receiver would accept it. That is
harmless unless the waiting message has an effect, such as blocking the next one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.compiler.layout import Channel, NodeLayout, state_runtime
from roamcheck.nodes.errors import HandlerError, UsageError

from .search import LossSearch


def refuse_observable_deferrals(
    search: LossSearch,
    layout: NodeLayout,
    deferred: Iterable[tuple[Channel, list[int]]],
) -> None:
    """Raise UsageError if losing a waiting message could have a visible effect.

    `deferred` lists channels, each with the states in which one of its messages waits.
    """
    for channel, states in deferred:
        for effect in effects_of_loss(search, layout, channel, states):
            sender, receiver = channel
            raise UsageError(
                f"probability cannot take a message from {sender} that {receiver} defers:"
                f" losing it while it waits could {effect}; store it instead of returning LATER,"
                " or give that channel no loss"
            )


def effects_of_loss(
    search: LossSearch,
    layout: NodeLayout,
    channel: Channel,
    states: list[int],
) -> Iterator[str]:
    sender, receiver = channel
    slot = layout.slot[channel]
    if layout.policy.is_fifo and any(len(queue) > 1 for queue in values(search, slot, states)):
        yield "unblock the next message"
    # On a disconnect, the sender gets a waiting message back, but not a lost one. So it can notice
    # the loss, even without `return_lost`.
    if layout.has_handler(sender, "returned"):
        yield f"change what {sender}.returned gets"
    if layout.has_shown_in_flight:
        yield "change net.in_flight"
    if model_tick(search.model) is None:  # only untimed timers can wait for a message
        patient = state_runtime(search.model.initial_states[0]).patient_timers
        for node in layout.nodes:
            timers = timers_of(search, layout, node)
            if timers.intersection(patient) or any(
                (node, peer) in (channel, (receiver, sender)) for peer in timers - {node}
            ):
                yield f"let a timer of {node} fire"


def values(search: LossSearch, slot: int, states: Iterable[int]) -> list[Any]:
    value_ids: set[Any] = {search.states[i][slot] for i in states}
    return [search.values[value_id] for value_id in value_ids]


def timers_of(search: LossSearch, layout: NodeLayout, node: str) -> set[str]:
    """Return the names of a node's timers in all explored states.

    The states with a deferred message are not enough, since a message can also wait on a failed
    link.
    """
    names: set[str] = set()
    if layout.has_handler(node, "timers"):
        for state in values(search, layout.slot[node], search.expanded):
            with suppress(HandlerError):  # the search has already recorded this error
                names.update(layout.timers(state))
    return names
