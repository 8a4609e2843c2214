"""`HuntResult`: a `Result` whose counterexamples each come with a small scenario and a cause."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from roamcheck.checker.core.support.text import plural
from roamcheck.checker.hunts.evidence import Peaks
from roamcheck.checker.hunts.interface import best_finding
from roamcheck.checker.hunts.result import SeedResult
from roamcheck.checker.pubsub.presenter.folding import fits_message
from roamcheck.model.scenario import to_toml
from roamcheck.spec.readings import AMENDED

from .findings import SeedFinding
from .hunt import NO_LONG_RUN, Hunt, misses_long_runs
from .system import HuntSystem


def scenario_text(finding: SeedFinding, before: Iterable[str]) -> str:
    """Return a finding's origin, and its scenario if there is room below the lines `before`."""
    text = f"{finding.origin()}:\n\n{to_toml(finding.scenario)}"
    if fits_message(*before, text):
        return text
    return f"{finding.origin()}\nits scenario is too long to show; `roamcheck hunt` saves it"


def decisive(hunt: Hunt, findings: Iterable[SeedFinding]) -> list[SeedFinding]:
    """Return the findings that give their properties a verdict."""
    return [each for each in findings if not hunt.regressions or each.blame == "own"]


@dataclass(frozen=True, repr=False, kw_only=True)
class HuntResult(SeedResult[SeedFinding]):
    """The result for a protocol of the papers, or a variant."""

    exercised: Peaks | None = None  # None without a run

    @property
    def hunt(self) -> Hunt:
        assert isinstance(self.system, HuntSystem)
        return self.system.hunt

    def finding(self, name: str) -> SeedFinding | None:
        return best_finding(decisive(self.hunt, self.findings), name)

    def outcome_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        inherited = {"inherited_runs": self.inherited_runs} if self.hunt.regressions else {}
        exercised = self.exercised and self.exercised._asdict()
        return super().outcome_json(paths) | inherited | {"exercised": exercised}

    def exercised_lines(self) -> list[str]:
        if self.exercised is None or self.findings:
            return []
        lines = [f"exercised: {self.exercised.describe()}"]
        if misses_long_runs(self.hunt.settings(), self.exercised.moves):
            lines.append(NO_LONG_RUN)
        return lines

    def footer(self) -> list[str]:
        return [*super().footer(), *self.exercised_lines()]

    def omissions(self) -> Iterator[str]:
        for line in (*self.exercised_lines(), *self.judged_lines(), *self.unreached):
            yield f"{self.hunt.config.protocol_name}: {line}"

    def explain(self, name: str, expectation: str) -> str:
        lines = [super().explain(name, expectation)]
        if (finding := self.finding(name)) is not None:
            lines.append(f"cause: {finding.cause_sentence()}")
            if finding.cause.functions:
                lines.append(f"its trace runs {', '.join(finding.cause.functions)}")
            lines.append(scenario_text(finding, lines))
        return "\n".join(lines)

    def why_regression(self, name: str) -> str | None:
        """Return why a hunt of regressions does not clear a property, or None if it does."""
        if self.finding(name) is not None:
            return self.explain(name, "which is a regression")
        if (finding := best_finding(self.findings, name)) is None:
            return None
        lines = [f"{name} is violated, and may be a regression", str(finding.trace or "")]
        lines.append(scenario_text(finding, lines))
        command = f"roamcheck check FILE --protocol {finding.scenario.protocol} --property {name}"
        lines.append(f"to check the base, save this scenario and run: {command}")
        return "\n".join(filter(None, lines))

    def blame_lines(self) -> list[str]:
        blames = {finding.blame for finding in self.findings}
        if self.inherited_runs:
            inherited = plural(self.inherited_runs, "run")
            base = self.hunt.config.protocol
            return [f"{inherited} ended at a failure that the base, {base}, has too"]
        if self.cut_short_runs and "inherited" in blames and "own" not in blames:
            return [self.masking_note(), "--regressions sets the inherited failures aside"]
        return []

    def masking_note(self) -> str:
        config = self.hunt.config
        owner = "mutant" if config.variant is None else "variant"
        note = f"no failure is shown to be the {owner}'s own, but inherited ones can hide it"
        if replace(config, readings=AMENDED).reading_values() != config.reading_values():
            note += "; --readings amended may remove some of them"
        return note
