"""Hold and format the result of a hunt, or of a check of scopes.

The result has a verdict for each property, counts of the runs, and findings.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from roamcheck.checker.core.results.result import Result
from roamcheck.checker.counterexamples.wording.display import display_name
from roamcheck.checker.support.facts import Fact, as_coverage, as_fact, coverage_line, detail
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.ending import Ending, Word

from .findings import Finding, FindingFiles, best_finding
from .samples import Sample

MAX_NAMED_SEEDS = 6  # the JSON has all


def unexamined_text(seeds: Sequence[int]) -> str:
    """Name the seeds whose long bursts have failed, and the options that examine the first."""
    named = ", ".join(f"seed {seed}" for seed in seeds[:MAX_NAMED_SEEDS])
    more = ", …" if len(seeds) > MAX_NAMED_SEEDS else ""
    advice = f"to examine one, run it alone with --seed {seeds[0]} --seeds 1"
    return f"{named}{more} failed in a long burst, not examined; {advice}"


@dataclass(frozen=True, repr=False, kw_only=True)
class SeedResult[F: Finding](Result):
    """The result of a hunt. `result[name]` has the verdict of that property's best finding.

    Attributes:
        findings: The shrunk failures, the best first. Each has a `seed`, a `cause` and a `trace`,
            and the `scenario` or `graph` that it was shrunk to.
        failing_runs: How many runs violated each property. A run may count for several.
        cut_short_runs: The runs that a failure of any property has ended.
        shrunk_runs: The failing runs that were shrunk.
        unexamined_seeds: The seeds of failing long bursts that were left unconfirmed.
        inherited_runs: With `regressions`, the failing runs that the unchanged protocol fails too.
            `failing_runs` leaves them out.
        judged_runs: For each property, the runs that could have shown it to be false.
    """

    findings: tuple[F, ...]
    failing_runs: Mapping[str, int]
    cut_short_runs: int
    shrunk_runs: int
    unexamined_seeds: tuple[int, ...] = ()
    inherited_runs: int = 0
    unfinished_runs: int = 0  # the runs whose steps ran out
    judged_runs: Mapping[str, int] = field(default_factory=dict)
    samples: Mapping[str, Sample] = field(default_factory=dict)
    notes: tuple[str, ...] = ()  # the last lines of the footer
    # Only a hunt of a user's network sets these.
    restless_runs: int = 0  # runs that waited in vain for `on_rest` after their last move
    reached_goals: tuple[str, ...] = ()
    unreached_goals: tuple[str, ...] = ()

    @property
    def is_applicable(self) -> bool:
        return True

    def finding(self, name: str) -> F | None:
        """Return the best finding for the property `name`, which gives its verdict, or None."""
        return best_finding(self.findings, name)

    def outcome_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        return super().outcome_json(paths) | {
            "runs": self.stats.examples,
            "failing_runs": dict(self.failing_runs),
            "cut_short_runs": self.cut_short_runs,
            "shrunk_runs": self.shrunk_runs,
            **({"unexamined_seeds": [*self.unexamined_seeds]} if self.unexamined_seeds else {}),
            "unfinished_runs": self.unfinished_runs,
            "judged_runs": dict(self.judged_runs),
            "findings": [finding.to_json(FindingFiles()) for finding in self.findings],
        }

    def cells_of(self, name: str) -> tuple[str, str, str]:
        verdict, length, details = super().cells_of(name)
        if name in self.samples:  # the footer says once how many runs were cut short
            details = f"{self.samples[name].seen} in {self.sampled_runs(name)}"
        return verdict, length, details

    def sampled_runs(self, name: str) -> str:
        """Return how many runs back a property's verdict, as a text such as "12 runs".

        For a pass, only the runs that could have shown a violation count. "Not violated in 3 of 12
        runs" would read as nine violations.
        """
        sample = self.samples[name]
        judged = self.judged_runs.get(name, self.stats.examples)
        if sample.is_of_goal or judged == self.stats.examples:
            return sample.runs
        return plural(judged, "run")

    def culprit(self) -> str | None:
        """Return the failed property to report, preferring that of the best finding."""
        names = (each.name for each in self.findings if each.name in self.properties)
        failed = (name for name in names if self[name].failed and self[name].required)
        return next(failed, None) or super().culprit()

    def failure_facts(self, name: str) -> list[str]:
        finding = self.finding(name) or best_finding(self.findings, name)
        facts = finding.facts() if finding else []
        if self.unexamined_seeds:
            facts.append(Fact("skipped", unexamined_text(self.unexamined_seeds)))
        return [*facts, *super().failure_facts(name)]

    def ending_about(self, name: str | None, word: Word) -> Ending:
        """Return the report's closing block, with the assumptions of the failing run.

        These may differ from the heading's, which are for the smallest network with its usual
        bounds.
        """
        ending = super().ending_about(name, word)
        finding = self.finding(name) if name and self[name].failed else None
        if finding is None or (own := finding.assumptions()) is None:
            return ending
        usual = self.system.fault_model_lines()[0]
        facts = [
            as_fact(f).reworded(own.label, own.text) if f == usual else f for f in ending.facts
        ]
        return ending._replace(facts=facts)

    def explain(self, name: str, expectation: str) -> str:
        return super().explain(display_name(name, self.system), expectation)

    def omissions(self) -> Iterator[str]:
        """Yield the lines of pytest's summary on what a pass has left untested."""
        return iter(())

    def footer(self) -> list[str]:
        lines = super().footer()
        if self.failing_runs:
            total = plural(self.cut_short_runs - self.inherited_runs, "run")
            counts = ", ".join(
                f"{display_name(name, self.system)} in {count:,}"
                for name, count in self.failing_runs.items()
            )
            lines.append(detail("runs", f"{total} failed ({counts}); {self.shrunk_runs:,} shrunk"))
            if self.samples:
                masking = "a run ends at its first failure, which can hide others"
                lines.append(coverage_line("runs", masking))
        return [*lines, *self.blame_lines(), *self.judged_lines(), *map(as_coverage, self.notes)]

    def judged_lines(self) -> Iterator[str]:
        judged = {self.system.label(name): runs for name, runs in self.judged_runs.items()}
        for text in untested_texts(judged, self.stats.examples, self.cut_short_runs):
            yield coverage_line("untested", text)

    def blame_lines(self) -> list[str]:
        return []


def untested_texts(judged: Mapping[str, int], runs: int, cut_short: int) -> Iterator[str]:
    """Say which properties some runs could not test, apart from the runs that a failure ended.

    `judged` counts the runs that could have violated each property. The text counts the others,
    since "delivered in 29 of 40 runs" would read as 11 losses.
    """
    by_count: dict[int, list[str]] = {}
    for name, count in judged.items():
        if 0 < count < runs - cut_short:
            by_count.setdefault(count, []).append(name)
    for count, names in by_count.items():
        subject = f"the {'properties' if names[1:] else 'property'} {', '.join(names)}"
        yield f"{runs - count:,} of {runs:,} runs could not test {subject}"
