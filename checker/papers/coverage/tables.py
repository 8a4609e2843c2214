"""Share cached handler results between searches, and still measure each search's line coverage.

A cache hit runs no code, so a later search would seem to cover fewer lines. `CoveringTables`
therefore has a second cache, which stores each result with the lines that it ran. `hide_results`
empties only the ordinary cache between searches. The next search then finds the result in the
second cache, and marks the stored lines as covered.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

from roamcheck.checker.engines.memoized.memo_tables import (
    MemoizedAction,
    MemoTables,
    Patch,
    Patches,
    Row,
)
from roamcheck.model.interface import Footprint, Model, Slot, SlotItem
from roamcheck.nodes.values.identity import identity

from .line_coverage import LineCoverage


class CoveringTables(MemoTables):
    """Caches of step results that also record which lines each result ran.

    The model must be built with `coverage.algorithms`.
    """

    def __init__(self, model: Model, coverage: LineCoverage) -> None:
        super().__init__(model)
        self.coverage = coverage
        self.known: dict[
            Hashable, tuple[tuple[Patch, ...], int]
        ] = {}  # each result, with the bit set of the lines that produced it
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
        table: Patches,
        key: Hashable,
    ) -> tuple[Patch, ...]:
        coverage = self.coverage
        if not table:
            self.filled.append(table)
        if (known := self.known.get((id(table), key))) is None:
            evaluate = super().evaluate_action
            known = coverage.measure(evaluate, action, footprint, row, table, key)
            if key not in table:  # the action can raise, so its result was not cached
                return known[0]
            self.known[id(table), key] = known
        coverage.executed |= known[1]
        table[key] = known[0]
        return table[key]

    def append(self, slot: Slot, messages: tuple[SlotItem, ...], value_id: int) -> int:
        """Append the messages to the slot, and record any lines that this executes.

        If the slot holds a node, appending runs that node's handlers.
        """
        # `append_results` keeps `messages` alive, so its id cannot be reused.
        key = slot, id(messages), value_id
        if (known := self.known_appends.get(key)) is None:
            known = self.coverage.measure(super().append, slot, messages, value_id)
            if not known[1]:  # no line ran, as when the slot is a channel
                return known[0]
            self.known_appends[key] = known
        self.coverage.executed |= known[1]
        self.filled.append(self.append_results[slot, identity(messages)])
        return known[0]
