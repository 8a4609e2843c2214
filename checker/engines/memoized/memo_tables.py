"""Compute the successors of states in pure Python, running each step once per distinct input.

An *action*, such as a handler call or a fault, has one step for each outcome.

Three kinds of table, filled on demand, give a row's successors:

1. Which actions may be enabled? One slot, the action's *trigger*, often rules it out: an empty
   channel has nothing to deliver. So each value of a trigger maps to the actions that remain,
   called *cases*.
2. What does a case do? The values that it reads map to its *patches*: the writes and appends of
   each outcome.
3. What does an append give? The slot's old value id maps to the new one.

If filling a table raises, the exception waits until the search reaches its step. So steps fail in
the same order as without caches.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import field
from functools import cache, partial
from itertools import chain, groupby
from operator import attrgetter, getitem, itemgetter
from typing import Any, NamedTuple, NoReturn, cast

from roamcheck import native
from roamcheck.model.effects import Effects, StepGroup, Translation, step_groups
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Model,
    Slot,
    SlotItem,
    State,
    Step,
    StepConstraint,
    Value,
)
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import ExactTuple, encode_tuple, identity

if native.is_built():
    from roamcheck.native import extension

Row = tuple[Any, ...]  # the id of each slot's value


class ValueCache[T](dict[int, T]):
    """A function of a value id, evaluated on the first lookup."""

    __slots__ = ("function",)

    def __init__(self, function: Callable[[int], T]) -> None:
        self.function = function

    def __missing__(self, value_id: int) -> T:
        result = self[value_id] = self.function(value_id)
        return result


class AppendCache(ValueCache[int]):
    """Maps the id of a slot's value to its id after `messages` have been appended."""

    __slots__ = ("messages",)
    messages: tuple[SlotItem, ...]


class Precondition(NamedTuple):
    """A step's conditions on slots outside its footprint."""

    # If set, the step is enabled only while no other slot has pending work.
    may_be_busy: frozenset[Slot | None] | None
    # For each of the step's constraints: the constraint, a cache of whether it applies (by value
    # id), and its memoized predicate.
    guards: tuple[tuple[StepConstraint, dict[int, bool], MemoizedFunction], ...]


# The records of the inner loop are plain tuples, which Python unpacks fastest. A `Patch` is
# (index of the outcome, writes, appends). A write is (slot, new value id). An append is (slot, map
# from its old value id to its new one).
Patch = tuple[int, tuple[tuple[Slot, int], ...], tuple[tuple[Slot, ValueCache[int]], ...]]
Patches = dict[Hashable, tuple[Patch, ...]]  # by the values read; empty if disabled
# Placeholders for the table of a case.
NEVER_ENABLED: Patches = {}  # the action is disabled, but its constraints are still checked
BY_CHANNEL: Patches = {}  # the real table depends on a channel that is not the trigger
NO_PATCH = Disabled("the action has this outcome")


@record(slots=True)
class MemoizedAction:
    """An action: a group of steps, one per outcome, with caches for their conditions."""

    group: StepGroup
    first: int  # the index of `step`, which stands for the group
    step: Step
    precondition: Precondition | None
    budget: tuple[Slot, ValueCache[int | None]] | None  # the budget left, or None if too low
    # A slot, and a function that computes the action's footprint from that slot's value.
    selector: tuple[Slot, Callable[[Any], Footprint | Disabled]] | None
    last_case: Case | None = None  # the latest case that receives from no channel
    # The latest footprint, with its key function and its tables by message.
    last_tables: tuple[Footprint, Callable[[Row], Hashable], dict[str, Patches]] | None = None

    @property
    def trigger(self) -> Slot | None:
        """The slot whose value alone can disable the action, if there is one."""
        if self.selector is not None:
            return self.selector[0]
        if self.step.footprint.takes is None and self.budget is not None:
            return self.budget[0]
        return self.step.footprint.takes


# A `Case` is an action, prepared for one value of its trigger: (action, whether it has further
# conditions, footprint, key function, table of patches, input channel, id of that channel without
# its first message).
Case = tuple[MemoizedAction, bool, Footprint, Callable[[Row], Hashable], Patches, Slot | None, int]


@record(frozen=True, slots=True)
class MemoizedFunction:
    """A function of some slots, with its cached results."""

    reads: tuple[Slot, ...]
    function: Callable[[tuple[Value, ...]], Any]
    project: Callable[[Row], Hashable]
    results: dict[Hashable, Any] = field(default_factory=dict)


@cache
def projection(slots: tuple[Slot, ...]) -> Callable[[Row], Hashable]:
    """Return a function that extracts a hashable key for `slots` from a row."""
    return itemgetter(*slots) if slots else lambda row: None


def reraise(error: Exception, _: object) -> NoReturn:
    """Raise an exception that was postponed until the search reaches its step."""
    raise error


def memoize(
    reads: tuple[Slot, ...], function: Callable[[tuple[Value, ...]], Any]
) -> MemoizedFunction:
    """Return an empty cache for a function of the slots `reads`."""
    return MemoizedFunction(reads, function, projection(reads))


def tables_key(group: StepGroup, footprint: Footprint) -> Hashable:
    """Return the key in `MemoTables.patches` for an action with this footprint."""
    return group.key, footprint.takes, footprint.reads, footprint.appends, footprint.emptiness_only


def make_precondition(step: Step) -> Precondition | None:
    """Return the step's precondition with empty caches, or None if it has none."""
    if not step.only_when_quiescent and not step.constraints:
        return None
    return Precondition(
        frozenset({step.serves}) if step.only_when_quiescent else None,
        tuple((g, {}, memoize(g.predicate.reads, g.predicate.check)) for g in step.constraints),
    )


class MemoTables(Translation):
    """The value ids of one model, and the caches of its cases and patches."""

    def __init__(self, model: Model) -> None:
        self.values: list[Any] = []  # by value id
        # For each slot: a value's `identity` string -> its id.
        self.value_ids: list[dict[str, int]] = [{} for _ in model.layout.slots]
        self.is_busy: list[bool] = []  # by value id: whether the value means pending work
        # A channel's value id -> the identity of its first message, and the id of the rest.
        self.channels: dict[int, tuple[str, int]] = {}
        # (slot, identity of the appended messages) -> a map from the slot's old id to its new one.
        self.append_results: dict[tuple[Slot, str], AppendCache] = {}
        # (action, accessed slots) -> identity of the received message -> table of patches.
        self.patches: dict[Hashable, dict[str, Patches]] = {}
        # The effects of all of an action's outcomes, by (`id` of a table of patches, key). They
        # are stored only if an outcome is permanently disabled. Patches omit that fact, but the
        # compiled engine's partial-order reduction needs it.
        self.permanent_effects: dict[tuple[int, Hashable], Effects] = {}
        # (slots read, channels only tested for emptiness) -> a function from a row to a table key.
        self.key_functions: dict[Hashable, Callable[[Row], Hashable]] = {}
        self.index_steps(model)

    def index_steps(self, model: Model) -> None:
        """Rebuild the tables by step for `model`, which may have more steps than the last model."""
        self.model = model
        self.declares_quiescence = model.declares_quiescence
        self.evaluated = [0] * len(model.steps)  # by an action's first step: its evaluations
        # The trigger of each table in `cases`. Only consecutive actions share a table, so that
        # steps stay in order.
        triggers: list[Slot] = []
        # One table per group of actions: a value id of their trigger -> the cases that may be
        # enabled.
        self.cases: list[ValueCache[tuple[Case, ...]]] = []
        for trigger, actions in groupby(self.make_actions(), attrgetter("trigger")):
            triggers.append(trigger or 0)  # without a trigger, any slot will do
            self.cases.append(ValueCache(partial(self.select_cases, [*actions])))
        self.trigger_values = itemgetter(*triggers, 0, 0)  # padded, so that it returns a tuple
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
            self.is_busy.append(self.declares_quiescence and self.model.is_busy(slot, value))
            value_id = self.value_ids[slot][key] = len(self.values)
            self.values.append(value)
        return value_id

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

    def make_actions(self) -> Iterator[MemoizedAction]:
        """Yield the model's actions in step order, with empty caches."""
        for group in step_groups(self.model):
            step = group.step
            # If the step's footprint depends on a slot's value, `selector` is that slot and a
            # function that computes the footprint.
            selector = self.model.hints.dynamic_footprints.get((step.action, step.arguments))
            # `cost` is a budget slot and a function that charges it. Cache that by value id.
            budget = step.cost and (step.cost[0], ValueCache(partial(self.charge, *step.cost)))
            yield MemoizedAction(
                group=group,
                first=group.first,
                step=step,
                precondition=make_precondition(step),
                budget=budget,
                selector=selector,
            )

    def cases_in(self, row: Row) -> Iterator[Case]:
        """Return the cases of the actions that may be enabled in a state, in step order."""
        return chain.from_iterable(map(getitem, self.cases, self.trigger_values(row)))

    def transitions(
        self, row: Row, quiescent: bool, cases: Iterable[Case] | None = None
    ) -> Iterator[tuple[int, Row | None]]:
        """Yield (step index, successor) for each enabled step; the successor is None if pruned.

        `cases` restricts the steps to a part of `cases_in(row)`. A step's exception propagates,
        with the step's index in `current_step`. This is the engine's innermost loop, so it avoids
        calls.
        """
        if cases is None:
            cases = self.cases_in(row)
        # `project` extracts the key of `table`. `takes` is the channel that the action consumes
        # from, and `tail` the id of that channel without its first message.
        for action, is_conditional, footprint, project, table, takes, tail in cases:
            source = row  # becomes the row with the step's cost deducted
            choice = 0
            try:
                if is_conditional:
                    if (precondition := action.precondition) is not None:
                        # Some steps are enabled only if no slot outside `allowed` has pending work.
                        allowed = precondition.may_be_busy
                        if not (allowed is None or quiescent or self.busy_slots(row) <= allowed):
                            continue
                        # A violated constraint cuts off every outcome of the action.
                        if precondition.guards and self.is_pruned(precondition, row):
                            yield from ((action.first + k, None) for k in range(action.group.size))
                            continue
                    if action.budget is not None:
                        slot, remaining = action.budget
                        if (value := remaining[row[slot]]) is None:
                            continue
                        source = (*row[:slot], value, *row[slot + 1 :])
                    # A NEVER_ENABLED case exists only to have its constraints checked. A BY_CHANNEL
                    # case depends on a channel other than its trigger, and is completed here.
                    if table is NEVER_ENABLED:
                        continue
                    if table is BY_CHANNEL:
                        if (case := self.make_case(action, footprint, row[takes or 0])) is None:
                            continue
                        table, takes, tail = case[4:]
                patches = table.get(key := project(row))
                if patches is None:
                    patches = self.evaluate_action(action, footprint, row, table, key)
                for choice, changes, appends in patches:
                    after = [*source]
                    if takes is not None:
                        after[takes] = tail
                    for slot, value in changes:
                        after[slot] = value
                    for slot, appended in appends:
                        after[slot] = appended[after[slot]]
                    yield action.first + choice, tuple(after)
            except Exception:
                self.current_step = action.first + choice
                raise

    def is_pruned(self, precondition: Precondition, row: Row) -> bool:
        """Return whether one of a step's constraints applies to the state and is violated."""
        # A constraint is a predicate that must hold before the step. `applies` caches, by the value
        # id of the constraint's slot, whether it is checked. The predicate returns a violation or
        # None.
        for constraint, applies, predicate in precondition.guards:
            value = row[constraint.slot]
            if value not in applies:
                applies[value] = constraint.applies(self.values[value])
            if applies[value] and self.call(predicate, row) is not None:
                return True
        return False

    def select_cases(self, actions: list[MemoizedAction], value_id: int) -> tuple[Case, ...]:
        """Return the cases of the actions that this value of their trigger may enable.

        An exception is postponed until the search reaches the action, so that steps fail in order.
        """
        cases: list[Case] = []
        for action in actions:
            try:
                case = self.select_case(action, value_id)
            except Exception as error:  # the case's key function raises it again
                case = action, True, Footprint(), partial(reraise, error), {}, None, 0
            if case is not None:
                cases.append(case)
            # A step's constraint must be checked even if the step is disabled. So the action keeps
            # a case that never fires.
            elif action.step.constraints:
                # The key function `len` is a filler, and is never called.
                cases.append((action, True, Footprint(), len, NEVER_ENABLED, None, 0))
        return tuple(cases)

    def select_case(self, action: MemoizedAction, value_id: int) -> Case | None:
        """Return an action's case for a value of its trigger, or None if that disables it."""
        footprint: Footprint | Disabled = action.step.footprint
        # A selector is a slot, here the trigger, and a function from its value to a footprint.
        if action.selector is not None:
            footprint = action.selector[1](self.values[value_id])
        if isinstance(footprint, Disabled):
            return None
        if action.budget is not None:
            slot, remaining = action.budget
            # Skip the action if its trigger is a budget that is too small (None). Any other budget
            # is tested later, for each row.
            if slot == action.trigger and remaining[value_id] is None:
                return None
        takes = footprint.takes
        # Only the trigger's value is known here, not the channel's. So return a placeholder, marked
        # BY_CHANNEL, which `transitions` completes for each row.
        if takes is not None and takes != action.trigger:
            return action, True, footprint, self.key_function(footprint), BY_CHANNEL, takes, 0
        if takes is not None:
            return self.make_case(action, footprint, value_id)
        # Without a channel, a case depends only on its footprint (item 2). So reuse the last case
        # if that is the same.
        if action.last_case is None or action.last_case[2] is not footprint:
            action.last_case = self.make_case(action, footprint, value_id)
        return action.last_case

    def make_case(self, action: MemoizedAction, footprint: Footprint, channel: int) -> Case | None:
        """Return an action's case, or None if its input channel is empty.

        `channel` is the value id of that channel, and is unused if the action has none. Cases with
        the same first message share their table of patches.
        """
        takes = footprint.takes
        tail = 0
        if takes is None:
            message = identity(footprint.message)
        elif channel in self.channels:
            message, tail = self.channels[channel]
        elif items := self.values[channel]:
            message = identity(items[0])
            tail = self.intern(takes, items[1:])
            self.channels[channel] = message, tail
        else:
            return None
        if action.last_tables is None or action.last_tables[0] is not footprint:
            tables = self.patches.setdefault(tables_key(action.group, footprint), {})
            action.last_tables = footprint, self.key_function(footprint), tables
        _, project, tables = action.last_tables
        is_conditional = action.precondition is not None or action.budget is not None
        return (
            action,
            is_conditional,
            footprint,
            project,
            tables.setdefault(message, {}),
            takes,
            tail,
        )

    def key_function(self, footprint: Footprint) -> Callable[[Row], Hashable]:
        """Return a function that extracts from a row what a step with this footprint reads."""
        reads = footprint.reads
        channels = footprint.emptiness_only  # the step only asks whether these are empty
        values = self.values
        if skipped := footprint.quiescence_only:
            of_rest = projection(tuple(slot for slot in reads if slot not in skipped))
            return lambda row: (of_rest(row), self.is_quiescent(row))
        if not channels:
            return projection(reads)
        # For channels that the step only tests for emptiness, the key ignores the messages.
        if (reads, channels) not in self.key_functions:
            project = projection(tuple(slot for slot in reads if slot not in channels))

            def key(row: Row) -> Hashable:
                return project(row), *[not values[row[slot]] for slot in channels]

            twin = extension.KeyFunction(project, channels, values) if native.is_built() else key
            self.key_functions[reads, channels] = twin
        return self.key_functions[reads, channels]

    def evaluate_action(
        self,
        action: MemoizedAction,
        footprint: Footprint,
        row: Row,
        table: Patches,
        key: Hashable,
    ) -> tuple[Patch, ...]:
        """Run an action on `row`. Return its patches, and cache them as `table[key]`.

        If an outcome raises, nothing is cached. The earlier outcomes must still fire first. So the
        result ends in a dummy patch, which raises the exception when it is applied.
        """
        # The message that the action consumes: the first one in its channel.
        known = self.values
        head = None if footprint.takes is None else known[row[footprint.takes]][0]
        values = []
        for slot in footprint.reads:
            values.append(known[row[slot]])
        self.evaluated[action.first] += 1
        effects = action.group.evaluate(footprint, head, values, self)
        if len(effects) > 1:
            # Raises BranchLimitExceeded if the model has fewer steps than outcomes.
            action.group.require_steps(len(effects))
        patches = []
        for effect in effects:
            if isinstance(effect, tuple):
                patches.append(effect)
            elif isinstance(effect, Exception):  # the earlier outcomes fire first
                raising_append = 0, ValueCache[int](partial(reraise, effect.with_traceback(None)))
                return (*patches, (effects.index(effect), (), (raising_append,)))
            elif effect.permanent:
                self.permanent_effects[id(table), key] = effects
        result = table[key] = tuple(patches)
        return result

    def appender(self, slot: Slot, messages: tuple[SlotItem, ...]) -> AppendCache:
        """Return the map from the id of a slot's value to its id with `messages` appended."""
        key = slot, encode_tuple(messages)
        if (appended := self.append_results.get(key)) is None:
            appended = self.append_results[key] = AppendCache(partial(self.append, slot, messages))
            appended.messages = messages
        return appended

    def known_effects(
        self, group: StepGroup, footprint: Footprint, head: SlotItem | None, row: Row
    ) -> Effects | None:
        """Return the cached effects of `group` in state `row`, or None if they are not cached.

        The effects hold values, not ids. For a disabled outcome, the cache keeps whether it is
        permanently disabled, but not always why.
        """
        message = identity(footprint.message if footprint.takes is None else head)
        if not (table := self.patches.get(tables_key(group, footprint), {}).get(message)):
            return None
        key = self.key_function(footprint)(row)
        if (patches := table.get(key)) is None:
            return None
        effects = [*self.permanent_effects.get((id(table), key), [NO_PATCH] * group.size)]
        for choice, changes, appends in patches:
            writes = tuple([(slot, self.values[value_id]) for slot, value_id in changes])
            sends = tuple([(slot, cast("AppendCache", cache).messages) for slot, cache in appends])
            effects[choice] = choice, writes, sends
        return effects

    def append(self, slot: Slot, messages: tuple[SlotItem, ...], value_id: int) -> int:
        """Return the id of a slot's value after appending `messages`."""
        spec = self.model.layout.slots[slot]
        return self.intern(slot, spec.append(self.values[value_id], messages))

    def charge(
        self, slot: Slot, cost: Callable[[Any], Value | Disabled], value_id: int
    ) -> int | None:
        """Return the id of the budget left after a step, or None if it is too small."""
        remaining = cost(self.values[value_id])
        return None if isinstance(remaining, Disabled) else self.intern(slot, remaining)
