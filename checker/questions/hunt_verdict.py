"""Whether a hunt passes.

A sample proves nothing, so `search` calls a hunt without failures undecided. A job in CI needs a
yes or a no, though. So `hunt` passes it, and leaves the verdict on each property as it is.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any

from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.core.verdicts.verdict import ExitCode, HoldsWithin
from roamcheck.checker.hunts.result import SeedResult

# How the reason for an undecided verdict begins in JSON, and what a table calls that verdict.
OBSERVATIONS = {
    "not violated": "no violation",
    "no regression": "no regression",
    "reached": "reached",
    "not reached": "not reached",
}


@dataclass(frozen=True, repr=False, kw_only=True)
class HuntVerdict(SeedResult[Any]):
    """What `hunt` returns: a hunt's result, which is `ok` if no run has failed."""

    found: SeedResult[Any]
    is_strict: bool

    @classmethod
    def of(cls, found: SeedResult[Any], is_strict: bool) -> HuntVerdict:
        shared = {each.name: getattr(found, each.name) for each in fields(SeedResult)}
        return cls(**shared, found=found, is_strict=is_strict)

    def __getattr__(self, name: str) -> Any:
        """Each kind of hunt has further attributes, such as `judged_runs` or `scopes`."""
        return getattr(object.__getattribute__(self, "found"), name)

    def is_reached(self, name: str) -> bool:
        return name in getattr(self.found, "reached_goals", ())

    def objection(self, name: str) -> str | None:
        """Return why a property that is not known to be violated does not pass, if it does not."""
        prop = self[name]
        has_failed = name in self.failing_runs or any(each.name == name for each in self.findings)
        if self.stats.interrupted or self.disagreements:
            return "the hunt was interrupted, or a failure did not replay"
        if not self.stats.examples:
            return "no run has finished"
        if has_failed and not prop.suspected:
            return f"a run has failed, and {name} is undecided"
        if getattr(self.found, "restless_runs", 0):  # what depends on `on_rest` was not judged
            return "a run never came to rest"
        if not self.is_strict:
            return None
        is_reached = self.is_reached(name)
        if prop.undecided and not is_reached and not isinstance(prop.verdict, HoldsWithin):
            return f"strict: {name} is {'suspected' if prop.suspected else 'unknown'}"
        if self.stats.time_limit is not None:
            return "strict: a run had to be stopped by force"
        return "strict: the hunt has given a warning" if self.warnings else None

    def first_objection(self) -> str | None:
        required = [name for name in self if self[name].required]
        return next(filter(None, map(self.objection, [*required, NO_EXCEPTION])), None)

    @property
    def exit_code(self) -> ExitCode:
        if self.found.exit_code not in (ExitCode.HOLDS, ExitCode.UNDECIDED):
            return self.found.exit_code
        return ExitCode.UNDECIDED if self.first_objection() else ExitCode.HOLDS

    def strict(self) -> HuntVerdict:
        return replace(self, is_strict=True)

    def why_not_holds(self, name: str) -> str | None:
        if self[name].failed or self[name].status == "not-applicable":
            return self.found.why_not_holds(name)
        why = self.objection(name)
        return why and self.explain(name, f"and does not pass ({why})")

    def finding(self, name: str) -> Any:
        return self.found.finding(name)

    def explain(self, name: str, expectation: str) -> str:
        return self.found.explain(name, expectation)

    def outcome_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        verdict = {"passes_strict": self.passes_strict, "exit_code": int(self.exit_code)}
        return self.found.outcome_json(paths) | verdict

    def summary(self) -> str:
        return f"{super().summary()}, which is not a proof" if self.ok else super().summary()

    def tallies(self) -> str:
        return "no violation" if self.ok and not self.findings else super().tallies()

    def tally_of(self, name: str) -> str:
        return "reachable" if self.is_reached(name) else super().tally_of(name)

    def cells_of(self, name: str) -> tuple[str, str, str]:
        """Say what the runs have shown. Below PASSED, "undecided" would read as a contradiction."""
        verdict, length, details = super().cells_of(name)
        claim, _, runs = details.partition(" in ")
        if self[name].undecided and claim in OBSERVATIONS and (self.ok or self.is_reached(name)):
            return OBSERVATIONS[claim], length, f"in {runs}"
        return verdict, length, details

    def footer(self) -> list[str]:
        if self.exit_code is not ExitCode.UNDECIDED:
            return self.found.footer()
        return [*self.found.footer(), f"not passed: {self.first_objection()}"]
