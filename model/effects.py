"""Let a search engine compute all outcomes of a nondeterministic action in one call.

A model has one deterministic step per outcome of an action, such as a delivery whose handler makes
a choice. The engines that cache results treat those steps as a group, so that the action runs once
per distinct input. An outcome's *effect* is what it writes and appends to the slots. A *footprint*
lists the slots that a step accesses.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Sequence
from functools import partial
from itertools import pairwise
from operator import attrgetter
from typing import Any, NamedTuple

from roamcheck.nodes.learned import Learned, RebuildWith, grown
from roamcheck.nodes.support.records import record

from .interface import (
    Disabled,
    Footprint,
    Model,
    Slot,
    SlotItem,
    Step,
    StepContext,
    Value,
    evaluate_step,
)

CONDITIONS = attrgetter("footprint", "cost", "only_when_quiescent", "constraints")


class BranchLimitExceeded(RebuildWith):
    """Raised if an action has more outcomes than the model has steps for it.

    Adding steps changes no state or effect, so the search can continue after the rebuild.
    """


def too_many_outcomes(action: str, outcomes: int, limit: int) -> BranchLimitExceeded:
    return BranchLimitExceeded(Learned(outcomes={action: grown(limit, outcomes)}))


class Translation:
    """Converts the values in an effect to an engine's own format. This base class keeps them."""

    def intern(self, slot: Slot, value: Value) -> Any:
        """Convert a value that a step writes to `slot`. It may equal the slot's old value."""
        return value

    def appender(self, slot: Slot, messages: tuple[SlotItem, ...]) -> Any:
        """Convert the messages that are appended to a slot."""
        return messages


AS_VALUES = Translation()
# What one outcome does after its message has been dequeued: (index of the outcome, writes,
# appends). Writes are (slot, value) pairs, and appends are (slot, messages) pairs, one per slot.
# Python builds and unpacks a plain tuple fastest.
Effect = tuple[int, tuple[tuple[Slot, Any], ...], tuple[tuple[Slot, Any], ...]]
# One entry per outcome. An exception is raised by the step of that outcome.
Effects = Sequence[Effect | Disabled | Exception]
Evaluate = Callable[[Footprint, SlotItem | None, Sequence[Value], Translation], Effects]


class BranchingAction(ABC):
    """An action that is split into `limit` consecutive steps, which differ only in their `act`."""

    key: Hashable  # see `StepGroup.key`
    narrowed_key: Hashable  # replaces `key` if the steps have a dynamic footprint
    limit: int

    @abstractmethod
    def apply(self, choice: int, context: StepContext) -> Disabled | None:
        """Write outcome number `choice` into `context`, or return why it is disabled.

        Raises BranchLimitExceeded if there are more than `limit` outcomes.
        """

    @abstractmethod
    def effects(
        self, footprint: Footprint, head: SlotItem | None, values: Sequence[Value], to: Translation
    ) -> Effects:
        """Return each outcome's effect, exception or reason for being disabled.

        `values` are those of `footprint.reads`, and `head` is the message that is dequeued, if any.
        There is at least one result, and there may be more than `limit`.
        """


@record(frozen=True, slots=True)
class Branch:
    """The `Step.act` of one outcome of an action."""

    action: BranchingAction
    choice: int

    def __call__(self, context: StepContext) -> Disabled | None:
        return self.action.apply(self.choice, context)


class StepGroup(NamedTuple):
    """Consecutive steps, one per outcome of an action. Any other step is a group of its own."""

    first: int  # the index of `step`
    size: int
    step: Step  # the first step; the whole group shares its footprint, hints, cost and guards
    action: BranchingAction | None
    # The cache key of the group. Groups with equal keys have the same cost, and the same effects on
    # the same input. A key stays valid if the model is rebuilt with more steps.
    key: Hashable
    # Returns a sequence with the result of step `first + k` at position k. Steps past its end are
    # disabled. An exception that the call raises belongs to the first step. The sequence may be
    # longer than `size`, which `require_steps` checks.
    evaluate: Evaluate

    def require_steps(self, outcomes: int) -> None:
        """Raise BranchLimitExceeded if `outcomes` exceeds the number of steps in the group."""
        if outcomes > self.size:
            raise too_many_outcomes(self.step.action, outcomes, self.size)


def step_effects(
    step: Step,
    footprint: Footprint,
    head: SlotItem | None,
    values: Sequence[Value],
    to: Translation,
) -> Effects:
    """Return a 1-tuple with the effect of an ungrouped step, or with why it is disabled."""
    context = evaluate_step(step, footprint, head, values)
    if isinstance(context, Disabled):
        return (context,)
    # Keep the slots that changed, and `takes` in any case: dequeuing `head` has changed it.
    writes = [
        (slot, to.intern(slot, context[slot]))
        for slot, old in zip(footprint.reads, values, strict=True)
        if context[slot] is not old or slot == footprint.takes
    ]
    sends = [(slot, to.appender(slot, messages)) for slot, messages in context.sent.items()]
    return ((0, tuple(writes), tuple(sends)),)


def step_groups(model: Model) -> list[StepGroup]:
    """Partition the model's steps into groups, in order.

    The consecutive steps for the outcomes of one action form a group. Any other step is alone, with
    a key of its own, so that it shares no memoized results with other steps.
    """
    groups = []
    first = 0
    while first < len(model.steps):
        step = model.steps[first]
        action = step.act.action if isinstance(step.act, Branch) else None
        if action is not None and is_whole(action, model.steps[first : first + action.limit]):
            # A step whose footprint depends on the state is memoized under a separate key.
            is_narrowed = (step.action, step.arguments) in model.hints.dynamic_footprints
            key = action.narrowed_key if is_narrowed else action.key
            groups.append(StepGroup(first, action.limit, step, action, key, action.effects))
        else:
            # The key is the bound method `step.__str__`, which is unique to this step object. The
            # step itself would not do: steps with different effects can compare equal.
            groups.append(
                StepGroup(first, 1, step, None, step.__str__, partial(step_effects, step))
            )
        first += groups[-1].size
    return groups


def is_whole(action: BranchingAction, steps: Sequence[Step]) -> bool:
    """Return whether `steps` are exactly the action's steps, all with the same conditions.

    A model that was derived from another may have replaced some of the steps.
    """
    branches = [Branch(action, choice) for choice in range(action.limit)]
    return [step.act for step in steps] == branches and all(
        a == b for a, b in pairwise(map(CONDITIONS, steps))
    )
