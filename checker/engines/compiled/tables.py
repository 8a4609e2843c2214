"""The tables: every value, reaction, append and answer of a check that has been met, as arrays for
the kernels.

They grow on demand.  A kernel that misses an answer says in which row and for which step or
check, and the pure function is run here once. Nothing is decided here: what is stored is what
`roamcheck.model.interface.fire` would do.

One file, since the columns refer to each other by number.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from operator import xor
from threading import Lock
from typing import Any, NamedTuple

import numpy as np

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Model,
    Predicate,
    PropertyKind,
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

from .column import Column
from .content_keys import Fingerprints
from .kernels.expand import (
    APPENDS,
    DISABLED,
    FAILED,
    HOLDS_BITS,
    IS_FAIR,
    IS_NODE_STEP,
    NEEDS_EFFECT,
    PERMANENTLY_DISABLED,
    TableArrays,
)
from .lookup import LookUp, View

Numbers = Sequence[int]  # a row: the number of each slot's value
Touched = frozenset[Slot]
Words = tuple[SlotItem, ...]  # that are appended
# a property, a function, the slots of its arguments
Question = tuple[int, Callable[[tuple[Value, ...]], Any], tuple[Slot, ...]]
SETTLING = 1  # the view of a thread that settles batches while another one expands the next


class Asked(NamedTuple):
    """A check, or all checks of some slots, as one look-up."""

    slots: tuple[Slot, ...]
    # with the numbers of the checks
    functions: list[tuple[int, Callable[[tuple[Value, ...]], Any]]]
    node: int
    # where there are two slots: the node at which the second one is looked up first; -1 where there
    # are not
    turned: int


class Tables:
    """Grows as the search goes on.

    Values are numbered over all slots together, so that a number tells the slot too.
    """

    def __init__(self, model: Model, wide: bool = False, views: int = 1) -> None:
        slots = range(len(model.layout.slots))
        self.model, self.width = model, 2 if wide else 1
        self._unchanged = (0,) * self.width
        self._origin: int | None = None
        self.values: list[Value] = []
        self.slots: list[Slot] = []  # by value
        self.numbers: list[dict[str, int]] = [{} for _ in slots]  # by identity
        self._fingerprints = Fingerprints()
        self.words: list[SlotItem] = []
        self._word_numbers: dict[tuple[Slot, str], int] = {}
        self.key, self.busy = Column(np.uint64, self.width), Column(np.uint8)
        self.head, self.rest = Column(np.int32), Column(np.int32)
        self.popped, self.suspect, self.local = (
            Column(np.uint64, self.width),
            Column(np.uint8),
            Column(np.int32),
        )
        self.blocks, self.gates = (
            Column(np.uint64, -(-len(model.steps) // 64) or 1),
            Column(np.uint32),
        )
        self.lookup = LookUp(views)
        self._lock = Lock()  # two threads may learn, each for a view of its own
        self.causes: dict[int, Exception] = {}  # by step: why it failed first
        self.evaluated = [0] * len(model.steps)  # by step: how often it reacted
        # by reaction: the step, its word or -1, and what it read
        self.operands: dict[int, tuple[int, int, dict[Slot, int]]] = {}
        self.selector, self.chosen = Column(np.int32), Column(np.int32)
        # by step: what selects its footprint, if anything does
        self.narrower: list[tuple[Slot, Callable[[Value], Footprint | Disabled]] | None] = []
        self.guard, self.barred = Column(np.int32), Column(np.int32)
        self.mouth, self.silent, self.owed = Column(np.int32), Column(np.uint16), Column(np.uint8)
        self.kind = Column(np.uint8)
        self.takes, self.start, self.reads, self.read = (
            Column(np.int32),
            Column(np.int32),
            Column(np.int32, 2),
            Column(np.uint32),
        )
        self.moves: list[tuple[Step, Footprint]] = []
        self._move_numbers: dict[tuple[int, Footprint, str], int] = {}
        self.reactions, self.change = Column(np.int32, 8), Column(np.uint32, 2)
        self.delta = Column(np.uint64, self.width)
        self.nears = Column(np.uint8)  # by reaction: it changes what a bound looks at
        self.appended, self.check = Column(np.uint32, 2), Column(np.int32, 5)
        self._append_nodes: dict[tuple[Slot, str], int] = {}
        self._appended_at: dict[int, tuple[Slot, Words]] = {}  # by node
        # by step: the node at which what it claims is looked up, as what is appended is
        self._claim_nodes: dict[int, int] = {}
        self.checks, self.looks, self.members = (
            Column(np.int32, 6),
            Column(np.uint32),
            Column(np.int32),
        )
        self.questions: list[Question] = []  # by check
        # by check; behind them bundles of those that have the same slots
        self._asked: list[Asked] = []
        self.taken_from: set[Slot] = set()
        # By set of slots, what to ask when they have new values: the slots with which look-ups may
        # begin, checks of several slots, and checks of one.
        self._touching: dict[
            Touched,
            tuple[
                list[Slot],
                list[tuple[int, tuple[Slot, ...]]],
                list[tuple[int, ...]],
            ],
        ] = {}
        self._touched: dict[tuple[Touched, tuple[int | None, ...]], tuple[int, int, int]] = {}
        # the checks of the properties with this scope, in order
        self.asked_of: dict[PropertyKind, list[int]] = {scope: [] for scope in PropertyKind}
        # what is not looked up, since it may look at everything: the check, the property
        self.by_place: list[tuple[int, int, Predicate]] = []
        for i, of in enumerate(model.properties):
            for predicate in of.predicates:
                check = self._add_check(i, predicate.reads, predicate.check)
                if predicate.reads_lazily:
                    self.by_place.append((check, i, predicate))
                else:
                    self.asked_of[of.kind].append(check)
        # by slot: the checks of every state that look at it
        self._asked_at: dict[Slot, list[int]] = {}
        self._single: list[list[int]] = [[] for _ in slots]  # those that look at it alone
        self._constant: list[int] = []  # those that look at none
        self.spent = self._add_check(-1, model.budget, lambda values: model.spent(values) or None)
        self._bounded = {slot for bound in model.constraints for slot in bound.reads}
        alike: dict[tuple[Slot, ...], list[int]] = {}
        for check in self.asked_of[PropertyKind.EVERY_STATE]:
            slots_of = self.questions[check][2]
            if not slots_of:
                self._constant.append(check)
            elif len(slots_of) == 1:
                self._single[slots_of[0]].append(check)
                self._asked_at.setdefault(slots_of[0], []).append(check)
            else:
                alike.setdefault(slots_of, []).append(check)
        for slots_of, checks in alike.items():
            check = checks[0] if len(checks) == 1 else self._add_bundle(checks, slots_of)
            for slot in slots_of:
                self._asked_at.setdefault(slot, []).append(check)
        self._fed: dict[Slot, list[int]] = {}  # by slot: the steps that always take from it
        self._guarded: dict[Slot, list[int]] = {}  # by slot: the steps whose guards look at it
        for index, step in enumerate(model.steps):
            self._add_step(index, step)
        self.gates.extend(
            sorted(
                {
                    slot
                    for of in (self.mouth, self.guard, self.selector)
                    for slot in of.items
                    if slot >= 0
                }
            )
        )

    # ---- values ----------------------------------------------------------------------------------

    def number(self, slot: Slot, value: Value) -> int:
        """The number of a value of a slot."""
        found = self.numbers[slot].get(identity(value))
        if found is None:
            found = self._add_value(slot, value)
        return found

    def row(self, state: State) -> list[int]:
        """The numbers of a state's values."""
        return [self.number(slot, value) for slot, value in enumerate(state)]

    def state(self, row: Numbers) -> State:
        """The values of a row's numbers."""
        return ExactTuple(self.values[number] for number in row)

    def _add_value(self, slot: Slot, value: Value) -> int:
        key = self._fingerprints.assign(self.model.layout.slots[slot].name, value)[: self.width]
        head = rest = -1
        if isinstance(value, tuple) and value and slot in self.taken_from:
            rest = self.number(slot, value[1:])
            head = self._word(slot, value[0])
        self.local.append(len(self.numbers[slot]))
        number = self.numbers[slot][identity(value)] = len(self.values)
        self.values.append(value)
        self.slots.append(slot)
        self.key.append(key)
        self.busy.append(not self.model.idle(slot, value))
        self.head.append(head)
        self.rest.append(rest)
        self.blocks.append((0,) * self.blocks.width)
        self.popped.append(key if rest < 0 else tuple(map(xor, key, self.key[rest])))
        self.suspect.append(any(self._may_breach(check, value) for check in self._single[slot]))
        blocked = self._fed.get(slot, []) if head < 0 else []
        # Of the steps whose guards look at it, all will ask.
        self._block(
            number,
            [
                *blocked,
                *(
                    step
                    for step in self._guarded.get(slot, ())
                    if self._refuse(step, number) in (DISABLED, PERMANENTLY_DISABLED)
                ),
            ],
        )
        return number

    def _block(self, number: int, steps: Iterable[int]) -> None:
        """Have the kernels pass over the steps wherever their slot has this value."""
        words = list(self.blocks.items[number])
        for step in steps:
            words[step >> 6] |= 1 << (step & 63)
        self.blocks[number] = tuple(words)

    def _may_breach(self, check: int, value: Value) -> bool:
        try:
            return self.questions[check][1]((value,)) is not None
        # the value may never be met in a state; where it is, the check is asked again
        except Exception:
            return True

    def _word(self, slot: Slot, word: SlotItem) -> int:
        number = self._word_numbers.get((slot, identity(word)))
        if number is None:
            number = self._word_numbers[slot, identity(word)] = len(self.words)
            self.words.append(word)
        return number

    # ---- steps -----------------------------------------------------------------------------------

    def _add_step(self, index: int, step: Step) -> None:
        narrower = self.model.hints.dynamic_footprints.get((step.action, step.arguments))
        self.narrower.append(narrower)
        self.selector.append(-1 if narrower is None else narrower[0])
        self.chosen.append(
            self._move(index, step.footprint) if narrower is None else self.lookup.node()
        )
        self.guard.append(-1 if step.cost is None else step.cost[0])
        self.barred.append(self.lookup.node())
        if step.cost is not None:
            self._guarded.setdefault(step.cost[0], []).append(index)
        self._take_from(step.footprint.takes)
        self.mouth.append(-1 if step.footprint.takes is None else step.footprint.takes)
        if self.mouth[index] >= 0:
            self._fed.setdefault(self.mouth[index], []).append(index)
        but = 1 if step.serves is None else step.serves + 2
        self.silent.append(but if step.only_when_quiescent else 0)
        self.owed.append(step.kind is StepKind.PROTOCOL)
        self.kind.append(
            IS_NODE_STEP * step.kind.is_node_step
            | IS_FAIR * step.kind.is_fair
            | NEEDS_EFFECT * step.needs_effect
        )

    def _move(self, index: int, footprint: Footprint) -> int:
        """The number of a step with one of its footprints."""
        key = index, footprint, identity(footprint.message)
        number = self._move_numbers.get(key)
        if number is None:
            number = self._move_numbers[key] = len(self.moves)
            seen = footprint.reads
            self.moves.append((self.model.steps[index], footprint))
            self._take_from(footprint.takes)
            self.takes.append(-1 if footprint.takes is None else footprint.takes)
            self.reads.append(self.read.extend(seen))
            self.start.append(0)
            self.start[number] = (
                self.lookup.node()
                if footprint.takes is not None or seen
                else self.evaluate(number, None, [], index)
            )
        return number

    def _take_from(self, slot: Slot | None) -> None:
        """Tell first word and rest of the slot's values, from now on
        and of those that are there.
        """
        if slot is None or slot in self.taken_from:
            return
        self.taken_from.add(slot)
        for number in list(self.numbers[slot].values()):
            value = self.values[number]
            assert isinstance(value, tuple)
            if value:
                rest = self.rest[number] = self.number(slot, value[1:])
                self.head[number] = self._word(slot, value[0])
                self.popped[number] = tuple(map(xor, self.key[number], self.key[rest]))

    def learn_step(self, row: Numbers, index: int) -> None:
        """Store all that is needed to fire a step in a row."""
        with self._lock:
            step, move = self.model.steps[index], self.chosen.items[index]
            if step.cost is not None and self._refused(index, row[step.cost[0]]) < 0:
                return
            if self.narrower[index] is not None:
                value, node = row[self.selector.items[index]], move
                known = self.lookup.known(node, value)
                move = (
                    self.lookup.put(node, value, self._select(index, self.values[value]))
                    if known is None
                    else known
                )
                if move in (DISABLED, PERMANENTLY_DISABLED):
                    self._block(value, (index,))
                if move < 0:
                    return
            (_, footprint), reaction = self.moves[move], self.start.items[move]
            path = [row[slot] for slot in footprint.reads]
            word: SlotItem | None = None
            if footprint.takes is not None:
                head = self.head[row[footprint.takes]]
                if head < 0:
                    return
                path, word = [head, *path], self.words[head]
            if path:
                node = self.lookup.walk(reaction, path[:-1])
                known = self.lookup.known(node, path[-1])
                read = [row[slot] for slot in footprint.reads]
                reaction = (
                    self.lookup.put(node, path[-1], self.evaluate(move, word, read, index))
                    if known is None
                    else known
                )
            if reaction >= 0:
                self._learn_appends(row, reaction, index)

    def _refused(self, index: int, value: int) -> int:
        """DISABLED or GONE where the step's guard refuses this value of its slot."""
        known = self.lookup.known(self.barred.items[index], value)
        if known is not None:
            return known
        if (refused := self._refuse(index, value)) in (DISABLED, PERMANENTLY_DISABLED):
            self._block(value, (index,))
        return refused

    def _refuse(self, index: int, value: int) -> int:
        """As `_refused`, for a value that was not asked of yet; what it blocks is to be said."""
        claims = self.model.steps[index].cost
        assert claims is not None, "it is asked of those that claim something"
        try:
            left = claims[1](self.values[value])
            refused = _disabled(left) if isinstance(left, Disabled) else 0
        except Exception as cause:
            refused = self._failed(index, cause)
        return self.lookup.put(self.barred.items[index], value, refused)

    def _select(self, index: int, value: Value) -> int:
        narrower = self.narrower[index]
        assert narrower is not None
        try:
            footprint = narrower[1](value)
        except Exception as cause:
            return self._failed(index, cause)
        return (
            _disabled(footprint)
            if isinstance(footprint, Disabled)
            else self._move(index, footprint)
        )

    def evaluate(self, move: int, word: SlotItem | None, read: Numbers, index: int) -> int:
        """React, by the pure function; a reaction that raises is stored as such, and
        tells what it raises when it is fired by definition.
        """
        step, footprint = self.moves[move]
        old = dict(zip(footprint.reads, read, strict=True))
        self.evaluated[index] += 1
        try:
            at = evaluate_step(step, footprint, word, (self.values[number] for number in read))
            if not isinstance(at, Disabled):
                reaction = self._add_reaction(index, footprint, old, at)
                self.operands[reaction] = (
                    index,
                    -1
                    if word is None or footprint.takes is None
                    else self._word(footprint.takes, word),
                    old,
                )
                return reaction
        except Exception as cause:
            return self._failed(index, cause)
        return _disabled(at)

    def _failed(self, index: int, cause: Exception) -> int:
        if isinstance(cause, MemoryError):  # nobody's input is to blame
            raise cause
        self.causes.setdefault(index, cause)
        return FAILED

    def _add_reaction(
        self,
        index: int,
        footprint: Footprint,
        old: dict[Slot, int],
        at: StepContext,
    ) -> int:
        """Values that stay are left out, except where the slot is also taken from: there they undo
        the taking.

        An append to a slot that has a new value is worked out here; one to any other slot is
        looked up by what the slot holds, and so is a claim.
        """
        step = self.model.steps[index]
        changed: dict[Slot, Value] = {}
        for slot, value in at.items():
            before = self.values[old[slot]]
            if slot == footprint.takes or not is_same(value, before):
                changed[slot] = value
        appends: dict[Slot, Words] = {}
        for slot, words in at.sent.items():
            if slot in changed:
                changed[slot] = self.model.layout.slots[slot].append(changed[slot], words)
            else:
                appends[slot] = words
        looked_up = [(slot, self._append_node(slot, words)) for slot, words in appends.items()]
        if step.cost is not None:
            if index not in self._claim_nodes:
                self._claim_nodes[index] = self.lookup.node()
            looked_up.append((step.cost[0], self._claim_nodes[index]))
        now = {slot: self.number(slot, value) for slot, value in changed.items()}
        changes, appended = self.change.extend([*now.items()]), self.appended.extend(looked_up)
        delta = self._unchanged
        for slot, number in now.items():
            was = self.rest[old[slot]] if slot == footprint.takes else old[slot]
            delta = tuple(map(xor, delta, map(xor, self.key[was], self.key[number])))
        self.delta.append(delta)
        taken = () if footprint.takes is None else (footprint.takes,)
        touched = {*taken, *now, *(slot for slot, _ in looked_up)}
        checks = self._add_touched(touched, now)
        self.nears.append(not self._bounded.isdisjoint(touched))
        return self.reactions.append(
            (-1 if footprint.takes is None else footprint.takes, *changes, *appended, *checks)
        )

    def _add_touched(self, touched: set[Slot], now: dict[Slot, int]) -> tuple[int, int, int]:
        """What to ask in every state that has new values in these slots: checks of several slots,
        then those of single ones.

        Where the first slot that a check looks at has a value that is known here, `now`, its
        look-up starts behind it.
        """
        slots = frozenset(touched)
        if slots not in self._touching:
            asked = sorted(set().union(*(self._asked_at.get(slot, ()) for slot in slots)))
            several = [
                (check, self._asked[check].slots)
                for check in asked
                if len(self._asked[check].slots) != 1
            ]
            begin = sorted({slot for _, at in several for slot in at[: 2 if len(at) == 2 else 1]})
            single = [
                (check, *self.checks[check][:3], self._asked[check].slots[0])
                for check in asked
                if len(self._asked[check].slots) == 1
            ]
            self._touching[slots] = begin, several, single
        begin, several, single = self._touching[slots]
        key = slots, tuple([now.get(slot) for slot in begin])
        if key not in self._touched:
            first, middle = self.check.extend(
                [self._begun(check, at, slots, now) for check, at in several]
            )
            self._touched[key] = first, middle, self.check.extend(single)[1]
        return self._touched[key]

    def _begun(
        self, check: int, at: tuple[Slot, ...], touched: Touched, now: dict[Slot, int]
    ) -> tuple[int, int, int, int, int]:
        """A check of several slots, from behind the value in `now` that its look-up can start with.

        If there is none, and one of two slots is touched, the other one is first: there,
        neighbours often have the same.
        """
        node, lo, hi, *_ = self.checks[check]
        if at[0] in now:
            return (
                check,
                self.lookup.walk(node, [now[at[0]]]),
                lo + 1,
                hi,
                at[1] if len(at) == 2 else -1,
            )
        if len(at) == 2 and at[1] in now:
            return (
                check,
                self.lookup.walk(self._asked[check].turned, [now[at[1]]]),
                hi,
                hi + 1,
                at[0],
            )
        if len(at) == 2 and at[1] not in touched:
            return check, self._asked[check].turned, lo + 1, hi + 1, -1
        return check, node, lo, hi, -1

    def origin(self) -> int:
        """The reaction of which initial states come: it changes
        nothing, and everything is asked.
        """
        if self._origin is not None:
            return self._origin
        self.delta.append(self._unchanged)
        constant, _ = self.check.extend(
            [(check, *self.checks[check][:3], -1) for check in self._constant]
        )
        first, middle, last = self._add_touched(set(range(len(self.numbers))), {})
        assert constant + len(self._constant) == first, "these are asked too"
        self.nears.append(0)
        self._origin = self.reactions.append((-1, 0, 0, 0, 0, constant, middle, last))
        return self._origin

    def _append_node(self, slot: Slot, words: Words) -> int:
        node = self._append_nodes.get((slot, identity(words)))
        if node is None:
            node = self._append_nodes[slot, identity(words)] = self.lookup.node()
            self._appended_at[node] = (slot, words)
        return node

    def _learn_appends(self, row: Numbers, reaction: int, index: int) -> None:
        taken, _, _, lo, hi = self.reactions.items[reaction][: APPENDS + 2]
        for slot, node in self.appended.items[lo:hi]:
            was = row[slot] if slot != taken else self.rest[row[slot]]
            if self.lookup.known(node, was) is None:
                self.lookup.put(node, was, self._append(node, was, index))

    def _append(self, node: int, number: int, index: int) -> int:
        value, claims = self.values[number], self.model.steps[index].cost
        try:
            if claims is not None and node == self._claim_nodes.get(index):
                return self.number(self.slots[number], claims[1](value))
            slot, words = self._appended_at[node]
            return self.number(slot, self.model.layout.slots[slot].append(value, words))
        except Exception as cause:
            return self._failed(index, cause)

    # ---- checks ----------------------------------------------------------------------------------

    def _add_check(
        self, of: int, slots: tuple[Slot, ...], function: Callable[[tuple[Value, ...]], Any]
    ) -> int:
        """A function of some slots that answers None or something."""
        node = self.lookup.node() if slots else int(function(()) is not None)
        self.questions.append((of, function, slots))
        return self._add_asked(node, slots, of, [(len(self.questions) - 1, function)])

    def _add_bundle(self, checks: list[int], slots: tuple[Slot, ...]) -> int:
        """A check that says whether any of these, all of the same slots, answers something."""
        return self._add_asked(
            self.lookup.node(),
            slots,
            -1,
            [(check, self.questions[check][1]) for check in checks],
            self.members.extend(checks),
        )

    def _add_asked(
        self,
        node: int,
        slots: tuple[Slot, ...],
        of: int,
        functions: list[tuple[int, Callable[[tuple[Value, ...]], Any]]],
        members: tuple[int, int] = (0, 0),
    ) -> int:
        lo, hi = self.looks.extend(slots)
        if len(slots) == 2:
            self.looks.append(slots[0])  # behind the second one
        self._asked.append(
            Asked(slots, functions, node, self.lookup.node() if len(slots) == 2 else -1)
        )
        return self.checks.append((node, lo, hi, of, *members))

    def learn_check(self, row: Numbers, check: int) -> None:
        """Store a check's answer in a row, or a bundle's.  Raises what the check raises."""
        with self._lock:
            slots, functions, node, turned = self._asked[check]
            *path, last = [row[slot] for slot in slots]
            node = self.lookup.walk(node, path)
            if self.lookup.known(node, last) is not None:
                return
            values, breached = tuple([self.values[row[slot]] for slot in slots]), False
            for _, function in functions:
                breached = breached or function(values) is not None
            self._answer(node, last, breached)
            if turned >= 0:
                self._answer(self.lookup.walk(turned, (last,)), path[0], breached)

    def _answer(self, node: int, value: int, breached: bool) -> None:
        self.lookup.put(node, value, int(breached))
        if not breached and (bit := self.local.items[value]) < HOLDS_BITS:
            self.lookup.holds[node] |= 1 << bit

    # ---- for the kernels -------------------------------------------------------------------------

    def arrays(self, view: int = 0) -> TableArrays:
        """The tables as they are now; valid until this is called again for the
        same view after something was learnt.
        """
        with self._lock:
            return self._arrays(self.lookup.views[view % len(self.lookup.views)])

    def _arrays(self, view: View) -> TableArrays:
        size = (
            self.answers,
            len(self.values),
            len(self.moves),
            len(self.reactions.items),
            len(self.check.items),
        )
        if view.arrays is not None and view.size == size:
            return view.arrays
        self.lookup.give(view)
        view.size, view.arrays = (
            size,
            TableArrays(
                self.key.array,
                self.busy.array,
                self.head.array,
                self.rest.array,
                self.popped.array,
                self.suspect.array,
                self.local.array,
                self.blocks.array,
                self.gates.array[: len(self.gates.items)],
                self.lookup.holds.array,
                view.asked,
                view.shift,
                self.selector.array[: len(self.selector.items)],
                self.chosen.array,
                self.guard.array,
                self.barred.array,
                self.mouth.array,
                self.silent.array,
                self.owed.array,
                self.kind.array,
                self.takes.array,
                self.start.array,
                self.reads.array,
                self.read.array,
                self.reactions.array,
                self.delta.array,
                self.change.array,
                self.appended.array,
                self.check.array,
                self.checks.array,
                self.looks.array,
                self.members.array,
            ),
        )
        return view.arrays

    @property
    def answers(self) -> int:
        """How many look-ups have an answer."""
        return len(self.lookup.answers)


def _disabled(refused: Disabled) -> int:
    return PERMANENTLY_DISABLED if refused.permanent else DISABLED
