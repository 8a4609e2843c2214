"""Define the types with which all engines tell `lasso.py` where to seek a liveness violation.

An infinite counterexample needs a fair cycle, so the search covers only the strongly connected
components (SCCs) that have one. If a fairness class is enabled all along a cycle, the cycle is fair
only if it takes a step of that class.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from roamcheck.nodes.support.records import record

VISIT = -2  # an artificial fairness class that forces the cycle through a wanted state


class Edge(NamedTuple):
    step: int
    target: int
    taken: int | None = None  # the fairness class of the step, if it is a fair step
    lost: int | None = None  # if the step loses a message: the class that delivers it
    # A cycle through this edge must pay each debt in `owed`, by an edge that has it in `paid`.
    owed: frozenset[Any] = frozenset()
    paid: frozenset[Any] = frozenset()


class Goal(NamedTuple):
    """What the next segment must do, as a fair cycle is built segment by segment.

    The segment must take a step of a fairness class in `pending` or `lost`, or disable a class in
    `pending`. If both sets are empty, it must return to `end`, where the cycle began.

    The `pending` classes have been enabled all along, but never taken. The `lost` classes deliver
    messages that the cycle has lost. `lost` also has the cycle's unpaid debts; see `Edge.owed`.
    """

    pending: frozenset[int]  # classes to take or to disable
    lost: set[int]  # classes to take
    end: int

    def is_met(self, region: FairRegion, edge: Edge) -> bool:
        """Return whether `edge` meets this goal, and so ends the segment.

        It must take a class in `pending` or `lost`, or disable a class in `pending`. If both are
        empty, it must close the cycle.
        """
        if not self.pending and not self.lost:
            return edge.target == self.end
        is_taken = edge.taken in self.pending or edge.taken in self.lost
        is_taken = is_taken or not self.lost.isdisjoint(edge.paid)
        # Disabling a class suffices only for `pending` (weak fairness), not for `lost`.
        return is_taken or not self.pending <= region.pending(edge.target)


@record(frozen=True, slots=True)
class FairRegion:
    """A set of SCCs, each of which has a fair cycle through all of its states and edges."""

    sccs: Sequence[Sequence[int]]  # each sorted by id, or by distance and then id
    edges: Callable[[int], Sequence[Edge]]  # a state's edges within its SCC
    pending: Callable[[int], frozenset[int]]  # the classes that are enabled in a state
    vectorized_path: Callable[[int, Goal, Any], tuple[Edge, ...]] | None = None  # takes `wanted`
    wanted: Any = None  # the cycle must visit one of these states

    def sorted_by(self, distance: Callable[[int], int]) -> FairRegion:
        """Return the region with the nearest states of each SCC first."""
        return replace(self, sccs=[sorted(scc, key=distance) for scc in self.sccs])
