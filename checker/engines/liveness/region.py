"""The fair SCCs in which `lasso.py` looks for a cycle, as either engine presents them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from roamcheck.nodes.support.records import record

VISIT = -2  # a pseudo class, pending until the cycle visits a wanted state


class Edge(NamedTuple):
    step: int
    target: int
    taken: int | None = None  # the fairness class that it discharges
    lost: int | None = None  # the class that a cycle with this edge must also take


class Goal(NamedTuple):
    """What the next part of a fair cycle must achieve: any one obligation, or else `end`.

    A fairness class is a group of steps that share one obligation. A class in `pending` has been
    enabled in every state of the cycle so far, and never taken. A class in `lost` delivers a
    message that the cycle has lost. `end` is the state in which the cycle began.
    """

    pending: frozenset[int]  # classes to take or to disable
    lost: set[int]  # classes to take
    end: int

    def is_met(self, region: FairRegion, edge: Edge) -> bool:
        """Return whether `edge` discharges an obligation or, with none left, closes the cycle.

        `edge.taken` is the class of its step. `region.pending` gives the classes that are enabled
        in a state.
        """
        if not self.pending and not self.lost:
            return edge.target == self.end
        is_taken = edge.taken in self.pending or edge.taken in self.lost
        # Weak fairness also excuses a pending class once it is disabled. Fair loss does not.
        return is_taken or not self.pending <= region.pending(edge.target)


@record(frozen=True, slots=True)
class FairRegion:
    """Fair SCCs. Each has a fair cycle through all of its states and edges."""

    sccs: Sequence[Sequence[int]]  # each sorted by id, or by distance and then id
    edges: Callable[[int], Sequence[Edge]]  # those that stay in the state's SCC
    pending: Callable[[int], frozenset[int]]  # the classes that are enabled in a state
    vectorized_path: Callable[[int, Goal, Any], tuple[Edge, ...]] | None = None  # takes `wanted`
    wanted: Any = None  # the states in which VISIT is not pending

    def sorted_by(self, distance: Callable[[int], int]) -> FairRegion:
        """Return the region with the nearest states of each SCC first."""
        return replace(self, sccs=[sorted(scc, key=distance) for scc in self.sccs])
