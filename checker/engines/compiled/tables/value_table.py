"""Give each value of a slot, and each message, an integer id.

A row consists of these ids. The kernels cannot inspect Python objects, so arrays indexed by id hold
what they need, such as a value's hash key and a channel's first message.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import xor
from typing import NamedTuple

import numpy as np

from roamcheck.checker.engines.memoized.memo_tables import MemoTables
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.model.interface import Model, Slot, SlotItem, State, Value
from roamcheck.nodes.values.identity import ExactTuple, identity

from .column import Column
from .content_keys import Fingerprints

Row = Sequence[int]  # the id of each slot's value


class Memos(NamedTuple):
    """The caches of the Python (memoized) engine, on which the compiled engine builds its tables.

    Both engines use the same value ids. So if the compiled engine takes over a search, it need not
    repeat the Python engine's evaluations.
    """

    steps: MemoTables  # it also interns the values
    predicates: PredicateMemos

    @classmethod
    def empty(cls, model: Model) -> Memos:
        steps = MemoTables(model)
        return cls(steps, PredicateMemos(steps.values))


class ValueTable:
    """The values of one model. Their ids are unique across all slots."""

    def __init__(self, model: Model, memos: Memos, wide: bool) -> None:
        """Adopt the values of `memos`. `wide` selects 128-bit fingerprints."""
        self.model = model
        self.width = 2 if wide else 1  # 64-bit words per fingerprint
        self.memos = memos
        self.values = memos.steps.values
        self.value_ids = memos.steps.value_ids  # by slot and identity
        self.slots: list[Slot] = []  # by value
        self._by_address: dict[int, int] = {}  # by `id()`: memoized handlers reuse objects
        self.fingerprints = Fingerprints()
        self.messages: list[SlotItem] = []
        self._message_ids: dict[tuple[Slot, str], int] = {}
        # Columns for the kernels, by value:
        self.key = Column(np.uint64, self.width)  # what it XORs into a state's fingerprint
        self.busy = Column(np.uint8)  # whether it means pending work
        self.head = Column(np.int32)  # the id of a channel's first message, or -1
        self.tail = Column(np.int32)  # the id of the channel without that message, or -1
        self.pop_delta = Column(np.uint64, self.width)  # the fingerprint change of a receive
        self.input_slots: set[Slot] = set()  # the channels from which some step receives
        slots = {i: slot for slot, ids in enumerate(self.value_ids) for i in ids.values()}
        for value_id, value in enumerate(self.values):
            slot = slots[value_id]
            # `_register_input` adds the heads and tails.
            self._add_columns(slot, self._assign_key(slot, value), head=-1, tail=-1)

    def intern(self, slot: Slot, value: Value) -> int:
        """Return the id of a value of state variable `slot`, assigning one if the value is new."""
        value_id = self._by_address.get(id(value))
        if value_id is None or self.slots[value_id] != slot:
            value_id = self.value_ids[slot].get(identity(value))
        return self._add_value(slot, value) if value_id is None else value_id

    def row(self, state: State) -> list[int]:
        """Encode a state as value ids."""
        return [self.intern(slot, value) for slot, value in enumerate(state)]

    def state(self, row: Row) -> State:
        """Decode a row of value ids."""
        return ExactTuple(self.values[value_id] for value_id in row)

    def _add_value(self, slot: Slot, value: Value) -> int:
        """Intern a new value of a state variable, fill in its table columns, and return its id."""
        key = self._assign_key(slot, value)  # first, so that no column has grown if it raises
        # Only a non-empty channel from which some step receives has a first message and a rest.
        head = tail = -1
        if isinstance(value, tuple) and value and slot in self.input_slots:
            tail = self.intern(slot, value[1:])
            head = self._intern_message(slot, value[0])
        value_id = self.memos.steps.intern(slot, value)
        self._add_columns(slot, key, head, tail)
        self._by_address[id(self.values[value_id])] = value_id
        return value_id

    def _assign_key(self, slot: Slot, value: Value) -> tuple[int, ...]:
        return self.fingerprints.assign(self.model.layout.slots[slot].name, value)[: self.width]

    def _add_columns(self, slot: Slot, key: tuple[int, ...], head: int, tail: int) -> None:
        """Append one entry to each column, for the next value id."""
        steps = self.memos.steps
        # If the model does not define `idle`, only firing its steps shows that a state is
        # quiescent. All its values then count as busy, so that the kernels never assume quiescence.
        self.busy.append(steps.is_busy[len(self.slots)] or not steps.model.declares_quiescence)
        self.slots.append(slot)
        self.key.append(key)
        self.head.append(head)
        self.tail.append(tail)
        # Receiving replaces a channel by its tail. Without a tail, the entry is a placeholder.
        self.pop_delta.append(key if tail < 0 else tuple(map(xor, key, self.key[tail])))

    def _intern_message(self, slot: Slot, message: SlotItem) -> int:
        message_id = self._message_ids.setdefault((slot, identity(message)), len(self.messages))
        if message_id == len(self.messages):
            self.messages.append(message)
        return message_id

    def _register_input(self, slot: Slot | None) -> None:
        """Record the head and tail of every present and future value of a channel."""
        if slot is None or slot in self.input_slots:
            return
        self.input_slots.add(slot)
        # Iterate over a copy: interning a channel's tail may add a value to this slot.
        for value_id in list(self.value_ids[slot].values()):
            value = self.values[value_id]
            assert isinstance(value, tuple)
            if value:
                tail = self.tail[value_id] = self.intern(slot, value[1:])
                self.head[value_id] = self._intern_message(slot, value[0])
                self.pop_delta[value_id] = tuple(map(xor, self.key[value_id], self.key[tail]))
