"""Memo tables that serve many searches, and still tell which lines each of them covers.

A lookup runs no code, so a search would seem to miss the lines that an earlier one has run. These
tables therefore store each result with its lines, and hide the results before the next search. Its
first use of one is then a miss, which reports the lines instead of running them.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

from roamcheck.checker.engines.memoized.memo_tables import (
    MemoizedAction,
    MemoTables,
    Reaction,
    Reactions,
    Row,
)
from roamcheck.model.interface import Footprint, Model, Slot, SlotItem
from roamcheck.nodes.values.identity import identity

from .line_coverage import LineCoverage


class CoveringTables(MemoTables):
    """The tables of a model that was built with `coverage.algorithms`."""

    def __init__(self, model: Model, coverage: LineCoverage) -> None:
        super().__init__(model)
        self.coverage = coverage
        self.known: dict[
            Hashable, tuple[tuple[Reaction, ...], int]
        ] = {}  # with the lines behind them
        self.known_appends: dict[Hashable, tuple[int, int]] = {}
        self.filled: list[dict[Any, Any]] = []  # the tables that the current search has used

    def hide_results(self) -> None:
        while self.filled:
            self.filled.pop().clear()

    def evaluate_action(
        self,
        action: MemoizedAction,
        footprint: Footprint,
        row: Row,
        table: Reactions,
        key: Hashable,
    ) -> tuple[Reaction, ...]:
        coverage = self.coverage
        if not table:
            self.filled.append(table)
        if (known := self.known.get((id(table), key))) is None:
            evaluate = super().evaluate_action
            known = coverage.measure(evaluate, action, footprint, row, table, key)
            if key not in table:  # an outcome raises
                return known[0]
            self.known[id(table), key] = known
        coverage.executed |= known[1]
        table[key] = known[0]
        return table[key]

    def append(self, slot: Slot, messages: tuple[SlotItem, ...], value_id: int) -> int:
        """Appending to a node calls its handlers."""
        key = slot, id(messages), value_id  # the table of this append keeps `messages` alive
        if (known := self.known_appends.get(key)) is None:
            known = self.coverage.measure(super().append, slot, messages, value_id)
            if not known[1]:  # as for a channel
                return known[0]
            self.known_appends[key] = known
        self.coverage.executed |= known[1]
        self.filled.append(self.append_results[slot, identity(messages)])
        return known[0]
