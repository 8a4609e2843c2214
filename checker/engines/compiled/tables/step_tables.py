"""Cache what each step of a model does, so that the native search code need not call Python.

An action, such as a handler call, has one step for each possible outcome. Its footprint may vary
with the state.

Each case, a pair of outcome and footprint, has its own cache. That cache is a trie from the
received message and the values read to the step's patch. If a kernel finds an entry missing, Python
runs the action once and caches all its outcomes.

Cases do not refer to step indices, so they stay valid if the model is rebuilt with more steps per
action.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from math import ceil
from typing import NamedTuple

import numpy as np

from roamcheck.model.effects import AS_VALUES, StepGroup, step_groups
from roamcheck.model.interface import Disabled, Footprint, Model, Slot, StepKind, Value
from roamcheck.native.extension import (
    DISABLED,
    FAILED,
    IS_FAIR,
    IS_NODE_STEP,
    NEEDS_EFFECT,
    PERMANENTLY_DISABLED,
    QUIESCENCE,
    WHOLE_VALUE,
)
from roamcheck.nodes.values.identity import identity

from .column import Column
from .patch_table import InternedPatches
from .value_table import Memos, Row

# The outcomes of `Step.constraints`, as bit flags.
CONSTRAINT_PASSES, CONSTRAINT_PRUNES, CONSTRAINT_RAISES = 0, 1, 2


class CaseGroup(NamedTuple):
    """The cases of one action and footprint."""

    footprint: Footprint
    reads: list[tuple[Slot, int]]  # its rows of `TableArrays.read_slots`
    ids: list[int]  # by outcome


class StepTables(InternedPatches):
    """The memoized steps of one model.

    Each case has a trie, which maps the ids of its inputs to the id of a patch. A negative code
    in place of that id means that the step is disabled or raises.
    """

    def __init__(self, model: Model, memos: Memos, wide: bool, copies: int) -> None:
        """Create the tables, which fill up as the kernels report missing entries.

        `wide` selects 128-bit fingerprints instead of 64-bit ones. `copies` is the number of array
        copies of the trie: one for each thread that may update its copy while kernels read another.
        """
        super().__init__(model, memos, wide, copies)
        # By patch: the index of the first step that had it, the id of the received message or
        # -1, and the value id in each slot that it read.
        self.operands: dict[int, tuple[int, int, dict[Slot, int]]] = {}
        # Columns for the kernels, by case:
        self.takes = Column(np.int32)  # the channel that it receives from, or -1
        self.start = Column(np.int32)  # the root of its trie, or its result if it has no input
        self.read_range = Column(np.int32, 2)  # the start and end of its rows in `read_slots`
        # A row is (slot, WHOLE_VALUE). If the case only tests whether the slot is empty, the row is
        # (slot, id of the empty value).
        self.read_slots = Column(np.uint32, 2)
        self.cases: list[CaseGroup] = []  # by case
        # The cases, keyed by action, footprint and the identity of the footprint's message.
        self._case_groups: dict[tuple[Hashable, Footprint, str], CaseGroup] = {}
        self.evaluated = [0] * len(model.steps)  # by step: the number of evaluations
        self.has_failed_outcome = False  # one outcome of an action failed, and not all of them
        self._index_steps()

    # ---- the columns by step ---------------------------------------------------------------------

    def _index_steps(self) -> None:
        """Build everything that depends on the indices of the model's steps."""
        steps = self.model.steps
        groups = step_groups(self.model)
        self._step_groups = [group for group in groups for _ in range(group.size)]  # by step
        self.selector = Column(np.int32)  # the slot whose value selects the footprint, or -1
        self.selector_node = Column(np.int32)  # the trie that selects the case, or the only case
        self.guard = Column(np.int32)  # the column of a state to test first (the budget), or -1
        self.guard_node = Column(np.int32)  # the trie node with the results of that test
        self.input_channel = Column(np.int32)  # the channel that it receives from, or -1
        self.needs_quiescence = Column(np.uint16)  # which slots must be idle; 0 for none
        self.is_protocol = Column(np.uint8)
        self.flags = Column(np.uint8)
        self._receivers: dict[Slot, list[int]] = {}  # by slot: the steps that receive from it
        self._guarded: dict[Slot, list[int]] = {}  # by slot: the steps whose guards read it
        # By value: the steps that are disabled in every state that contains it.
        self.disabled_steps = Column(np.uint64, max(1, ceil(len(steps) / 64)))  # a bit per step
        self.disabled_steps.extend([(0,) * self.disabled_steps.width] * len(self.values))
        for index in range(len(steps)):
            self._add_step(index)
        # Values that are already interned may disable steps too.
        for value_id, slot in enumerate(self.slots):
            self._mark_blocked(slot, value_id)
        for group in groups:
            self._add_selector(group)
        # For each word of `disabled_steps`: the slots whose values may disable one of its steps.
        columns = self.input_channel.items, self.guard.items, self.selector.items
        gates = {(i >> 6, slot) for slots in columns for i, slot in enumerate(slots) if slot >= 0}
        self.gate_slots = Column(np.uint32, 2)
        self.gate_slots.extend(sorted(gates))
        # The outcome of a step's constraints is passed in an extra column, after the state's slots.
        self.constrained_steps = [index for index, step in enumerate(steps) if step.constraints]
        for column, index in enumerate(self.constrained_steps, start=len(self.model.layout.slots)):
            self._add_constraint_column(index, column)

    def widen(self, model: Model) -> None:
        """Switch to a model that differs only in having more steps per action.

        Memoized results are kept, except failures: an action may have failed only because it had
        more outcomes than steps.
        """
        assert not self.has_failed_outcome, "once discarded, it would look like a disabled outcome"
        indices = {(step.action, step.arguments): i for i, step in enumerate(model.steps)}
        # By old step index: the new one.
        moved = [indices[step.action, step.arguments] for step in self.model.steps]
        evaluated = dict(zip(moved, self.evaluated, strict=True))
        self.evaluated = [evaluated.get(index, 0) for index in range(len(model.steps))]
        self.operands = {
            patch: (moved[index], message, old)
            for patch, (index, message, old) in self.operands.items()
        }
        self.model = model
        self.lookup.discard(FAILED)
        self.causes.clear()
        self._index_steps()

    def _add_step(self, index: int) -> None:
        """Append a step's budget slot, input channel, quiescence condition and flags."""
        step = self.model.steps[index]
        self.guard.append(-1 if step.cost is None else step.cost[0])
        self.guard_node.append(self.lookup.new_node())
        if step.cost is not None:
            self._guarded.setdefault(step.cost[0], []).append(index)
        takes = step.footprint.takes
        # Make the tables record the first message and the rest of each value of this channel.
        self._register_input(takes)
        self.input_channel.append(-1 if takes is None else takes)
        if takes is not None:
            self._receivers.setdefault(takes, []).append(index)
        # Encode which slots must have no pending work: 1 for all, n + 2 for all but slot n.
        condition = 1 if step.serves is None else step.serves + 2
        self.needs_quiescence.append(condition if step.only_when_quiescent else 0)
        self.is_protocol.append(step.kind is StepKind.PROTOCOL)
        self.flags.append(
            IS_NODE_STEP * step.kind.is_node_step
            | IS_FAIR * step.kind.is_fair
            | NEEDS_EFFECT * step.needs_effect
        )

    def _add_selector(self, group: StepGroup) -> None:
        """Record how the kernels find the case of each step of `group`.

        If a slot's value decides the footprint, each step gets a trie from that value to its case.
        Otherwise each step has one fixed case.
        """
        # This hint names a slot whose value decides which slots the action accesses.
        dynamic = self.model.hints.dynamic_footprints.get((group.step.action, group.step.arguments))
        if dynamic is None:
            self.selector.extend([-1] * group.size)
            self.selector_node.extend(self._intern_cases(group, group.step.footprint))
        else:
            slot, _ = dynamic
            self.selector.extend([slot] * group.size)
            self.selector_node.extend([self.lookup.new_node() for _ in range(group.size)])

    # ---- guards ----------------------------------------------------------------------------------

    def _add_value(self, slot: Slot, value: Value) -> int:
        value_id = super()._add_value(slot, value)
        self.disabled_steps.append((0,) * self.disabled_steps.width)
        self._mark_blocked(slot, value_id)
        return value_id

    def _mark_blocked(self, slot: Slot, value_id: int) -> None:
        """Mark the steps that a value disables by being an empty channel or too small a budget."""
        if slot in self._receivers and self.head[value_id] < 0:
            self._mark_disabled(value_id, self._receivers[slot])
        if steps := self._guarded.get(slot):
            codes = {step: self._evaluate_cost(step, value_id) for step in steps}
            # Code 0 means that the budget suffices. A FAILED step stays enabled, so that the kernel
            # reports its error.
            self._mark_disabled(value_id, [s for s in steps if codes[s] not in (0, FAILED)])

    def _mark_disabled(self, value_id: int, steps: Iterable[int]) -> None:
        """Make the kernels skip `steps` in every state that contains this value."""
        words = list(self.disabled_steps.items[value_id])
        for step in steps:
            words[step >> 6] |= 1 << (step & 63)
        self.disabled_steps[value_id] = tuple(words)

    def _evaluate_cost(self, index: int, budget: int) -> int:
        """Memoize and return 0 if the budget with this id allows the step, else a negative code."""
        cost = self.model.steps[index].cost
        assert cost is not None
        _, spend = cost
        try:
            remaining = spend(self.values[budget])
            code = disabled_code(remaining) if isinstance(remaining, Disabled) else 0
        except Exception as cause:
            code = self._failed(index, cause)
        return self.lookup.put(self.guard_node.items[index], budget, code)

    def _add_constraint_column(self, index: int, column: int) -> None:
        """Make the kernel test the CONSTRAINT_* code in `column` before it fires step `index`.

        `column` is an extra column after a state's slots. It takes the place of the budget test.
        """
        step = self.model.steps[index]
        assert step.cost is None, "a step with constraints cannot have a cost"
        assert not step.only_when_quiescent, "a constrained step cannot wait for quiescence"
        self.guard[index] = column
        for outcome, result in (
            (CONSTRAINT_PASSES, 0),
            (CONSTRAINT_PRUNES, DISABLED),
            (CONSTRAINT_RAISES, FAILED),
        ):
            self.lookup.put(self.guard_node[index], outcome, result)

    def run_constraint(
        self, index: int, prunes: Callable[[tuple[Value, ...]], bool], values: tuple[Value, ...]
    ) -> int:
        """Test a constraint of step `index` by `prunes(values)`; return a CONSTRAINT_* code."""
        with self.lock:  # a constraint may run a handler
            try:
                return CONSTRAINT_PRUNES if prunes(values) else CONSTRAINT_PASSES
            except Exception as cause:
                self._failed(index, cause)
                return CONSTRAINT_RAISES

    # ---- cases -----------------------------------------------------------------------------------

    def _intern_cases(self, group: StepGroup, footprint: Footprint) -> list[int]:
        """Return the case id of each step of an action for a footprint, adding missing cases."""
        key = group.key, footprint, identity(footprint.message)
        cases = self._case_groups.get(key)
        if cases is None:
            self._register_input(footprint.takes)
            # Pair each slot with the id of its empty value, if only its emptiness matters.
            reads = [
                (slot, self.intern(slot, ()) if slot in footprint.emptiness_only else WHOLE_VALUE)
                for slot in footprint.reads
                if slot not in footprint.quiescence_only
            ]
            if footprint.quiescence_only:
                reads.append((0, QUIESCENCE))
            cases = self._case_groups[key] = CaseGroup(footprint, reads, [])
        # Cases are missing at first, and after `widen` has given the action more steps.
        is_new = len(cases.ids) < group.size
        while len(cases.ids) < group.size:
            cases.ids.append(self.start.append(self.lookup.new_node()))
            self.cases.append(cases)
            self.takes.append(-1 if footprint.takes is None else footprint.takes)
            self.read_range.append(self.read_slots.extend(cases.reads))
        # A case without input has a single result. Evaluate it now if it is new or has failed.
        has_input = footprint.takes is not None or footprint.reads
        if not has_input and (is_new or self.start[cases.ids[0]] == FAILED):
            codes = self._evaluate(group, footprint, message=-1, row=())
            for case_id, code in zip(cases.ids, codes, strict=True):
                self.start[case_id] = code  # in place of a trie
        return cases.ids

    def _select_cases(self, group: StepGroup, value_id: int) -> list[int]:
        """Memoize and return each step's case, given that the selector slot holds `value_id`.

        The selector slot's value decides the action's footprint. A step that is disabled or raises
        gets a negative code instead.
        """
        _, select = self.model.hints.dynamic_footprints[group.step.action, group.step.arguments]
        steps = range(group.first, group.first + group.size)
        try:
            footprint = select(self.values[value_id])
        except Exception as cause:
            codes = [self._failed(index, cause) for index in steps]
        else:
            if isinstance(footprint, Disabled):
                codes = [disabled_code(footprint)] * group.size
                self._mark_disabled(value_id, steps)
            else:
                codes = self._intern_cases(group, footprint)
        for index in steps:
            self.lookup.put(self.selector_node.items[index], value_id, codes[index - group.first])
        return codes

    def writes(self, patch: int) -> Iterator[tuple[Slot, Value, Value]]:
        """Yield each slot that a patch overwrites, with its old and its new value."""
        _, lo, hi, *_ = self.patches[patch]
        for slot, new in self.change.items[lo:hi]:
            _, _, old = self.operands[patch]
            yield slot, self.values[old[slot]], self.values[new]

    # ---- misses ----------------------------------------------------------------------------------

    def memoize_step(self, row: Row, index: int) -> None:
        """Memoize the effect of step `index` in the state `row`.

        The step must already have passed its guard: the test of its budget or constraints.
        """
        with self.lock:
            group = self._step_groups[index]
            case_id = self.selector_node.items[index]  # with a selector, the trie of the cases
            if (selector := self.selector.items[index]) >= 0:
                case_id = self.lookup.get(case_id, row[selector])
                if case_id is None:
                    case_id = self._select_cases(group, row[selector])[index - group.first]
                # The selector's value disables the step or makes it raise, so nothing more is read.
                if case_id < 0:
                    return
            # An enabled step also needs the new values of its output channels and its budget.
            if (patch := self._patch(group, case_id, row)) >= 0:
                self._memoize_appends(row, patch, index)

    def _patch(self, group: StepGroup, case_id: int, row: Row) -> int:
        """Return a case's patch in a state, or a negative code.

        `row` holds the state's value ids. The action is evaluated unless the result is memoized.
        """
        footprint, reads, case_ids = self.cases[case_id]
        lookup = self.lookup
        roots = self.start.items
        message = -1
        # The trie's keys are the message and then the values read. If only a slot's emptiness
        # matters, its key is a boolean.
        path = [row[slot] if empty == WHOLE_VALUE else row[slot] != empty for slot, empty in reads]
        if footprint.quiescence_only:  # the last key is whether any slot is busy
            path[-1] = any(self.busy.items[value] for value in row[: len(self.model.layout.slots)])
        if footprint.takes is not None:
            # A negative head means that the input channel is empty.
            if (message := self.head.items[row[footprint.takes]]) < 0:
                return DISABLED
            path.insert(0, message)
        # A case without input has its result in place of a trie root.
        if not path:
            return int(roots[case_id])
        last = path.pop()
        node = lookup.walk(roots[case_id], path)
        if (known := lookup.get(node, last)) is not None:
            return known
        if group.size == 1:
            return lookup.put(node, last, self._evaluate(group, footprint, message, row)[0])
        # One evaluation yields all outcomes of the action. Store each in the trie of its case.
        nodes = [lookup.walk(roots[each], path) for each in case_ids]
        if (first := lookup.get(nodes[0], last)) is not None:  # `widen` added this step as a spare
            return lookup.put(node, last, surplus_code(first))
        codes = self._evaluate(group, footprint, message, row)
        for leaf, code in zip(nodes, codes, strict=True):
            lookup.put(leaf, last, code)
        return codes[nodes.index(node)]

    def _evaluate(
        self, group: StepGroup, footprint: Footprint, message: int, row: Row
    ) -> list[int]:
        """Return the patch id or negative code of each step of an action in the state `row`.

        The action is run, unless the Python engine has already cached its effects. `message` is the
        id of the received message, or -1.
        """
        self.evaluated[group.first] += 1
        old = {slot: row[slot] for slot in footprint.reads}
        head = None if message < 0 else self.messages[message]
        adopted = self.memos.steps
        try:
            effects = None
            if adopted.patches:
                effects = adopted.known_effects(group, footprint, head, tuple(row))
            if effects is None:
                values = [self.values[row[slot]] for slot in footprint.reads]
                effects = group.evaluate(footprint, head, values, AS_VALUES)
            # This raises if the action has more outcomes than steps.
            group.require_steps(len(effects))
        except Exception as cause:
            return [self._fail_outcome(group, choice, cause) for choice in range(group.size)]
        codes = []
        for choice, effect in enumerate(effects):
            if isinstance(effect, Disabled):
                codes.append(disabled_code(effect))
                continue
            try:
                # An outcome that failed is given as its exception.
                if isinstance(effect, Exception):
                    raise effect.with_traceback(None)
                codes.append(self._add_patch(group, footprint.takes, old, effect))
                self.operands[codes[-1]] = group.first + choice, message, old
            except Exception as cause:
                self.has_failed_outcome = True
                codes.append(self._fail_outcome(group, choice, cause))
        # The action may have fewer outcomes here than it has steps. The rest are disabled.
        return codes + [surplus_code(codes[0])] * (group.size - len(codes))

    def _fail_outcome(self, group: StepGroup, choice: int, cause: Exception) -> int:
        """Record that outcome number `choice` of an action raised `cause`, and return FAILED.

        It is recorded for all groups with the same key as `group`, since they share their cases.
        """
        for other in self._step_groups:
            if other.key == group.key:
                self._failed(other.first + choice, cause)
        return FAILED


def disabled_code(outcome: Disabled) -> int:
    return PERMANENTLY_DISABLED if outcome.permanent else DISABLED


def surplus_code(first: int) -> int:
    """Return the "disabled" code for a step that is left over when an action has few outcomes.

    `first` is the code of the action's first step. If that step is permanently disabled, so is the
    leftover step.
    """
    return first if first == PERMANENTLY_DISABLED else DISABLED
