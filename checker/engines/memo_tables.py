"""Interned values and memoized steps, in pure Python.

A state is a *row* of value ids. Each step and predicate is evaluated once per distinct combination
of the values that it reads.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, NamedTuple

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Guard,
    Model,
    Slot,
    SlotItem,
    State,
    Step,
    Value,
    evaluate_step,
)
from roamcheck.spec.identity import ExactTuple, identity

Row = tuple[Any, ...]  # the id of each slot's value
NO_MESSAGE = 0  # the message id for a step that receives nothing


class Reaction(NamedTuple):
    """The memoized effect of a step on one combination of inputs."""

    changes: tuple[tuple[Slot, int], ...]  # slots, and their new values
    # The slot, the appended messages, and a cache from old to new value ids.
    appends: tuple[tuple[Slot, tuple[SlotItem, ...], dict[int, int]], ...]


@dataclass(frozen=True, slots=True)
class StepCase:
    """A step with one of its footprints."""

    footprint: Footprint
    takes: Slot | None
    project: Callable[[Row], Hashable]  # extracts the slots that it reads
    # Keyed by the received message and the values read; None means disabled.
    reactions: dict[tuple[int, Hashable], Reaction | None] = field(default_factory=dict)


class Precondition(NamedTuple):
    """What a step requires of slots outside its footprint."""

    may_be_busy: frozenset[Slot | None] | None  # if set, all other slots must be idle
    # Each guard, whether it applies by value id, and its predicate.
    guards: tuple[tuple[Guard, dict[int, bool], MemoizedFunction], ...]


class StepTable(NamedTuple):
    """The memo tables of one step."""

    step_index: int
    precondition: Precondition | None
    budget_slot: Slot | None
    remaining_by_budget: dict[int, int | None]  # None: the budget is too small
    selector: Slot | None  # the slot whose value selects the footprint
    cases: dict[int, StepCase | None]  # by the selector's value
    fixed_case: StepCase | None  # if there is no selector


@dataclass(frozen=True, slots=True)
class MemoizedFunction:
    """A function of some slots, with its cached results."""

    reads: tuple[Slot, ...]
    function: Callable[[tuple[Value, ...]], Any]
    project: Callable[[Row], Hashable]
    results: dict[Hashable, Any] = field(default_factory=dict)


def projection(slots: tuple[Slot, ...]) -> Callable[[Row], Hashable]:
    """Return a function that extracts a hashable key for `slots` from a row."""
    return itemgetter(*slots) if slots else lambda row: None


def make_case(footprint: Footprint) -> StepCase:
    """Return an empty memo table for a step that accesses the variables in `footprint`."""
    return StepCase(footprint, footprint.takes, projection(footprint.reads))


def memoize(
    reads: tuple[Slot, ...], function: Callable[[tuple[Value, ...]], Any]
) -> MemoizedFunction:
    """Return an empty cache for a function of the slots `reads`."""
    return MemoizedFunction(reads, function, projection(reads))


def make_precondition(step: Step) -> Precondition | None:
    """Return the step's precondition with empty caches, or None if it has none."""
    if not step.only_when_quiescent and not step.guards:
        return None
    return Precondition(
        frozenset({step.serves}) if step.only_when_quiescent else None,
        tuple((g, {}, memoize(g.predicate.reads, g.predicate.check)) for g in step.guards),
    )


class MemoTables:
    """A model's interned values and memoized transitions."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.values: list[Value] = []
        self.value_ids: list[dict[str, int]] = [{} for _ in model.layout.slots]  # by identity
        self.is_busy: list[bool] = []  # by value
        self.message_ids: dict[str, int] = {}
        # By channel value: the ids of its head and tail.
        self.channels: dict[int, tuple[int, int] | None] = {}
        # By slot and appended messages: a cache from old to new value ids.
        self.append_results: dict[tuple[Slot, str], dict[int, int]] = {}
        self.evaluated = [0] * len(model.steps)
        dynamic = model.hints.dynamic_footprints
        selectors = [dynamic.get((step.action, step.arguments)) for step in model.steps]
        self.steps = [
            StepTable(
                index,
                make_precondition(step),
                None if step.cost is None else step.cost[0],
                {},
                None if selector is None else selector[0],
                {},
                make_case(step.footprint) if selector is None else None,
            )
            for index, (step, selector) in enumerate(zip(model.steps, selectors, strict=True))
        ]
        self.budget_spent = memoize(model.budget, model.spent)
        self.current_step = 0  # identifies the step if `transitions` raises

    def encode(self, state: State) -> Row:
        """Return a state as a tuple of interned value ids."""
        return tuple([self.intern(slot, value) for slot, value in enumerate(state)])

    def state(self, row: Row) -> State:
        """Decode a row into a state."""
        return ExactTuple([self.values[value_id] for value_id in row])

    def intern(self, slot: Slot, value: Value) -> int:
        """Return the id of a slot's value. Ids are unique across all slots."""
        key = identity(value)
        value_id = self.value_ids[slot].get(key)
        if value_id is None:
            self.record_busy(slot, value)
            value_id = self.value_ids[slot][key] = len(self.values)
            self.values.append(value)
        return value_id

    def record_busy(self, slot: Slot, value: Value) -> None:
        """Record whether a newly interned value means pending work, which rules out quiescence."""
        self.is_busy.append(self.model.declares_quiescence and not self.model.idle(slot, value))

    def is_quiescent(self, row: Row) -> bool:
        """Return whether no variable of the state has pending work."""
        return not any(map(self.is_busy.__getitem__, row))

    def busy_slots(self, row: Row) -> frozenset[Slot]:
        """Return the state variables with pending work, such as non-empty channels."""
        return frozenset(slot for slot, value in enumerate(row) if self.is_busy[value])

    def call(self, memoized: MemoizedFunction, row: Row) -> Any:
        """Return a memoized function's result for `row`, evaluating it on a cache miss."""
        key = memoized.project(row)
        if key not in memoized.results:
            values = tuple([self.values[row[slot]] for slot in memoized.reads])
            memoized.results[key] = memoized.function(values)
        return memoized.results[key]

    # ---- steps -----------------------------------------------------------------------------------

    def transitions(self, row: Row, quiescent: bool) -> Iterator[tuple[int, Row | None]]:
        """Yield the index and successor of each enabled step; None if a guard prunes the step.

        A step's exception propagates.
        """
        channels = self.channels
        for (
            index,
            precondition,
            budget_slot,
            remaining_by_budget,
            selector,
            cases,
            step_case,
        ) in self.steps:
            self.current_step = index
            if precondition is not None:
                may_be_busy, guards = precondition
                if not (may_be_busy is None or quiescent or self.busy_slots(row) <= may_be_busy):
                    continue
                if guards and self.is_pruned(precondition, row):
                    yield index, None
                    continue
            if budget_slot is not None:
                value = row[budget_slot]
                remaining = (
                    remaining_by_budget[value]
                    if value in remaining_by_budget
                    else self.memoize_cost(index, row, remaining_by_budget)
                )
                if remaining is None:
                    continue
            if selector is not None:
                value = row[selector]
                step_case = (
                    cases[value] if value in cases else self.memoize_case(index, cases, value)
                )
            if step_case is None:
                continue
            takes, project, reactions = step_case.takes, step_case.project, step_case.reactions
            message = tail = NO_MESSAGE
            if takes is not None:
                channel = row[takes]
                taken = (
                    channels[channel]
                    if channel in channels
                    else self.memoize_receive(takes, channel)
                )
                if taken is None:
                    continue
                message, tail = taken
            key = message, project(row)
            reaction = (
                reactions[key]
                if key in reactions
                else self.memoize_reaction(index, step_case, row, key)
            )
            if reaction is None:
                continue
            after = list(row)
            if budget_slot is not None:
                after[budget_slot] = remaining
            if takes is not None:
                after[takes] = tail
            for slot, value in reaction.changes:
                after[slot] = value
            for slot, messages, appended in reaction.appends:
                value = after[slot]
                after[slot] = (
                    appended[value]
                    if value in appended
                    else self.memoize_append(slot, messages, appended, value)
                )
            yield index, tuple(after)

    def is_pruned(self, precondition: Precondition, row: Row) -> bool:
        """Return whether one of a step's guards applies to the state and is violated."""
        for guard, applies, predicate in precondition.guards:
            value = row[guard.slot]
            if value not in applies:
                applies[value] = guard.applies(self.values[value])
            if applies[value] and self.call(predicate, row) is not None:
                return True
        return False

    def memoize_cost(
        self, index: int, row: Row, remaining_by_budget: dict[int, int | None]
    ) -> int | None:
        """Cache and return the id of the budget left after a step, or None if it is too small."""
        cost = self.model.steps[index].cost
        assert cost is not None
        slot, charge = cost
        remaining = charge(self.values[row[slot]])
        remaining_by_budget[row[slot]] = (
            None if isinstance(remaining, Disabled) else self.intern(slot, remaining)
        )
        return remaining_by_budget[row[slot]]

    def memoize_case(
        self, index: int, cases: dict[int, StepCase | None], value: int
    ) -> StepCase | None:
        """Cache and return the memo table of a step whose accessed variables depend on `value`.

        Returns None if the value with that id disables the step.
        """
        step = self.model.steps[index]
        footprint = self.model.hints.dynamic_footprints[step.action, step.arguments][1](
            self.values[value]
        )
        cases[value] = None if isinstance(footprint, Disabled) else make_case(footprint)
        return cases[value]

    def memoize_receive(self, slot: Slot, value: int) -> tuple[int, int] | None:
        """Cache and return the ids of a channel's head and tail, or None if it is empty."""
        channel = self.values[value]
        assert isinstance(channel, tuple)
        message = (
            self.message_ids.setdefault(identity(channel[0]), 1 + len(self.message_ids))
            if channel
            else NO_MESSAGE
        )
        self.channels[value] = (message, self.intern(slot, channel[1:])) if channel else None
        return self.channels[value]

    def memoize_reaction(
        self, index: int, step_case: StepCase, row: Row, key: tuple[int, Hashable]
    ) -> Reaction | None:
        """Evaluate a step, then cache and return its effect, or None if it is disabled."""
        step, footprint = self.model.steps[index], step_case.footprint
        self.evaluated[index] += 1
        head = None if footprint.takes is None else self.values[row[footprint.takes]][0]  # type: ignore[index]  # a channel
        values = (self.values[row[slot]] for slot in footprint.reads)
        context = evaluate_step(step, footprint, head, values)
        if isinstance(context, Disabled):
            step_case.reactions[key] = None
            return None
        written = [(slot, self.intern(slot, value)) for slot, value in context.items()]
        changes = tuple(
            [
                (slot, value_id)
                for slot, value_id in written
                if value_id != row[slot] or slot == footprint.takes
            ]
        )
        appends = tuple(
            [
                (slot, messages, self.append_results.setdefault((slot, identity(messages)), {}))
                for slot, messages in context.sent.items()
            ]
        )
        step_case.reactions[key] = Reaction(changes, appends)
        return step_case.reactions[key]

    def memoize_append(
        self, slot: Slot, messages: tuple[SlotItem, ...], appended: dict[int, int], value: int
    ) -> int:
        """Cache and return the id of a slot's value after appending `messages`."""
        appended[value] = self.intern(
            slot, self.model.layout.slots[slot].append(self.values[value], messages)
        )
        return appended[value]
