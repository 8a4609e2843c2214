"""Renumber the counters, such as sequence numbers, in whole batches of states.

States that differ only in the sizes of their numbers can count as one, if each is rewritten to a
normal form. A `Renumbering` defines these forms, and a state may have several. Each form comes from
a mapping of old numbers to new ones.

The mappings depend only on which numbers a state holds, and few such sets occur. So the mappings
are cached by that set, as a bit mask. The result of applying a mapping to a value is cached too.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import U64, Integers, StateVectors
from roamcheck.checker.engines.normal_form import Renumbering

from .model_tables import Tables


class RenumberingTables:
    def __init__(self, tables: Tables, renumbering: Renumbering) -> None:
        self.tables = tables
        self.renumbering = renumbering
        self.bits: dict[Hashable, int] = {}  # by number
        self.numbers: list[tuple[Hashable, ...]] = []  # by value
        self.masks = np.zeros((0, 1), np.uint64)  # [value, word], with spare rows
        self.slots: list[int] = []  # the state variables that have ever held a number
        self.mappings: list[Mapping[Hashable, Hashable]] = []
        self.spans: dict[int, tuple[int, int]] = {}  # by mask: its first mapping, and how many
        self.by_mapping: dict[int, int] = {}  # (mapping index << 32 | value id) -> new value id
        # Maps a value id and its new numbers to the new value id. Different mappings often give a
        # value the same numbers, and rebuilding a node's value is slow.
        self.by_numbers: dict[tuple[int, tuple[Hashable, ...]], int] = {}

    def add_values(self) -> None:
        """Add the values that were interned since the last call."""
        tables = self.tables
        for value in range(len(self.numbers), len(tables.values)):
            slot = tables.slots[value]
            numbers = self.renumbering.numbers(slot, tables.values[value])
            self.numbers.append(numbers)
            if value == len(self.masks):
                self.masks = np.pad(self.masks, ((0, len(tables.values)), (0, 0)))
            if numbers and slot not in self.slots:
                self.slots.append(slot)
            for number in numbers:
                word, bit = divmod(self.bits.setdefault(number, len(self.bits)), 64)
                if word == self.masks.shape[1]:
                    self.masks = np.pad(self.masks, ((0, 0), (0, 1)))
                self.masks[value, word] |= np.uint64(1 << bit)

    def masks_of(self, rows: StateVectors) -> U64:
        """Return the set of numbers in each state, as a bit mask."""
        self.add_values()
        total = np.zeros((len(rows), self.masks.shape[1]), np.uint64)
        for slot in self.slots:
            total |= self.masks.take(rows[:, slot], 0)
        return total

    def numbers_of(self, values: Integers) -> frozenset[Hashable]:
        return frozenset(number for value in values.tolist() for number in self.numbers[value])

    def mappings_of(self, rows: StateVectors) -> tuple[Integers, Integers]:
        """Return the index of each state's first mapping, and each state's number of mappings."""
        masks = self.masks_of(rows)
        words = masks.shape[1]
        items = masks if words == 1 else masks.view(f"V{8 * words}")
        _, examples, group = np.unique(items.ravel(), return_index=True, return_inverse=True)
        spans = np.empty((len(examples), 2), np.int64)
        for index, example in enumerate(examples.tolist()):
            mask = int.from_bytes(masks[example].tobytes(), "little")
            if mask not in self.spans:
                forms = self.renumbering.forms(self.numbers_of(rows[example]))
                self.spans[mask] = len(self.mappings), len(forms)
                self.mappings += forms
            spans[index] = self.spans[mask]
        return spans[group, 0], spans[group, 1]

    def apply(self, rows: StateVectors, mappings: Integers) -> None:
        """Renumber each state in place, by the mapping whose index `mappings` gives for it."""
        values = rows[:, self.slots]
        keys = mappings.astype(np.int64)[:, None] << 32 | values
        is_numbered = self.masks.take(values, 0).any(axis=2)  # most channels are empty
        distinct, group = np.unique(keys[is_numbered], return_inverse=True)
        known = self.by_mapping
        new = [known[k] if k in known else self.renumbered(k) for k in distinct.tolist()]
        values[is_numbered] = np.array(new, np.uint32)[group]
        rows[:, self.slots] = values

    def renumbered(self, key: int) -> int:
        index, value = divmod(key, 1 << 32)
        mapping = self.mappings[index]
        numbers = tuple([mapping[number] for number in self.numbers[value]])
        if numbers != self.numbers[value] and (value, numbers) not in self.by_numbers:
            slot = self.tables.slots[value]
            new = self.renumbering.renumbered(slot, self.tables.values[value], mapping)
            self.by_numbers[value, numbers] = self.tables.intern(slot, new)
        result = self.by_mapping[key] = self.by_numbers.get((value, numbers), value)
        return result
