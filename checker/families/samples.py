"""Word the verdict of a property for which random test runs have found no counterexample.

An example is "not violated in 100 runs". A *goal*, which some run should reach, is "reached" or
not.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

from roamcheck.checker.verdicts.verdict import HoldsWithin, Unknown


class Seen(StrEnum):
    """What the runs have shown of a property. The value begins the verdict's reason in JSON."""

    NOT_VIOLATED = "not violated"
    NO_REGRESSION = "no regression"
    # The same, in a table that also has the user's own properties. If one of those is violated,
    # "no regression" in the other rows would suggest that this violation is a regression.
    NO_NEW_VIOLATION = "no new violation"
    REACHED = "reached"
    NOT_REACHED = "not reached"

    @property
    def cell(self) -> str:
        """What stands in the column of verdicts."""
        return "no violation" if self is Seen.NOT_VIOLATED else self.value


class Sample(NamedTuple):
    seen: Seen
    runs: str  # such as "3 of 12 runs"

    def __str__(self) -> str:
        return f"{self.seen} in {self.runs}"

    @property
    def is_of_goal(self) -> bool:
        return self.seen in (Seen.REACHED, Seen.NOT_REACHED)

    def verdict(self, cut_short_runs: int) -> HoldsWithin | Unknown:
        """Return the verdict, whose reason must make sense without the table's footer."""
        if self.is_of_goal:
            return Unknown(str(self))
        if cut_short_runs:
            return HoldsWithin(f"{self}, {cut_short_runs:,} cut short by a failure")
        return HoldsWithin(str(self))
