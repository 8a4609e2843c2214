"""Refuse a model in which it matters that a deferred message can be lost while it waits.

A message is tossed when its receiver would accept it. For one that has arrived and waits, that is
late, but makes no difference as long as nothing can tell whether it is still there.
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
    """Raise UsageError if a loss could matter in one of the states that `deferred` lists."""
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
    # Also without `return_lost`, a disconnect returns it only if it has not been lost.
    if layout.has_handler(sender, "returned"):
        yield f"change what {sender}.returned gets"
    if layout.has_shown_in_flight:
        yield "change net.in_flight"
    if model_tick(search.model) is None:  # otherwise no timer waits for a message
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
    """Return all timers that a node ever has, since a message also waits on a link that failed."""
    names: set[str] = set()
    if layout.has_handler(node, "timers"):
        for state in values(search, layout.slot[node], search.expanded):
            with suppress(HandlerError):  # the search has recorded it
                names.update(layout.timers(state))
    return names
