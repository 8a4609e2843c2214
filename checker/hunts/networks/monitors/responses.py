"""Follow the `leads_to` properties, and say whether a run still owes them a response."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from roamcheck.checker.core.live.sparse_slots import SparseState
from roamcheck.checker.hunts.interface import Failure

from .properties import Part
from .temporal import Obligations


class Responses:
    """A *position* is the number of steps so far. The *calm phase* follows the last move."""

    def __init__(self, properties: Sequence[Obligations], is_large: bool) -> None:
        self.properties = properties
        # To miss a response would raise a false alarm, so the costly ones begin late instead.
        self.postponed = [prop for prop in properties if is_large and prop.is_costly]
        self.followed = [prop for prop in properties if prop not in self.postponed]
        self.calm_from = 0
        self.first_end = 0  # the position at which the run would have ended, but for these

    def observe(
        self, state: SparseState, changed: Collection[Part] | None, position: int, time: int
    ) -> None:
        for prop in self.followed:
            prop.update(state, changed, position, time)

    def note_end_of_faults(self, state: SparseState, position: int, time: int) -> None:
        self.calm_from = position
        if self.postponed:
            self.followed = [*self.properties]
            self.observe(state, None, position, time)

    def unanswered(self, position: int) -> list[Failure]:
        """Return the `leads_to` properties that have awaited a response since this position."""
        return [prop.failure() for prop in self.properties if prop.waits_since(position)]

    def may_end(self, position: int) -> bool:
        """Note that the run is long enough, and return whether its triggers are answered too."""
        self.first_end = self.first_end or position
        return not self.awaits_response(position)

    def awaits_response(self, position: int) -> bool:
        """Triggers may come for ever, so only those count that came before the run could end.

        If a bound ends it sooner, those of the first half of the calm phase have had their time.
        """
        middle = (self.calm_from + position) // 2
        return bool(self.properties and self.unanswered(max(self.first_end, middle)))
