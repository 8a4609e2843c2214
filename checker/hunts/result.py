"""Hold the result of a hunt, under the path that the manual gives, and the counts of its runs."""

from __future__ import annotations

from dataclasses import dataclass

from roamcheck.checker.families.result import SeedResult as SeedResult
from roamcheck.checker.support.facts import detail
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.stats import Stats


@dataclass(frozen=True)
class HuntStats(Stats):
    """The counts of a hunt's runs and steps. Unlike an exhaustive search, it stores no states."""

    def extent(self) -> str:
        assert self.sampling is not None
        runs = f"{plural(self.examples, 'run')} {self.sampling.method}"
        steps = f"{plural(self.transitions, 'step')}, the longest run {self.depth:,}"
        return f"{runs}, seed {self.sampling.seed}: {steps}"

    def summary(self) -> list[str]:
        """Return the summary lines, with the counts of runs and steps marked as a detail.

        The heading already has the bounds of each run.
        """
        counts, *others = super().summary()
        return [detail("searched", counts), *others]
