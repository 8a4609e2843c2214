"""Report the result of a hunt of a publish/subscribe protocol.

A variant's finding is a regression if the base passes, and inherited if it fails.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from roamcheck.checker.core.results.result import PropertyResult
from roamcheck.checker.families.findings import best_finding
from roamcheck.checker.families.long_bursts import growth_note
from roamcheck.checker.families.result import SeedResult
from roamcheck.checker.families.sizes import Peaks
from roamcheck.checker.support.facts import Fact, coverage_line, labelled
from roamcheck.checker.support.text import plural
from roamcheck.model.papers.scenario import to_toml
from roamcheck.spec.readings import AMENDED

from .findings import SeedFinding
from .hunt import Hunt, long_run_note, misses_long_runs
from .system import HuntSystem

MAX_MOVES = 10  # a longer scenario is printed only on request; a move takes about six lines


def decisive(hunt: Hunt, findings: Iterable[SeedFinding]) -> list[SeedFinding]:
    """Return the findings that decide verdicts: all, or only regressions under `--regressions`."""
    return [each for each in findings if not hunt.regressions or each.blame == "own"]


@dataclass(frozen=True, repr=False, kw_only=True)
class HuntResult(SeedResult[SeedFinding]):
    """The result of a hunt of a bundled protocol, or of a user's variant of one."""

    exercised: Peaks | None = None  # the largest sizes reached; None if no run was made
    # The user's fields that kept growing while one move was repeated, with the number of repeats.
    still_growing: Mapping[str, int] = field(default_factory=dict)

    @property
    def hunt(self) -> Hunt:
        assert isinstance(self.system, HuntSystem)
        return self.system.hunt

    def finding(self, name: str) -> SeedFinding | None:
        return best_finding(decisive(self.hunt, self.findings), name)

    def failure_facts(self, name: str) -> list[str]:
        """Return the rows about a failed property, without a `base` row that is untrue of it.

        A run can violate several properties, but a finding's `base` is about the first. What the
        base does with a bundled property says nothing about one that the user added, or vice versa.
        """
        facts = super().failure_facts(name)
        finding = self.finding(name) or best_finding(self.findings, name)
        added = self.hunt.config.added_properties
        if finding is None or (name in added) == (finding.name in added):
            return facts
        return [each for each in facts if not (isinstance(each, Fact) and each.label == "base")]

    def outcome_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        inherited = {"inherited_runs": self.inherited_runs} if self.hunt.regressions else {}
        exercised = self.exercised and self.exercised._asdict()
        sizes = {"exercised": exercised, "still_growing": sorted(self.still_growing)}
        return super().outcome_json(paths) | inherited | sizes

    def exercised_lines(self) -> list[str]:
        if self.exercised is None or self.findings:
            return []
        lines: list[str] = [Fact("exercised", self.exercised.describe())]
        if misses_long_runs(self.hunt.settings(), self.exercised.moves):
            config = self.hunt.config
            note = long_run_note(config.protocol, config.reading_values(), self.inherited_runs)
            lines.append(labelled("untested", note))
        if self.still_growing:
            repeats = min(self.still_growing.values())
            lines.append(Fact("note", growth_note(self.still_growing, repeats)))
        return lines

    def footer(self) -> list[str]:
        return [*super().footer(), *self.exercised_lines()]

    def omissions(self) -> Iterator[str]:
        for line in (*self.exercised_lines(), *self.judged_lines(), *self.unreached):
            yield f"{self.hunt.config.protocol_name}: {line}"

    def explained_by(self, name: str) -> PropertyResult:
        """Return the outcome to show for a property.

        With `--regressions`, it may be a failure that the verdict ignores, since it is not known to
        be a regression.
        """
        finding = best_finding(self.findings, name)
        if finding is not None and self.finding(name) is None:
            return finding.outcome_for(name)
        return super().explained_by(name)

    def assertion_text(self, problems: Mapping[str, str], is_verbose: bool = False) -> str:
        """Return a failed test's message. Add the scenario if `is_verbose`, or if it is unknown
        whether the base fails too.
        """
        text = super().assertion_text(problems, is_verbose)
        name = next(iter(problems))
        finding = self.finding(name) or best_finding(self.findings, name)
        if finding is None or not (is_verbose or finding.blame == "undecided"):
            return text
        if not is_verbose and (count := len(finding.scenario.moves)) > MAX_MOVES:
            shows = "`roamcheck hunt` saves it, and the fixture prints it under `pytest -v`"
            return f"{text}\n\nits scenario has {count:,} moves: {shows}"
        text += f"\n\nits scenario:\n\n{to_toml(finding.scenario)}"
        if finding.blame == "undecided":
            options = f"--protocol {finding.scenario.protocol} --property {name}"
            text += (
                f"\nto check the base, save this scenario and run: roamcheck check FILE {options}"
            )
        return text

    def why_regression(self, name: str) -> str | None:
        """Return why the property has, or may have, a regression. None if it has none."""
        base = self.hunt.config.protocol
        if best_finding(self.findings, name) is None:
            return None
        is_added = name in self.hunt.config.added_properties
        if self.finding(name) is not None:
            why = f"which is a regression: {base} survives these steps"
            return self.explain(name, "and is a property that you added" if is_added else why)
        if is_added:
            return f"{name}, a property that you added, is violated"
        return f"{name} is violated, and may be a regression: {base} is undecided there"

    def no_regression_text(self) -> str:
        """Return the text for a hunt with `--regressions` that has found none."""
        config = self.hunt.config
        changed = config.protocol_name if config.variant else f"the mutant {self.hunt.mutant}"
        return f"{changed} breaks nothing that works in {config.protocol}"

    def blame_lines(self) -> list[str]:
        blames = {finding.blame for finding in self.findings}
        if self.inherited_runs:
            inherited = plural(self.inherited_runs, "run")
            base = self.hunt.config.protocol
            line = f"{inherited} counted only up to a failure that {base} has too"
            return [coverage_line("runs", line)]
        if self.cut_short_runs and "inherited" in blames and "own" not in blames:
            advice = self.masking_note(), "--regressions sets the inherited failures aside"
            return [labelled("base", line) for line in advice]
        return []

    def masking_note(self) -> str:
        config = self.hunt.config
        owner = "mutant" if config.variant is None else "variant"
        note = f"no failure is shown to be the {owner}'s own, but inherited ones can hide it"
        if replace(config, readings=AMENDED).reading_values() != config.reading_values():
            note += "; our fixes in --readings amended may remove some of them"
        return note
