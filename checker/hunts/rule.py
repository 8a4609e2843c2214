"""The rule by which a hunt passes, whether `hunt` has just run it or a sweep has stored it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.warning_codes import CodedWarning


@dataclass(frozen=True, kw_only=True)
class HuntOutcome:
    """What decides whether a hunt without a confirmed violation passes."""

    runs: int
    restless_runs: int
    warnings: Sequence[CodedWarning]
    # These name properties.
    failed: Collection[str]  # in some run
    suspected: Collection[str]
    never_judged: Collection[str]
    unknown: Collection[str]  # for any other reason, as is a goal that no run has reached
    is_stopped_by_force: bool = False

    def objection(self, name: str, shown: str = "") -> str | None:
        """Return why a property fails even without strict mode, if it does.

        `shown` is what the user calls the property, if that differs from its stored `name`.
        """
        if not self.runs:
            return "no run has finished"
        if name in self.failed and name not in self.suspected:
            return f"a run has failed, and {shown or name} is undecided"
        if self.restless_runs:  # what depends on `on_rest` was not judged
            return "a run never came to rest"
        return None

    def strict_objection(self, name: str, gate: Gate, shown: str = "") -> str | None:
        """Return what else keeps it from passing in strict mode, if anything does."""
        if name in self.suspected:
            return f"{shown or name} is suspected"
        # Unless a run has failed, some warning says why a property was never judged. The user may
        # accept that one.
        if name in self.unknown or (name in self.never_judged and self.failed):
            return f"{shown or name} is unknown"
        if self.is_stopped_by_force:
            return "a run had to be stopped by force"
        codes = dict.fromkeys(each.code for each in gate.objections(self.warnings))
        return f"the hunt has given a warning ({', '.join(codes)})" if codes else None
