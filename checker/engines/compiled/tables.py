"""Memo tables of interned values, reactions and predicate results, as arrays for the kernels.

The tables grow on demand: a kernel reports the row and the step or check of each lookup miss, and
the model's pure function is then evaluated here, once. The stored results must equal those of
`roamcheck.model.interface.fire`. `TableArrays` documents the columns.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from operator import xor
from threading import Lock

import numpy as np

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Model,
    Slot,
    SlotItem,
    State,
    Step,
    StepContext,
    StepKind,
    Value,
    evaluate_step,
)
from roamcheck.spec.identity import ExactTuple, identity, is_same

from .check_tables import CheckTables
from .column import Column
from .constraint_table import ConstraintTable
from .content_keys import Fingerprints
from .kernels.expand import (
    APPENDS,
    DISABLED,
    FAILED,
    IS_FAIR,
    IS_NODE_STEP,
    NEEDS_EFFECT,
    PERMANENTLY_DISABLED,
    TableArrays,
)
from .lookup import LookupTrie, LookupView
from .predicates import BatchPredicates

Row = Sequence[int]  # the id of each slot's value
Messages = tuple[SlotItem, ...]
COMMIT_VIEW = 1  # used by the committing thread while others expand
GUARD_PASSES, GUARD_PRUNES, GUARD_RAISES = 0, 1, 2  # outcomes of `Step.guards`, as bit flags


class Tables:
    """The memo tables of one model. Value ids are unique across all slots."""

    def __init__(self, model: Model, wide: bool = False, views: int = 1) -> None:
        slots = range(len(model.layout.slots))
        self.model, self.width = model, 2 if wide else 1
        self._unchanged = (0,) * self.width
        self._initial_reaction: int | None = None
        self.values: list[Value] = []
        self.slots: list[Slot] = []  # by value
        self.value_ids: list[dict[str, int]] = [{} for _ in slots]  # by identity
        self.fingerprints = Fingerprints()
        self.messages: list[SlotItem] = []
        self._message_ids: dict[tuple[Slot, str], int] = {}
        self.key, self.busy = Column(np.uint64, self.width), Column(np.uint8)
        self.head, self.tail = Column(np.int32), Column(np.int32)
        self.pop_delta = Column(np.uint64, self.width)
        self.disabled_steps, self.gate_slots = (
            Column(np.uint64, -(-len(model.steps) // 64) or 1),
            Column(np.uint32),
        )
        self.lookup = LookupTrie(views)
        self._lock = Lock()  # the expanding and committing threads both add entries
        self.causes: dict[int, Exception] = {}  # by step: its first exception
        self.evaluated = [0] * len(model.steps)  # by step: the number of evaluations
        # by reaction: the step, the received message or -1, and the values read
        self.operands: dict[int, tuple[int, int, dict[Slot, int]]] = {}
        self.selector, self.selector_node = Column(np.int32), Column(np.int32)
        # by step: the slot and function that select its footprint, if any
        self.dynamic_footprints: list[
            tuple[Slot, Callable[[Value], Footprint | Disabled]] | None
        ] = []
        self.guard, self.guard_node = Column(np.int32), Column(np.int32)
        self.input_channel, self.needs_quiescence, self.is_protocol = (
            Column(np.int32),
            Column(np.uint16),
            Column(np.uint8),
        )
        self.flags = Column(np.uint8)
        self.takes, self.start, self.read_range, self.read_slots = (
            Column(np.int32),
            Column(np.int32),
            Column(np.int32, 2),
            Column(np.uint32),
        )
        self.cases: list[tuple[Step, Footprint]] = []
        self._case_ids: dict[tuple[int, Footprint, str], int] = {}
        self.reactions, self.change = Column(np.int32, 8), Column(np.uint32, 2)
        self.delta = Column(np.uint64, self.width)
        self.appended = Column(np.uint32, 2)
        self._append_nodes: dict[tuple[Slot, str], int] = {}
        self._appended_at: dict[int, tuple[Slot, Messages]] = {}  # by node
        # by step: the trie node that maps a budget to what remains after the step
        self._cost_nodes: dict[int, int] = {}
        self.input_slots: set[Slot] = set()
        self.checks = CheckTables(model, self.values, self.lookup, self._lock)
        self.batch = BatchPredicates(self.values, self._lock)
        self.constraints = ConstraintTable(model.constraints, self.batch)
        self._receivers: dict[Slot, list[int]] = {}  # by slot: the steps that receive from it
        self._guarded: dict[Slot, list[int]] = {}  # by slot: the steps whose guards read it
        for index, step in enumerate(model.steps):
            self._add_step(index, step)
        self.gate_slots.extend(
            sorted(
                {
                    slot
                    for column in (self.input_channel, self.guard, self.selector)
                    for slot in column.items
                    if slot >= 0
                }
            )
        )
        self.guarded_steps = [index for index, step in enumerate(model.steps) if step.guards]
        for column, index in enumerate(self.guarded_steps, len(slots)):
            self._add_guard_column(index, column)

    # ---- values ----------------------------------------------------------------------------------

    def intern(self, slot: Slot, value: Value) -> int:
        """Return the id of a value of state variable `slot`, assigning one if the value is new."""
        value_id = self.value_ids[slot].get(identity(value))
        if value_id is None:
            value_id = self._add_value(slot, value)
        return value_id

    def row(self, state: State) -> list[int]:
        """Encode a state as value ids."""
        return [self.intern(slot, value) for slot, value in enumerate(state)]

    def state(self, row: Row) -> State:
        """Decode a row of value ids."""
        return ExactTuple(self.values[value_id] for value_id in row)

    def _add_value(self, slot: Slot, value: Value) -> int:
        """Intern a new value of a state variable, fill in its table columns, and return its id."""
        key = self.fingerprints.assign(self.model.layout.slots[slot].name, value)[: self.width]
        head = tail = -1
        if isinstance(value, tuple) and value and slot in self.input_slots:
            tail = self.intern(slot, value[1:])
            head = self._intern_message(slot, value[0])
        value_id = self.value_ids[slot][identity(value)] = len(self.values)
        self.values.append(value)
        self.slots.append(slot)
        self.key.append(key)
        self.busy.append(not self.model.idle(slot, value))
        self.head.append(head)
        self.tail.append(tail)
        self.disabled_steps.append((0,) * self.disabled_steps.width)
        self.pop_delta.append(key if tail < 0 else tuple(map(xor, key, self.key[tail])))
        self.checks.add_value(slot, value_id)
        blocked = self._receivers.get(slot, []) if head < 0 else []
        # Evaluate the guards on this slot now, since each of them will be needed.
        self._mark_disabled(
            value_id,
            [
                *blocked,
                *(
                    step
                    for step in self._guarded.get(slot, ())
                    if self._evaluate_guard(step, value_id) in (DISABLED, PERMANENTLY_DISABLED)
                ),
            ],
        )
        return value_id

    def _mark_disabled(self, value_id: int, steps: Iterable[int]) -> None:
        """Make the kernels skip `steps` in every state that contains this value."""
        words = list(self.disabled_steps.items[value_id])
        for step in steps:
            words[step >> 6] |= 1 << (step & 63)
        self.disabled_steps[value_id] = tuple(words)

    def _intern_message(self, slot: Slot, message: SlotItem) -> int:
        message_id = self._message_ids.get((slot, identity(message)))
        if message_id is None:
            message_id = self._message_ids[slot, identity(message)] = len(self.messages)
            self.messages.append(message)
        return message_id

    # ---- steps -----------------------------------------------------------------------------------

    def _add_step(self, index: int, step: Step) -> None:
        """Add a step's entries to the per-step columns that the kernels read."""
        dynamic = self.model.hints.dynamic_footprints.get((step.action, step.arguments))
        self.dynamic_footprints.append(dynamic)
        self.selector.append(-1 if dynamic is None else dynamic[0])
        self.selector_node.append(
            self._intern_case(index, step.footprint) if dynamic is None else self.lookup.new_node()
        )
        self.guard.append(-1 if step.cost is None else step.cost[0])
        self.guard_node.append(self.lookup.new_node())
        if step.cost is not None:
            self._guarded.setdefault(step.cost[0], []).append(index)
        self._register_input(step.footprint.takes)
        self.input_channel.append(-1 if step.footprint.takes is None else step.footprint.takes)
        if self.input_channel[index] >= 0:
            self._receivers.setdefault(self.input_channel[index], []).append(index)
        condition = 1 if step.serves is None else step.serves + 2
        self.needs_quiescence.append(condition if step.only_when_quiescent else 0)
        self.is_protocol.append(step.kind is StepKind.PROTOCOL)
        self.flags.append(
            IS_NODE_STEP * step.kind.is_node_step
            | IS_FAIR * step.kind.is_fair
            | NEEDS_EFFECT * step.needs_effect
        )

    def _add_guard_column(self, index: int, column: int) -> None:
        """Make the kernel read the outcome of a step's guards from `column`; see `guards.py`."""
        step = self.model.steps[index]
        assert step.cost is None, "a step with guards cannot have a cost"
        assert not step.only_when_quiescent, "a step with guards cannot wait for quiescence"
        self.guard[index] = column
        for outcome, result in (GUARD_PASSES, 0), (GUARD_PRUNES, DISABLED), (GUARD_RAISES, FAILED):
            self.lookup.put(self.guard_node[index], outcome, result)

    def run_guard(
        self, index: int, prunes: Callable[[tuple[Value, ...]], bool], values: tuple[Value, ...]
    ) -> int:
        """Return the GUARD_* code of `prunes(values)`, which is part of a guard of step `index`."""
        with self._lock:  # a guard may run a handler
            try:
                return GUARD_PRUNES if prunes(values) else GUARD_PASSES
            except Exception as cause:
                self._failed(index, cause)
                return GUARD_RAISES

    def _intern_case(self, index: int, footprint: Footprint) -> int:
        """Return the id of a *case*: step `index` paired with the variables that it accesses."""
        key = index, footprint, identity(footprint.message)
        case_id = self._case_ids.get(key)
        if case_id is None:
            case_id = self._case_ids[key] = len(self.cases)
            reads = footprint.reads
            self.cases.append((self.model.steps[index], footprint))
            self._register_input(footprint.takes)
            self.takes.append(-1 if footprint.takes is None else footprint.takes)
            self.read_range.append(self.read_slots.extend(reads))
            self.start.append(0)
            self.start[case_id] = (
                self.lookup.new_node()
                if footprint.takes is not None or reads
                else self.evaluate(case_id, None, [], index)
            )
        return case_id

    def _register_input(self, slot: Slot | None) -> None:
        """Record the head and tail of every present and future value of a channel."""
        if slot is None or slot in self.input_slots:
            return
        self.input_slots.add(slot)
        for value_id in list(self.value_ids[slot].values()):
            value = self.values[value_id]
            assert isinstance(value, tuple)
            if value:
                tail = self.tail[value_id] = self.intern(slot, value[1:])
                self.head[value_id] = self._intern_message(slot, value[0])
                self.pop_delta[value_id] = tuple(map(xor, self.key[value_id], self.key[tail]))

    def memoize_step(self, row: Row, index: int) -> None:
        """Store every entry that the kernels need to fire step `index` in the state `row`."""
        with self._lock:
            step, case_id = self.model.steps[index], self.selector_node.items[index]
            if step.cost is not None and self._guard_result(index, row[step.cost[0]]) < 0:
                return
            if self.dynamic_footprints[index] is not None:
                value, node = row[self.selector.items[index]], case_id
                cached = self.lookup.get(node, value)
                case_id = (
                    self.lookup.put(node, value, self._select_case(index, self.values[value]))
                    if cached is None
                    else cached
                )
                if case_id in (DISABLED, PERMANENTLY_DISABLED):
                    self._mark_disabled(value, (index,))
                if case_id < 0:
                    return
            (_, footprint), reaction = self.cases[case_id], self.start.items[case_id]
            path = [row[slot] for slot in footprint.reads]
            message: SlotItem | None = None
            if footprint.takes is not None:
                head = self.head[row[footprint.takes]]
                if head < 0:
                    return
                path, message = [head, *path], self.messages[head]
            if path:
                node = self.lookup.walk(reaction, path[:-1])
                cached = self.lookup.get(node, path[-1])
                read = [row[slot] for slot in footprint.reads]
                reaction = (
                    self.lookup.put(node, path[-1], self.evaluate(case_id, message, read, index))
                    if cached is None
                    else cached
                )
            if reaction >= 0:
                self._memoize_appends(row, reaction, index)

    def _guard_result(self, index: int, value: int) -> int:
        """Return 0 if the move and fault budget with id `value` allows the step, else a code <
        0.
        """
        cached = self.lookup.get(self.guard_node.items[index], value)
        if cached is not None:
            return cached
        if (outcome := self._evaluate_guard(index, value)) in (DISABLED, PERMANENTLY_DISABLED):
            self._mark_disabled(value, (index,))
        return outcome

    def _evaluate_guard(self, index: int, value: int) -> int:
        """Memoize and return whether the move and fault budget with id `value` allows the step.

        The result is 0 if so, else a negative code. The caller updates `disabled_steps`.
        """
        cost = self.model.steps[index].cost
        assert cost is not None, "only steps with a budget cost have a guard"
        try:
            remaining = cost[1](self.values[value])
            outcome = _disabled(remaining) if isinstance(remaining, Disabled) else 0
        except Exception as cause:
            outcome = self._failed(index, cause)
        return self.lookup.put(self.guard_node.items[index], value, outcome)

    def _select_case(self, index: int, value: Value) -> int:
        """Return the id of the (step, accessed variables) pair that `value` selects.

        A negative code means that the step is disabled or that the selection raised.
        """
        dynamic = self.dynamic_footprints[index]
        assert dynamic is not None
        try:
            footprint = dynamic[1](value)
        except Exception as cause:
            return self._failed(index, cause)
        return (
            _disabled(footprint)
            if isinstance(footprint, Disabled)
            else self._intern_case(index, footprint)
        )

    def evaluate(self, case_id: int, message: SlotItem | None, read: Row, index: int) -> int:
        """Run step `index` on a received message and the value ids `read`, and store its effect.

        `case_id` says which variables it accesses. Returns the effect's id, a disabled code or
        FAILED.
        """
        step, footprint = self.cases[case_id]
        old = dict(zip(footprint.reads, read, strict=True))
        self.evaluated[index] += 1
        try:
            context = evaluate_step(
                step, footprint, message, (self.values[value_id] for value_id in read)
            )
            if not isinstance(context, Disabled):
                reaction = self._add_reaction(index, footprint, old, context)
                self.operands[reaction] = (
                    index,
                    -1
                    if message is None or footprint.takes is None
                    else self._intern_message(footprint.takes, message),
                    old,
                )
                return reaction
        except Exception as cause:
            return self._failed(index, cause)
        return _disabled(context)

    def _failed(self, index: int, cause: Exception) -> int:
        """Remember the first exception of step `index`, and return the table code FAILED."""
        if isinstance(cause, MemoryError):  # not an error in the model
            raise cause
        self.causes.setdefault(index, cause)
        return FAILED

    def _add_reaction(
        self,
        index: int,
        footprint: Footprint,
        old: dict[Slot, int],
        context: StepContext,
    ) -> int:
        """Store the effect recorded in `context`, and return its reaction id.

        Unchanged values are omitted, except in the input channel, where they undo the receive. An
        append to a written slot is applied here. Other appends, and the budget cost, are looked up
        later by the slot's current value.
        """
        step = self.model.steps[index]
        changed: dict[Slot, Value] = {}
        for slot, value in context.items():
            before = self.values[old[slot]]
            if slot == footprint.takes or not is_same(value, before):
                changed[slot] = value
        appends: dict[Slot, Messages] = {}
        for slot, messages in context.sent.items():
            if slot in changed:
                changed[slot] = self.model.layout.slots[slot].append(changed[slot], messages)
            else:
                appends[slot] = messages
        looked_up = [
            (slot, self._append_node(slot, messages)) for slot, messages in appends.items()
        ]
        if step.cost is not None:
            if index not in self._cost_nodes:
                self._cost_nodes[index] = self.lookup.new_node()
            looked_up.append((step.cost[0], self._cost_nodes[index]))
        new_ids = {slot: self.intern(slot, value) for slot, value in changed.items()}
        changes, appended = self.change.extend([*new_ids.items()]), self.appended.extend(looked_up)
        delta = self._unchanged
        for slot, value_id in new_ids.items():
            old_id = self.tail[old[slot]] if slot == footprint.takes else old[slot]
            delta = tuple(map(xor, delta, map(xor, self.key[old_id], self.key[value_id])))
        self.delta.append(delta)
        taken = () if footprint.takes is None else (footprint.takes,)
        touched = {*taken, *new_ids, *(slot for slot, _ in looked_up)}
        checks = self.checks.trigger(touched, new_ids)
        self.constraints.add_reaction(touched, new_ids)
        return self.reactions.append(
            (-1 if footprint.takes is None else footprint.takes, *changes, *appended, *checks)
        )

    def initial_reaction(self) -> int:
        """Return the id of a dummy step effect that makes initial states check every invariant."""
        if self._initial_reaction is not None:
            return self._initial_reaction
        self.delta.append(self._unchanged)
        checks = self.checks.trigger_all()
        self.constraints.add_reaction((), ())
        self._initial_reaction = self.reactions.append((-1, 0, 0, 0, 0, *checks))
        return self._initial_reaction

    def _append_node(self, slot: Slot, messages: Messages) -> int:
        """Return the trie node that maps a channel's contents to those with `messages` appended."""
        node = self._append_nodes.get((slot, identity(messages)))
        if node is None:
            node = self._append_nodes[slot, identity(messages)] = self.lookup.new_node()
            self._appended_at[node] = (slot, messages)
        return node

    def _memoize_appends(self, row: Row, reaction: int, index: int) -> None:
        """Memoize the channels and the budget after the step effect `reaction` in state `row`."""
        taken, _, _, lo, hi = self.reactions.items[reaction][: APPENDS + 2]
        for slot, node in self.appended.items[lo:hi]:
            old_id = row[slot] if slot != taken else self.tail[row[slot]]
            if self.lookup.get(node, old_id) is None:
                self.lookup.put(node, old_id, self._append(node, old_id, index))

    def _append(self, node: int, value_id: int, index: int) -> int:
        """Apply the send or budget cost of trie `node` to a value; return the new id or FAILED."""
        value, cost = self.values[value_id], self.model.steps[index].cost
        try:
            if cost is not None and node == self._cost_nodes.get(index):
                return self.intern(self.slots[value_id], cost[1](value))
            slot, messages = self._appended_at[node]
            return self.intern(slot, self.model.layout.slots[slot].append(value, messages))
        except Exception as cause:
            return self._failed(index, cause)

    # ---- for the kernels -------------------------------------------------------------------------

    def arrays(self, view: int = 0) -> TableArrays:
        """Return the kernels' snapshot of the tables, valid until the next call for this view."""
        with self._lock:
            return self._arrays(self.lookup.views[view % len(self.lookup.views)])

    def _arrays(self, view: LookupView) -> TableArrays:
        """Return the tables as arrays, reusing the snapshot in `view` if nothing was added."""
        size = (
            self.entry_count,
            len(self.values),
            len(self.cases),
            len(self.reactions.items),
            len(self.checks.triggered.items),
        )
        if view.arrays is not None and view.size == size:
            return view.arrays
        self.lookup.sync(view)
        view.size, view.arrays = (
            size,
            TableArrays(
                self.key.array,
                self.busy.array,
                self.head.array,
                self.tail.array,
                self.pop_delta.array,
                self.checks.may_violate.array,
                self.checks.index_in_slot.array,
                self.disabled_steps.array,
                self.gate_slots.array[: len(self.gate_slots.items)],
                self.lookup.holds.array,
                view.table,
                view.shift,
                self.selector.array[: len(self.selector.items)],
                self.selector_node.array,
                self.guard.array,
                self.guard_node.array,
                self.input_channel.array,
                self.needs_quiescence.array,
                self.is_protocol.array,
                self.flags.array,
                self.takes.array,
                self.start.array,
                self.read_range.array,
                self.read_slots.array,
                self.reactions.array,
                self.delta.array,
                self.change.array,
                self.appended.array,
                self.checks.triggered.array,
                self.checks.table.array,
                self.checks.slots.array,
                self.checks.members.array,
            ),
        )
        return view.arrays

    @property
    def entry_count(self) -> int:
        """The number of entries in the lookup trie."""
        return len(self.lookup.entries)


def _disabled(outcome: Disabled) -> int:
    """Return the table code for a disabled step."""
    return PERMANENTLY_DISABLED if outcome.permanent else DISABLED
