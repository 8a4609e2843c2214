"""Asks many states at once, and of those that look alike to a question only one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np

from roamcheck.model.interface import Predicate, Slot, Value

BITS = 31  # of a code, so that it can be multiplied by the number of values once more
SOME = 1 << 10  # rows that are lists at a time


class Watched:
    """A state's values by place, and which of them were looked at."""

    def __init__(self, values: list[Value], row: list[int]) -> None:
        self.values, self.row = values, row
        self.seen: set[Slot] = set()

    def __getitem__(self, slot: Slot) -> Value:
        self.seen.add(slot)
        return self.values[self.row[slot]]


def failing(values: list[Value], rows: Any, predicate: Predicate, first: bool = False) -> Any:
    """In which of these rows the predicate fails, or with `first` the first of them and others that
    look alike.

    Where it takes values by place it may need few of those that it could; that is found out.
    """
    looks = set[Slot]() if predicate.reads_lazily else set(predicate.reads)
    while True:
        where, which = alike(rows, sorted(looks))
        wrong, order = np.zeros(len(where), bool), np.argsort(where)
        for k, row in zip(order.tolist(), listed(rows, where[order]), strict=True):
            state = Watched(values, row)
            given: Any = state
            if not predicate.reads_lazily:
                given = tuple([state[slot] for slot in predicate.reads])
            fails = predicate.check(given) is not None
            if not state.seen <= looks:
                looks |= state.seen
                break
            if fails:
                wrong[k] = True
                if first:
                    return np.flatnonzero(wrong[which])
        else:
            return np.flatnonzero(wrong[which])


def alike(rows: Any, slots: list[Slot]) -> tuple[Any, Any]:
    """Of the rows that are the same in these slots the first one; and by row, which of those it
    is like.
    """
    code = np.zeros(len(rows), np.int64)
    for slot in slots:
        if code.max(initial=0) >> BITS:
            code = np.unique(code, return_inverse=True)[1]
        column = rows[:, slot].astype(np.int64)
        code = code * (column.max(initial=0) + 1) + column
    return np.unique(code, return_index=True, return_inverse=True)[1:]


def listed(rows: Any, places: Any) -> Iterator[list[int]]:
    """Some rows as lists, a few at a time."""
    for lo in range(0, len(places), SOME):
        yield from rows[places[lo : lo + SOME]].tolist()
