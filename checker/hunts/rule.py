"""Decide whether a hunt passes, given its totals.

The same rule serves a hunt that has just run and one whose results a Spark sweep has stored.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.warning_codes import CodedWarning


@dataclass(frozen=True, kw_only=True)
class HuntOutcome:
    """The totals that decide whether a hunt passes, if it has confirmed no violation."""

    runs: int
    restless_runs: int
    warnings: Sequence[CodedWarning]
    # The next five fields hold names of properties.
    properties: Collection[str] = ()
    failed: Collection[str]  # false in some run
    suspected: Collection[str]
    never_judged: Collection[str]
    unknown: Collection[str]  # undecided for another reason, such as a goal that no run reached
    is_stopped_by_force: bool = False

    def doubts(self, name: str, gate: Gate) -> list[CodedWarning]:
        """Return the doubts about a property that `gate` does not accept."""
        return gate.objections_to(name, self.warnings, self.properties)

    def objection(self, name: str, gate: Gate, shown: str = "") -> str | None:
        """Return why a property does not pass, or None if it does.

        `shown` is what the user calls the property, if that differs from its stored `name`.
        """
        if not self.runs:
            return "no run has finished"
        if name in self.failed and name not in self.suspected:
            return f"a run has failed, and {shown or name} is undecided"
        if self.restless_runs:  # the properties that wait for `on_rest` were not checked
            return "a run never came to rest"
        if name in self.suspected:
            return f"{shown or name} is suspected"
        # A property that no run has checked is "unknown" only if some run has failed. Otherwise it
        # gets a warning, which the user may accept.
        if name in self.unknown or (name in self.never_judged and self.failed):
            return f"{shown or name} is unknown"
        if self.is_stopped_by_force:
            return "a run had to be stopped by force"
        codes = dict.fromkeys(each.code for each in self.doubts(name, gate))
        return f"the hunt has left a doubt ({', '.join(codes)})" if codes else None
