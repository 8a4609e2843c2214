"""The remaining moves and fault budgets of a network, and what each step consumes."""

from __future__ import annotations

from dataclasses import dataclass, replace

from roamcheck.model.interface import Disabled
from roamcheck.model.network import ALL
from roamcheck.nodes.values.identity import serialized_as


@serialized_as("Left")
@dataclass(frozen=True, slots=True)
class NetworkBudget:
    """The indices of the moves that have not happened yet, and the remaining fault budgets."""

    moves: tuple[int, ...]
    at_most: float = ALL
    losses: float = 0
    duplicates: float = 0
    early: float = 0


@dataclass(frozen=True, slots=True)
class BudgetCost:
    """The cost of a step: a move by index, or one unit of a budget by name.

    `after` is the index of a move that must happen first.
    """

    resource: int | str
    after: int | None = None

    def __call__(self, budget: NetworkBudget) -> NetworkBudget | Disabled:
        """Return the budget after paying this cost, or why it cannot be paid."""
        # A Disabled states the condition that is required. `budget.moves` lists the moves that
        # have yet to happen.
        if isinstance(self.resource, str):
            remaining = getattr(budget, self.resource)
            if not remaining:
                return Disabled(f"the `{self.resource}` budget is not used up")
            return replace(budget, **{self.resource: remaining - 1})
        if self.resource not in budget.moves:
            return Disabled("the move has not happened yet")
        if self.after in budget.moves:
            return Disabled("the previous move in its list has happened")
        return replace(budget, moves=tuple(n for n in budget.moves if n != self.resource))

    def is_independent_of(self, other: BudgetCost) -> bool:
        """Return whether neither cost changes a part of the budget that the other reads."""
        return self.resource not in (other.resource, other.after) and self.after != other.resource
