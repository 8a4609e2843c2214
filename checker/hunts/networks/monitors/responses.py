"""Track the `leads_to` properties of a random run: has every trigger had its response?

A run is fault-free after its last move or fault.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.hunts.networks.sparse.slots import SparseState

from .properties import Part
from .temporal import Obligations


class Responses:
    """The `leads_to` properties of one run, and whether they let the run end."""

    def __init__(self, properties: Sequence[Obligations], is_large: bool) -> None:
        self.properties = properties
        # Skipping steps could miss a response and raise a false alarm. So in a large network,
        # costly properties are instead followed only in the fault-free phase.
        self.postponed = [prop for prop in properties if is_large and prop.is_costly]
        self.followed = [prop for prop in properties if prop not in self.postponed]
        self.fault_free_from = 0
        self.first_end = 0  # where the run would have ended if no response were awaited

    def observe(
        self, state: SparseState, changed: Collection[Part] | None, position: int, time: int
    ) -> None:
        for prop in self.followed:
            prop.update(state, changed, position, time)

    def note_end_of_faults(self, state: SparseState, position: int, time: int) -> None:
        self.fault_free_from = position
        if self.postponed:
            self.followed = [*self.properties]
            self.observe(state, None, position, time)

    def unanswered(self, position: int) -> list[Failure]:
        """Return a failure for each property that has awaited a response since `position`."""
        return [prop.failure() for prop in self.properties if prop.waits_since(position)]

    def may_end(self, position: int) -> bool:
        """Return whether the run may end: true unless `awaits_response`.

        Call it once the run is otherwise long enough. The first call sets `first_end`.
        """
        self.first_end = self.first_end or position
        return not self.awaits_response(position)

    def awaits_response(self, position: int) -> bool:
        """Return whether an old trigger still awaits its response.

        Recent triggers are ignored, since new ones may keep coming. A trigger is old if it came
        before the run could first have ended (`first_end`). A limit may stop the run before then,
        so a trigger before the middle of the fault-free phase is old too.
        """
        middle = (self.fault_free_from + position) // 2
        return bool(self.properties and self.unanswered(max(self.first_end, middle)))
