"""Find mistakes in a finished search, by comparing it step by step with random executions.

There are two sides. An `Executor` runs the model directly. The `MemoTables` hold the step results
that the search has memoized, and encode each state as a `Row`. After each step, the executor's
state must be one of the successors that the tables list. Any of them will do, since the two sides
may iterate over a set in different orders.

The tables help to pick untried steps, but never supply the executor's state.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from operator import is_
from typing import Any, NamedTuple, NoReturn

from roamcheck.checker.core.live.executor import Executor, Unrepeatable
from roamcheck.checker.core.live.structure import Comparison, Difference
from roamcheck.checker.engines.memoized.memo_tables import MemoTables, Row
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.verdicts.audit_report import Disagreement
from roamcheck.checker.verdicts.failures import summarize
from roamcheck.model.interface import Model, Property, PropertyKind, Slot, State, Step
from roamcheck.nodes.errors import HandlerError, RebuildModel

SEED = 0
MAX_LENGTH = 200  # steps in one execution
STATE_KINDS = (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT, PropertyKind.RUN)
# The search evaluates these kinds of property only in states that an execution can stay in or
# return to. Elsewhere they may raise, for example on an attribute that is set later.
LIMIT_KINDS = (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.RECURRENT, PropertyKind.STABILIZATION)
# By kind of property, the words for `is_flagged` being true, and for it being false.
WORDING = {
    PropertyKind.REACHABILITY: ("true", "false"),
    PropertyKind.LEADS_TO: ("awaits its response", "awaits no response"),
}


class Disagrees(Exception):
    """The two sides differ. The argument is a `Difference`."""


class Inconclusive(Exception):
    """The execution cannot be followed any further, through no fault of the search."""


class Position(NamedTuple):
    """One state, both as the executor has it and as a row of the tables."""

    state: State
    row: Row


class Claims(NamedTuple):
    """What the search has reported, and so what an execution must not contradict."""

    # The properties that hold, and the reachability properties that no state satisfies.
    properties: Collection[str]
    found_exception: bool  # if so, a handler that raises contradicts nothing
    # Returns whether the search skipped some orders of iterating over a set or of starting the
    # nodes. If so, the tables may lack outcomes. It is a function so that the answer includes the
    # step being compared.
    skipped_orders: Callable[[], bool] = lambda: False


NO_CLAIMS = Claims(properties=(), found_exception=True)


class Lockstep:
    """Compares the executor's steps with the search's `tables`, and its properties with `memos`."""

    def __init__(
        self, executor: Executor, tables: MemoTables, memos: PredicateMemos, claims: Claims
    ) -> None:
        self.executor = executor
        self.tables = tables
        self.memos = memos
        self.claims = claims
        self.model = tables.model
        self.properties = [
            prop
            for prop in self.model.properties
            if prop.name in claims.properties and self.is_comparable(prop)
        ]
        self.counterparts = executor.counterparts(self.model.steps)
        self.initial_rows = [MemoTables.encode(tables, s) for s in self.model.initial_states]
        self.inputs = [input_slots(executor.model, step) for step in executor.model.steps]
        # For each step, the values of its inputs when it was last found disabled.
        self.disabled_on: dict[int, list[Any]] = {}
        self.taken: set[Hashable] = set()  # the `transition_key` of each step so far
        self.agreed = 0  # the number of steps on which both sides agreed, counting each start
        self.remaining = 0  # the steps that are left in the budget
        self.execution: list[Callable[[], str]] = []  # gives the text of each step on demand

    @property
    def base_steps(self) -> int:
        """The default number of steps to audit after a short search. They take about 50 ms."""
        return 160

    def is_comparable(self, prop: Property) -> bool:
        return prop.kind in STATE_KINDS

    def run(self, budget: int, max_length: int) -> Disagreement | None:
        """Run executions of up to `max_length` steps, until `budget` steps have been tried."""
        self.remaining = budget
        try:
            while self.remaining > 0:
                check_interrupt()
                with suppress(Inconclusive, Unrepeatable, RebuildModel):
                    self.execute(max_length)
        except Disagrees as disagrees:
            return Disagreement(tuple(text() for text in self.execution), *disagrees.args[0])
        return None

    def execute(self, max_length: int) -> None:
        self.execution = []
        self.remaining -= 1
        state = self.record(None, self.executor.start)
        position: Position | None = self.follow(None, state, self.closest_starts(state))
        assert position is not None
        if not self.compare_bounds(position):
            return
        while position is not None:
            position = self.visit(position, may_go_on=len(self.execution) <= max_length)

    def closest_starts(self, state: State) -> list[Row]:
        """Return the initial rows that may equal `state`, or the closest rows if none does.

        There may be thousands, so each slot in turn rules out rows by its few distinct values.
        """
        rows = self.initial_rows
        for slot, live in enumerate(state):
            value_ids = {row[slot] for row in rows}
            if len(value_ids) > 1:
                equal = {each for each in value_ids if not self.compare_slot(slot, live, each)}
                if not equal:
                    break
                rows = [row for row in rows if row[slot] in equal]
        return rows

    # ---- steps -----------------------------------------------------------------------------------

    def visit(self, position: Position, may_go_on: bool) -> Position | None:
        """Compare a state's properties and enabled steps. Then take a step, if there is one."""
        state, row = position
        transitions = self.searched(
            "the next steps", lambda: [*self.tables.transitions(row, self.tables.is_quiescent(row))]
        )
        self.compare_properties(position, self.is_quiescent(row, transitions))
        successors: dict[int, list[Row]] = {}
        for step, after in transitions:
            if after is not None:
                successors.setdefault(self.counterparts[step], []).append(after)
        for index in self.executed("the next steps", lambda: self.executor.candidates(state)):
            if index not in successors:
                self.require_disabled(state, index)
        for index in self.in_order_of_interest(row, successors):
            if not may_go_on or self.remaining <= 0:
                break
            self.remaining -= 1
            reached = self.take(state, index)
            if reached is None:
                self.disagree(
                    f"whether {self.executor.model.steps[index]} is enabled", "disabled", "enabled"
                )
            target = self.follow(position, reached, successors[index])
            self.taken.add(transition_key(index, row, target.row))
            if self.compare_bounds(target):
                self.check_step(state, reached)
                return target
            self.execution.pop()
        return None

    def require_disabled(self, state: State, index: int) -> None:
        """Confirm that the executor cannot take a step that the tables list as disabled.

        The test is skipped if the step's inputs are the same objects as at its last test.
        """
        inputs = [state[slot] for slot in self.inputs[index]]
        if index in self.disabled_on and all(map(is_, inputs, self.disabled_on[index])):
            return
        if self.take(state, index) is not None:
            self.disagree("whether the last step is enabled", "enabled", "disabled")
        self.disabled_on[index] = inputs

    def in_order_of_interest(self, row: Row, successors: dict[int, list[Row]]) -> Iterator[int]:
        """Yield the enabled steps in random order: new transitions first, and self-loops last."""
        indices = [*successors]
        self.executor.rng.shuffle(indices)
        known = []
        for index in indices:  # lazily, since the first step is usually the only one needed
            if all(transition_key(index, row, after) in self.taken for after in successors[index]):
                known.append(index)
            else:
                yield index
        yield from sorted(known, key=lambda index: successors[index] == [row])

    def take(self, state: State, index: int) -> State | None:
        """Take a step, and record it. Return None if it is disabled."""
        after = self.record(index, lambda: self.executor.take(state, index))
        if after is None:
            self.execution.pop()
        return after

    def record[T](self, index: int | None, step: Callable[[], T]) -> T:
        try:
            return self.executed("the last step", step)
        finally:
            self.execution.append(self.executor.describer(index))

    def follow(self, before: Position | None, state: State, rows: Iterable[Row]) -> Position:
        """Return the executor's `state` together with the row in `rows` that equals it."""
        compared: dict[tuple[int, int], Difference | None] = {}

        def first_difference(row: Row) -> Difference | None:
            for slot, value_id in enumerate(row):
                if before and state[slot] is before.state[slot] and value_id == before.row[slot]:
                    continue  # compared earlier
                if (slot, value_id) not in compared:
                    compared[slot, value_id] = self.compare_slot(slot, state[slot], value_id)
                if difference := compared[slot, value_id]:
                    return difference
            return None

        differences = {row: first_difference(row) for row in rows}
        matches = [row for row, difference in differences.items() if difference is None]
        if not matches:
            found = next(filter(None, differences.values()))
            if len(differences) > 1:
                found = found._replace(searched=f"{found.searched}; no other outcome fits either")
            if not self.claims.skipped_orders():
                raise Disagrees(found)
            self.continue_alone(state)
        self.agreed += 1
        if len(matches) > 1:  # the rows differ only in objects that cannot be compared
            raise Inconclusive
        return Position(state, matches[0])

    def continue_alone(self, state: State) -> NoReturn:
        """Run on with the executor alone, checking only properties. Then raise Inconclusive.

        This is for a state that the tables lack because the search skipped some iteration orders of
        sets. The search has warned of that, so only a violated property counts as a mismatch.
        """
        executor = self.executor
        if not self.executed("constraint", lambda: executor.is_within_bounds(state)):
            raise Inconclusive
        while self.remaining > 0 and len(self.execution) < MAX_LENGTH:
            for prop in self.properties:
                if self.executed(prop.name, partial(executor.violates, prop.name, state)):
                    self.disagree(prop.name, "false", "holds; this state was not searched")
            self.remaining -= 1
            taken = self.executed("the next step", partial(executor.advance, state))
            if taken is None:
                break
            index, reached = taken
            self.execution.append(executor.describer(index))
            self.check_step(state, reached)
            state = reached
        raise Inconclusive

    # ---- states ----------------------------------------------------------------------------------

    def compare_slot(self, slot: int, live: Any, value_id: int) -> Difference | None:
        name = self.model.layout.slots[slot].name
        return Comparison(has_sharing=False).difference(name, live, self.tables.values[value_id])

    def is_quiescent(self, row: Row, transitions: Sequence[tuple[int, Row | None]]) -> bool:
        if self.model.declares_quiescence:
            return self.tables.is_quiescent(row)
        steps = self.model.steps
        return not any(after != row and steps[n].kind.is_node_step for n, after in transitions)

    # ---- properties ------------------------------------------------------------------------------

    def compare_bounds(self, position: Position) -> bool:
        """Return whether a state meets the model's constraints. Both sides must agree on that."""
        state, row = position
        live = self.executed("constraint", lambda: self.executor.is_within_bounds(state))
        constraints = self.model.constraints
        is_out = self.searched(
            "constraint", lambda: any(self.memos[p].fails(row) for p in constraints)
        )
        if live == is_out:
            self.disagree("whether the state is within the bounds", str(live), str(not is_out))
        return live

    def check_step(self, source: State, target: State) -> None:
        """Require that a step satisfies the step properties that are said to hold."""
        for name in self.claims.properties:
            if self.executed(name, partial(self.executor.step_violates, name, source, target)):
                self.disagree(name, "false for the last step", "holds")

    def compare_properties(self, position: Position, is_quiescent: bool) -> None:
        for prop in self.properties:
            if prop.kind in (PropertyKind.QUIESCENT, PropertyKind.RUN) and not is_quiescent:
                continue
            if prop.kind is PropertyKind.RUN and not self.tables.call(
                self.tables.budget_spent, position.row
            ):
                continue
            self.compare_property(prop, position)

    def compare_property(self, prop: Property, position: Position) -> None:
        evaluate_live = partial(self.executor.is_flagged, prop.name, position.state)
        try:
            searched = self.searched(prop.name, partial(self.is_flagged, prop, position.row))
        except Disagrees:
            if prop.kind not in LIMIT_KINDS:
                raise
            try:
                self.executed(prop.name, evaluate_live)
            except Disagrees:
                return  # both sides raise
            raise
        live = self.executed(prop.name, evaluate_live)
        flagged, other = WORDING.get(prop.kind, ("false", "true"))
        if live != searched:
            self.disagree(prop.name, *((flagged, other) if live else (other, flagged)))
        if live and prop.kind in (*STATE_KINDS, PropertyKind.REACHABILITY):
            self.disagree(prop.name, flagged, "this state was never checked")

    def is_flagged(self, prop: Property, row: Row) -> bool:
        """Return whether `prop` is violated in `row`.

        For a reachability property, true means that `row` satisfies it. For a leads-to property, it
        means that a trigger holds but its response does not.
        """
        memos = [self.memos[predicate] for predicate in prop.predicates]
        if prop.kind is PropertyKind.LEADS_TO:  # triggers and responses alternate
            pairs = zip(memos[::2], memos[1::2], strict=True)
            return any(not trigger.fails(row) and goal.fails(row) for trigger, goal in pairs)
        return any(memo.fails(row) for memo in memos)

    # ---- disagreements ---------------------------------------------------------------------------

    def executed[T](self, subject: str, function: Callable[[], T]) -> T:
        """Call the executor's `function`. An exception that the search missed is a mismatch."""
        return self.without_exception(function, lambda text: (subject, text, "raises nothing"))

    def searched[T](self, subject: str, function: Callable[[], T]) -> T:
        """Call `function` on the search's side, and report an unexpected exception as a mismatch.

        Such an exception can occur in a state that the search never visited.
        """
        return self.without_exception(function, lambda text: (subject, "reaches this state", text))

    def without_exception[T](
        self, function: Callable[[], T], describe: Callable[[str], tuple[str, str, str]]
    ) -> T:
        try:
            return function()
        except Inconclusive, Unrepeatable, RebuildModel, MemoryError:
            raise
        except Exception as error:
            if isinstance(error, HandlerError) and self.claims.found_exception:
                raise Inconclusive from error
            self.disagree(*describe(f"raises {summarize(error)}"))

    def disagree(self, subject: str, live: str, searched: str) -> NoReturn:
        raise Disagrees(Difference(subject, live, searched))


def input_slots(model: Model, step: Step) -> Sequence[Slot]:
    """Return the slots that decide whether a step is enabled."""
    if step.constraints or step.only_when_quiescent:
        return range(len(model.layout.slots))
    footprint = step.footprint
    slots = (footprint.takes, step.cost and step.cost[0], *footprint.reads)
    return [slot for slot in slots if slot is not None]


def transition_key(index: int, before: Row, after: Row) -> Hashable:
    """Return a key made of a step's index and the old and new values that the step changes."""
    return index, *[pair for pair in zip(before, after, strict=True) if pair[0] != pair[1]]
