"""Describe, for a trace, the messages that a step loses or returns to their senders."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import Any

from roamcheck.checker.counterexamples.traces import fates
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.queue_changes import (
    multiset_difference,
    queue_changes,
)
from roamcheck.checker.counterexamples.traces.trace import Presenter, TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.model.compiler.layout import Channel
from roamcheck.nodes.interface import method_of
from roamcheck.nodes.sends import DISCARDED

# Losses to more receivers than this share one line. A node may address dozens that are out of
# range.
MAX_SEPARATE_RECEIVERS = 2


class Loss(SlotChange):
    """A line of a trace about a message that does not arrive."""

    __slots__ = ()


def unsent_lines(presenter: Presenter, sends: Iterable[fates.Unsent]) -> Iterator[Loss]:
    """Yield a line for each send that enters no channel. A message to many nodes gets one line."""

    def wording(send: fates.Unsent) -> tuple[str, str, str]:
        return send.sender, send.cause, f"{presenter.format_message(send.message)} {send.text}"

    for (sender, cause, text), group in groupby(sends, wording):
        receivers = [send.receiver for send in group]
        # Discarded sends keep separate lines, since JSON stores one change for each.
        if len({*receivers}) > MAX_SEPARATE_RECEIVERS and cause != DISCARDED:
            receivers = ["{" + ", ".join(receivers) + "}"]
        yield from (Loss(f"{sender}→{receiver}", text) for receiver in receivers)


def removed_messages(step: TraceStep) -> dict[Channel, list[Any]]:
    """Return the messages that a step removes from non-TCP links, except the one it consumes."""
    changes = queue_changes(LinkSlots.of(step.model), step)
    return {(u, v): removed for (u, v, number), removed, _ in changes if removed and number is None}


def without_removed(step: TraceStep, slot: int, queue: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the messages of a channel's slot that are not among `removed_messages`."""
    removed = removed_messages(step).get(LinkSlots.of(step.model).channels[slot], ())
    return (*multiset_difference(queue, removed),)


def dropped_lines(step: TraceStep) -> Iterator[Loss]:
    """Yield a line for each message in flight that a step drops or sends back to its sender."""
    slots = LinkSlots.of(step.model)
    show = step.presenter.format_message
    before: Any = step.before
    after: Any = step.after
    for (u, v), messages in removed_messages(step).items():
        slot = next((slot for slot, ends in slots.returns.items() if ends == (u, v)), None)
        if slot is None:
            sender = step.presenter.nodes(step.model, before)[u]
            comes_back = method_of(sender, "returned") and not fates.is_crashed(step, u)
        else:
            comes_back = len(after[slot]) > len(before[slot])
        text = "goes back to its sender: the link is down"
        for message in messages:
            fate = text if comes_back else fates.FATE_TEXTS[fates.DROPPED]
            yield Loss(f"{u}→{v}", f"{show(message)} {fate}")
    for slot, (u, v) in slots.returns.items():
        if slot != step.step.footprint.takes:  # otherwise the headline names the message
            for message in multiset_difference(before[slot], after[slot]):
                yield Loss(f"{u}→{v}", f"{show(message)} is dropped on its way back: {u} is reset")
