"""Store the effects of steps as integer tables, which the native search code applies to states.

A step appends to a channel without reading it, so one patch must work for any contents of that
channel. It therefore refers to a node of the trie in `lookup.py`, which maps old contents to new
contents. Spending from a budget, such as the number of faults left, works in the same way.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from operator import xor
from threading import Lock

import numpy as np

from roamcheck.model.effects import Effect, StepGroup
from roamcheck.model.interface import Model, Slot, SlotItem, Value
from roamcheck.native.extension import APPENDS, FAILED
from roamcheck.nodes.values.identity import identity

from .check_tables import CheckTables
from .column import Column
from .constraint_table import ConstraintTable
from .lookup import LookupTrie
from .predicates import BatchPredicates
from .value_table import Memos, Row, ValueTable


class Causes(dict[int, Exception]):
    """Maps a step's index to the first exception that the step raised.

    A step may hit a failure that another step has cached, and so have no entry. Looking it up then
    gives the earliest exception of any step.
    """

    def __missing__(self, step: int) -> Exception:
        return next(iter(self.values()))


class InternedPatches(ValueTable):
    """The patches of one model, and the results of their appends and budget costs."""

    def __init__(self, model: Model, memos: Memos, wide: bool, copies: int) -> None:
        """Create the tables, with no patches yet.

        `wide` selects 128-bit fingerprints. `copies` is the number of array copies of the trie.
        """
        super().__init__(model, memos, wide)
        self.lookup = LookupTrie(copies)
        # By step: the first exception that it raised.
        self.causes = Causes()
        self._unchanged = (0,) * self.width  # the fingerprint change of a step that writes nothing
        # A patch's row has its input channel or -1, and then its ranges of rows in three tables:
        # (start, end) in `change` and in `appended`, and (start, middle, end) in
        # `checks.triggered`.
        self.patches = Column(np.int32, 8)
        self.delta = Column(np.uint64, self.width)  # by patch: XORed into the fingerprint
        self.change = Column(np.uint32, 2)  # a slot, and the id of its new value
        self.appended = Column(np.uint32, 2)  # a slot, and the trie node that gives its new value
        self._initial_patch: int | None = None
        self.lock = Lock()  # the expanding and committing threads both add entries
        self.checks = CheckTables(model, memos.predicates, self.lookup, self.lock)
        for value_id, slot in enumerate(self.slots):
            self.checks.add_value(slot, value_id)
        self.batch = BatchPredicates(memos.predicates, self.lock)
        self.constraints = ConstraintTable(model.constraints, self.batch)
        # The trie nodes that map a slot's old value to its new one. There is one for each channel
        # and tuple of appended messages, and one for each `StepGroup` with a budget cost.
        self._append_nodes: dict[tuple[Slot, str], int] = {}
        self._cost_nodes: dict[Hashable, int] = {}
        # For each of these trie nodes: the function that computes the new value, and its further
        # arguments.
        self._updates: dict[int, tuple[Callable[..., Value], tuple[object, ...]]] = {}

    def _add_value(self, slot: Slot, value: Value) -> int:
        value_id = super()._add_value(slot, value)
        self.checks.add_value(slot, value_id)
        return value_id

    def initial_patch(self) -> int:
        """Return the id of a dummy patch that changes nothing but has every invariant checked.

        It is used for the initial states.
        """
        if self._initial_patch is not None:
            return self._initial_patch
        self.delta.append(self._unchanged)
        checks = self.checks.trigger_all()
        self.constraints.add_patch(touched=(), overwritten=())
        # No input channel, and empty ranges of changes and appends.
        self._initial_patch = self.patches.append((-1, 0, 0, 0, 0, *checks))
        return self._initial_patch

    def _add_patch(
        self, group: StepGroup, takes: Slot | None, old: dict[Slot, int], effect: Effect
    ) -> int:
        """Store the effect of a step of `group`, and return its patch id.

        `takes` is the channel that the step receives from, if any. `old` has the value id in each
        slot that the step read.

        Writes that change nothing are dropped. A write to `takes` is always kept, since it may put
        the received message back.
        """
        new_ids: dict[Slot, int] = {}
        looked_up: list[tuple[Slot, int]] = []  # with the trie node that yields the new value
        _, writes, sends = effect
        for slot, value in writes:
            new_id = self.intern(slot, value)
            if slot == takes or new_id != old[slot]:
                new_ids[slot] = new_id
        for slot, messages in sends:
            if slot in new_ids:
                append = self.model.layout.slots[slot].append
                new_ids[slot] = self.intern(slot, append(self.values[new_ids[slot]], messages))
            else:
                looked_up.append((slot, self._append_node(slot, messages)))
        if group.step.cost is not None:
            budget_slot, spend = group.step.cost
            if group.key not in self._cost_nodes:
                self._cost_nodes[group.key] = self._update_node(spend)
            looked_up.append((budget_slot, self._cost_nodes[group.key]))
        delta = self._unchanged  # what the writes XOR into the fingerprint
        keys = self.key.items
        for slot, new_id in new_ids.items():
            # The native code dequeues the message itself, so start from the rest of the channel.
            old_id = self.tail[old[slot]] if slot == takes else old[slot]
            delta = tuple(map(xor, delta, map(xor, keys[old_id], keys[new_id])))
        touched = {*new_ids, *dict(looked_up)}
        if takes is not None:
            touched.add(takes)
        # The range of invariants to recheck after this step.
        checks = self.checks.trigger(touched, new_ids)
        changes = self.change.extend([*new_ids.items()])
        appended = self.appended.extend(looked_up)
        self.delta.append(delta)
        self.constraints.add_patch(touched, new_ids)
        return self.patches.append((-1 if takes is None else takes, *changes, *appended, *checks))

    def _update_node(self, update: Callable[..., Value], *arguments: object) -> int:
        """Return a new trie node that memoizes `update(old value, *arguments)`."""
        node = self.lookup.new_node()
        self._updates[node] = update, arguments
        return node

    def _append_node(self, slot: Slot, messages: tuple[SlotItem, ...]) -> int:
        """Return the trie node that memoizes appending `messages` to the channel in `slot`."""
        key = slot, identity(messages)
        if key not in self._append_nodes:
            append = self.model.layout.slots[slot].append
            node = self._append_nodes[key] = self._update_node(append, messages)
            for old_id, new_id in self.memos.steps.append_results.get(key, {}).items():
                self.lookup.put(node, old_id, new_id)
        return self._append_nodes[key]

    def _memoize_appends(self, row: Row, patch: int, index: int) -> None:
        """Memoize the new channel and budget values that `patch` produces in the state `row`.

        An exception is recorded as a failure of step `index`.
        """
        # The input channel, and the patch's rows in `appended`.
        taken, _, _, lo, hi = self.patches.items[patch][: APPENDS + 2]
        for slot, node in self.appended.items[lo:hi]:
            # In the input channel, the received message is removed before the append.
            old_id = row[slot] if slot != taken else self.tail[row[slot]]
            if self.lookup.get(node, old_id) is None:
                update, arguments = self._updates[node]
                try:
                    new_id = self.intern(slot, update(self.values[old_id], *arguments))
                except Exception as cause:
                    new_id = self._failed(index, cause)
                self.lookup.put(node, old_id, new_id)

    def _failed(self, index: int, cause: Exception) -> int:
        """Remember the first exception of step `index`, and return the table code FAILED."""
        if isinstance(cause, MemoryError):  # not an error in the model
            raise cause
        self.causes.setdefault(index, cause)
        return FAILED
