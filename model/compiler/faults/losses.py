"""Build the steps in which a channel between two nodes loses a message."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from roamcheck.model.compiler.branching import SlotValues as SlotValues
from roamcheck.model.compiler.channels import Removal, is_ready, payload
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.layout import HALF_OPEN, Channel, nonempty_guard
from roamcheck.model.compiler.steps import Cost, StepFactory
from roamcheck.model.interface import Disabled, Step, StepKind
from roamcheck.nodes.recording import LOST
from roamcheck.nodes.values.identity import is_same


def lose(factory: StepFactory, channel: Channel, cost: Cost | None) -> Iterator[Step]:
    """Yield the steps that lose a message. With `return_lost`, its sender gets it back.

    `cost` charges the loss budget, and is None if that is unlimited. These steps are disabled while
    the link is down and the sender has not noticed (HALF_OPEN).
    """
    u, v = channel
    is_reported = factory.policy.reports_losses
    link_is_down = Disabled(f"the link between {u} and {v} is up")
    is_empty = Disabled(nonempty_guard(channel))

    def report_loss(
        after: SlotValues, before: SlotValues, item: Any, removals: SlotValues
    ) -> list[Outcome]:
        layout = factory.layout
        if not is_reported and not layout.faults:  # nothing reacts to the loss
            layout.on_disturbed(LOST, u, v)
            return [Outcome(after, removals, fairness_key=item)]
        if not is_ready(item):  # in timed mode, its minimum latency has not passed
            return []
        layout.on_disturbed(LOST, u, v)
        message = payload(item)
        execution = layout.begin_step(before)
        execution.values |= after
        execution.appended |= removals
        if is_reported:
            execution.call(u, "returned", v, message)
        return [each.outcome(message) for each in execution.deliver_synchronous()]

    def lose_from_fifo(slots: SlotValues, _: Any) -> Sequence[Outcome | Disabled]:
        messages = slots[channel]
        if not messages or slots.get((HALF_OPEN, u, v)):
            return [link_is_down if messages else is_empty]
        outcomes: list[Outcome] = []
        for k, message in enumerate(messages):
            # Skip a message that equals the one before it: losing either gives the same state.
            if k == 0 or not is_same(message, messages[k - 1]):
                rest = messages[:k] + messages[k + 1 :]
                outcomes += report_loss({**slots, channel: rest}, slots, message, {})
        return outcomes

    def lose_head(slots: SlotValues, head: Any) -> Sequence[Outcome | Disabled]:
        if slots.get((HALF_OPEN, u, v)):
            return [link_is_down]
        return report_loss(slots, slots, head, {})

    def lose_from_unordered(slots: SlotValues, message: Any) -> Iterator[Outcome | Disabled]:
        if slots.get((HALF_OPEN, u, v)):
            yield link_is_down
        else:
            yield from report_loss(slots, slots, message, {channel: [Removal(message)]})

    reads, appends = factory.layout.handler_accesses(u) if is_reported else ([], [])
    accesses = ([(HALF_OPEN, u, v), *reads], appends)
    ends = (("from", u), ("to", v))
    if factory.policy.is_fifo and factory.policy.has_random_losses:
        yield from factory.make_steps(
            "lose", ends, StepKind.LOSS, lose_head, accesses, takes=channel
        )
    elif factory.policy.is_fifo:
        accesses = [channel, *accesses[0]], appends
        yield from factory.make_steps(
            "lose", ends, StepKind.LOSS, lose_from_fifo, accesses, cost=cost
        )
    else:
        yield from factory.steps_per_message(
            channel,
            "lose",
            StepKind.LOSS,
            lose_from_unordered,
            accesses=accesses,
            serves=None,
            cost=cost,
        )


def lose_duplicate(factory: StepFactory, channel: Channel, cost: Cost | None) -> Iterator[Step]:
    """Yield the steps that duplicate a message and lose the copy. They change only the budget."""
    return factory.steps_per_message(
        channel,
        "lose duplicate",
        StepKind.LOSS,
        lambda slots, _: [Outcome(slots, {})],
        accesses=([], []),
        serves=None,
        cost=cost,
    )
