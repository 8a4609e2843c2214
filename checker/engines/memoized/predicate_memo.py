"""Cache the results of state predicates, such as invariants, during a search.

A predicate often reads only a part of a value, such as one field of a node. A *projection* extracts
that part, and values with equal projections form an *equivalence class*. Results are keyed by
classes rather than by value ids, so that many states share one result.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import Any

from roamcheck.model.interface import Predicate, Projection, Slot, Value
from roamcheck.nodes.violation import Violation

MAX_RESULTS = 1 << 18  # the most results that are cached per predicate


class ValueClasses(dict[int, int]):
    """Maps value ids, on demand, to the equivalence classes of a projection, numbered from 0."""

    def __init__(self, values: list[Value], projection: Projection | None) -> None:
        self.interned = values
        self.projection = projection
        self.numbers: dict[Hashable, int] = {}  # a projected value -> the number of its class

    def __missing__(self, value_id: int) -> int:
        key = value_id if self.projection is None else self.projection(self.interned[value_id])
        number = self[value_id] = self.numbers.setdefault(key, len(self.numbers))
        return number


class ReadTracker:
    """A view of a state that records which slots are read."""

    def __init__(self, values: list[Value], row: Sequence[int]) -> None:
        self.values, self.row = values, row
        self.read_slots: set[Slot] = set()

    def __getitem__(self, slot: Slot) -> Value:
        self.read_slots.add(slot)
        return self.values[self.row[slot]]


class PredicateMemo:
    """The cached results of one predicate.

    `columns` lists the slots that the predicate reads. The cache key has the class of each one's
    value. A *lazy* predicate reads only the slots that it needs in a given state. Its slots start
    in `unread`, and move to `columns` when first read.
    """

    def __init__(self, memos: PredicateMemos, predicate: Predicate) -> None:
        self.values = memos.values
        self.predicate = predicate
        self.test: Callable[[Any], bool] = predicate.test or predicate.fails
        self.unread = {slot: memos.classes(slot, p) for slot, p in predicate.observed.items()}
        self.columns: list[tuple[Slot, ValueClasses]] = []
        self.results: dict[tuple[int, ...], bool] = {}  # the columns' classes -> whether it fails
        if not predicate.reads_lazily:
            self.columns = [*self.unread.items()]
            self.unread = {}

    def fails(self, row: Sequence[int]) -> bool:
        """Return whether the state violates the predicate. Exceptions propagate."""
        key = tuple([classes[row[slot]] for slot, classes in self.columns])
        result = self.results.get(key)
        return self.compute(row, key) if result is None else result

    def compute(self, row: Sequence[int], key: tuple[int, ...]) -> bool:
        """Evaluate the predicate, store the result, and add newly read slots to `columns`."""
        if self.predicate.reads_lazily:
            # The predicate reads only the slots that it needs, and the tracker records which.
            state = ReadTracker(self.values, row)
            result = self.test(state)
            for slot in sorted(state.read_slots & self.unread.keys()):
                self.columns.append((slot, self.unread.pop(slot)))
        else:
            result = self.test(self.arguments(row))
        if len(self.results) >= MAX_RESULTS:  # bounds the memory
            self.results.clear()
        self.results[key] = result  # if `columns` has grown, this key is too short to match
        return result

    def violation(self, row: Sequence[int]) -> Violation | None:
        """Return the violation, formatted from this state's own values, or None."""
        return self.predicate.check(self.arguments(row)) if self.fails(row) else None

    def arguments(self, row: Sequence[int]) -> tuple[Value, ...]:
        """Return the values of the slots that the predicate reads."""
        return tuple([self.values[row[slot]] for slot in self.predicate.reads])


class PredicateMemos:
    """The memos of all predicates over one growing list of interned values."""

    def __init__(self, values: list[Value]) -> None:
        self.values = values
        self._classes: dict[tuple[Slot, Projection | None], ValueClasses] = {}
        self._memos: dict[int, PredicateMemo] = {}  # by address; a memo keeps its predicate alive

    def __getitem__(self, predicate: Predicate) -> PredicateMemo:
        memo = self._memos.get(id(predicate))
        if memo is None:
            memo = self._memos[id(predicate)] = PredicateMemo(self, predicate)
        return memo

    def classes(self, slot: Slot, projection: Projection | None) -> ValueClasses:
        """Return the classes of a slot's values; predicates with one projection share them."""
        return self._classes.setdefault((slot, projection), ValueClasses(self.values, projection))
