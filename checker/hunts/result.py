"""The result of a hunt: a verdict for each property, its findings, and the counts of its runs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Generic

from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.verdicts.stats import Stats
from roamcheck.checker.core.verdicts.verdict import HoldsWithin

from .interface import F, FindingFiles, best_finding
from .samples import Sample

LEAST_SHARING = 3  # to merge fewer rows saves too little for the loss of their names


@dataclass(frozen=True)
class HuntStats(Stats):
    """A hunt stores no states, and its runs have no default limit."""

    def extent(self) -> str:
        assert self.sampling is not None
        runs = f"{plural(self.examples, 'run')} {self.sampling.method}"
        steps = f"{plural(self.transitions, 'step')}, the longest run {self.depth:,}"
        return f"{runs}, seed {self.sampling.seed}: {steps}"


@dataclass(frozen=True, repr=False, kw_only=True)
class SeedResult(Result, Generic[F]):
    """What either kind of hunt found. `result[name]` has the best of that property's `findings`.

    Attributes:
        findings: The shrunk failures, the best first. Each has a `seed`, a `cause` and a `trace`,
            and the `scenario` or `graph` that it was shrunk to.
        failing_runs: How many runs violated each property. A run counts for each that it violates.
        cut_short_runs: The runs that a failure of any property has ended.
        shrunk_runs: The failing runs that were shrunk.
        inherited_runs: With `regressions`, the failing runs that the base fails too. `failing_runs`
            leaves them out.
        judged_runs: For each property, the runs that could have shown it to be false.
    """

    findings: tuple[F, ...]
    failing_runs: Mapping[str, int]
    cut_short_runs: int
    shrunk_runs: int
    inherited_runs: int = 0
    unfinished_runs: int = 0  # their steps ran out
    judged_runs: Mapping[str, int] = field(default_factory=dict)
    samples: Mapping[str, Sample] = field(default_factory=dict)
    notes: tuple[str, ...] = ()  # the last lines of the footer
    # Only a network has these.
    restless_runs: int = 0  # `on_rest` could not happen after their last move
    reached_goals: tuple[str, ...] = ()
    unreached_goals: tuple[str, ...] = ()

    @property
    def is_applicable(self) -> bool:
        return True

    def finding(self, name: str) -> F | None:
        """Return the finding from which a property has its verdict."""
        return best_finding(self.findings, name)

    def outcome_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        return super().outcome_json(paths) | {
            "runs": self.stats.examples,
            "failing_runs": dict(self.failing_runs),
            "cut_short_runs": self.cut_short_runs,
            "shrunk_runs": self.shrunk_runs,
            "unfinished_runs": self.unfinished_runs,
            "judged_runs": dict(self.judged_runs),
            "findings": [finding.to_json(FindingFiles()) for finding in self.findings],
        }

    def cells_of(self, name: str) -> tuple[str, str, str]:
        verdict, length, details = super().cells_of(name)
        if name in self.samples:  # the footer says once how many runs were cut short
            details = str(self.samples[name])
        return verdict, length, details

    def sharing_row(self) -> list[str]:
        """Return the properties whose equal rows would bury a violation, as after `--first`."""
        if not any(self[name].failed for name in self):
            return []
        names = [name for name in self if isinstance(self[name].verdict, HoldsWithin)]
        are_equal = len({self.cells_of(name) for name in names}) == 1
        return names if are_equal and len(names) >= LEAST_SHARING else []

    def row_names(self) -> list[str]:
        sharing = self.sharing_row()
        return [name for name in super().row_names() if name not in sharing]

    def rows(self) -> list[tuple[str, ...]]:
        rows = super().rows()
        if sharing := self.sharing_row():
            rows.append((f"{len(sharing)} others", *self.cells_of(sharing[0])))
        return rows

    def omissions(self) -> Iterator[str]:
        """Yield the lines of pytest's summary on what a pass has left untested."""
        return iter(())

    def footer(self) -> list[str]:
        lines = super().footer()
        if self.failing_runs:
            total = plural(self.cut_short_runs - self.inherited_runs, "run")
            counts = ", ".join(f"{name} in {count:,}" for name, count in self.failing_runs.items())
            lines.append(f"{total} failed ({counts}); {self.shrunk_runs:,} shrunk")
            if self.samples:
                lines.append("a run ends at its first failure, which can hide others")
        return [*lines, *self.judged_lines(), *self.blame_lines(), *self.notes]

    def judged_lines(self) -> Iterator[str]:
        runs = self.stats.examples
        for name, count in self.judged_runs.items():
            if 0 < count < runs - self.cut_short_runs:
                yield f"{self.system.label(name)} was judged in {count:,} of {runs:,} runs"

    def blame_lines(self) -> list[str]:
        return []
