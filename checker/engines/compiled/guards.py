"""Evaluate `Step.guards` on batches of states.

The expansion kernel tests one column of a row before it fires a step, normally the budget. A step
with guards gets an extra column after the slots, which holds the outcome of those guards.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import numpy as np

from roamcheck.model.interface import Guard, Slot, Value

from .kernels.arrays import U8, StateVectors
from .predicates import BatchFunction
from .tables.model_tables import Tables
from .tables.step_tables import GUARD_PASSES, GUARD_PRUNES, GUARD_RAISES


class GuardTables:
    """The memoized guards of a model."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        # By guarded step: the two tests of each guard, which prunes if both are true.
        self.tests = [
            [self._tests(index, guard) for guard in tables.model.steps[index].guards]
            for index in tables.guarded_steps
        ]

    def outcomes(self, rows: StateVectors) -> U8:
        """Return a GUARD_* code for each state and guarded step.

        As in `fire`, a guard is evaluated only where all earlier ones pass.
        """
        outcomes = np.full((len(self.tests), len(rows)), GUARD_PASSES, np.uint8)
        for outcome, tests in zip(outcomes, self.tests, strict=True):
            for applies, fails in tests:
                codes = applies(rows, outcome == GUARD_PASSES)
                if codes.any():
                    outcome |= codes & GUARD_RAISES | fails(rows, codes == GUARD_PRUNES)
        return outcomes.T

    def _tests(self, step: int, guard: Guard) -> tuple[BatchFunction, BatchFunction]:
        return (
            self._memoize(step, (guard.slot,), lambda values: guard.applies(values[0])),
            self._memoize(step, guard.predicate.reads, guard.predicate.fails),
        )

    def _memoize(
        self, step: int, reads: tuple[Slot, ...], test: Callable[[tuple[Value, ...]], bool]
    ) -> BatchFunction:
        return BatchFunction(self.tables.values, reads, partial(self.tables.run_guard, step, test))
