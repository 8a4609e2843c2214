"""Cache whether a step leads to a state that violates a state constraint (a search bound).

Often a step's patch alone decides whether the successor is inside the constraints, so they need not
be evaluated in each state.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import Integers, Mask, StateVectors
from roamcheck.model.interface import Predicate, Slot

from .column import Column
from .predicates import BatchPredicates

# Whether a patch's successors satisfy the constraints, given that the parent does. UNDECIDED:
# the answer is the same in all states, but not yet known. VARIES: it depends on the rest of the
# state.
INSIDE, OUTSIDE, UNDECIDED, VARIES = range(4)


class ConstraintTable:
    """A model's state constraints, and for each patch whether its successors violate them."""

    def __init__(self, constraints: Sequence[Predicate], batch: BatchPredicates) -> None:
        self.constraints = constraints
        self.batch = batch
        self.outcomes = Column(np.uint8)
        self.reported: set[int] = set()  # patches already reported to `CutOffs` as inside
        # For each slot: find the constraints that read it, and collect all slots that they read.
        self._read_with: dict[Slot, set[Slot]] = {}
        for constraint in constraints:
            for slot in constraint.observed:
                self._read_with.setdefault(slot, set()).update(constraint.observed)

    def add_patch(self, touched: Iterable[Slot], overwritten: Iterable[Slot]) -> None:
        """Record whether a new patch can lead outside the constraints.

        The patch changes the slots `touched`, and sets the slots `overwritten` to fixed values.
        If the affected constraints read only fixed values, the answer is the same in every state.
        It stays UNDECIDED until one successor is seen.
        """
        needed = {read for slot in touched for read in self._read_with.get(slot, ())}
        if not needed:
            self.outcomes.append(INSIDE)
        elif needed.issubset(overwritten):
            self.outcomes.append(UNDECIDED)
        else:
            self.outcomes.append(VARIES)

    def outside(self, rows: StateVectors) -> Mask:
        """Return which states violate a constraint. Each is tested until one constraint fails."""
        outside = np.zeros(len(rows), bool)
        for constraint in self.constraints:
            outside |= self.batch.failing(constraint, rows, ~outside)
        return outside

    def decide(self, patches: Integers, successors: StateVectors) -> None:
        """Record the outcomes of UNDECIDED patches, given one successor of each."""
        for patch, leaves in zip(patches.tolist(), self.outside(successors), strict=True):
            self.outcomes[patch] = OUTSIDE if leaves else INSIDE
