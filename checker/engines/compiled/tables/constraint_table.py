"""Memoize, by reaction, whether a step leaves the state constraint."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import Integers, Mask, StateVectors
from roamcheck.model.interface import Predicate, Slot

from .column import Column
from .predicates import BatchPredicates

# Where a reaction leads from a state inside the constraint. UNDECIDED: the values that it writes
# decide that, but it has not fired yet. VARIES: it depends on the rest of the state.
INSIDE, OUTSIDE, UNDECIDED, VARIES = range(4)


class ConstraintTable:
    """A model's state constraints, and the outcome of each reaction.

    A *reaction* is a memoized effect of a step. Its outcome says whether it leads from a state
    inside the constraints to one outside.
    """

    def __init__(self, constraints: Sequence[Predicate], batch: BatchPredicates) -> None:
        self.constraints = constraints
        self.batch = batch
        self.outcomes = Column(np.uint8)
        self.reported: set[int] = set()  # the reactions that `CutOffs` knows to stay inside
        self._read_with: dict[Slot, set[Slot]] = {}  # by slot: all that its constraints read
        for constraint in constraints:
            for slot in constraint.observed:
                self._read_with.setdefault(slot, set()).update(constraint.observed)

    def add_reaction(self, touched: Iterable[Slot], overwritten: Iterable[Slot]) -> None:
        """Register the next reaction, which changes the slots `touched`.

        It sets the `overwritten` ones to fixed values. If the affected constraints read only those,
        all its successors have the same outcome, which is UNDECIDED until the first is seen.
        """
        needed = {read for slot in touched for read in self._read_with.get(slot, ())}
        if not needed:
            self.outcomes.append(INSIDE)
        elif needed.issubset(overwritten):
            self.outcomes.append(UNDECIDED)
        else:
            self.outcomes.append(VARIES)

    def outside(self, rows: StateVectors) -> Mask:
        """Return which states violate a constraint. Each is evaluated where earlier ones hold."""
        outside = np.zeros(len(rows), bool)
        for constraint in self.constraints:
            outside |= self.batch.failing(constraint, rows, ~outside)
        return outside

    def decide(self, reactions: Integers, successors: StateVectors) -> None:
        """Record the outcomes of UNDECIDED reactions, given one successor of each."""
        for reaction, leaves in zip(reactions.tolist(), self.outside(successors), strict=True):
            self.outcomes[reaction] = OUTSIDE if leaves else INSIDE
