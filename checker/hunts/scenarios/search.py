"""Hunt a protocol of the papers, or a variant, whose inherited failures can be set aside."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from roamcheck.checker.core.verdicts.verdict import NotApplicable, Verdict
from roamcheck.checker.hunts.search import SeedSearch

from .blame import own_failures
from .findings import ScenarioHunter, SeedFinding
from .hunter import Hunter
from .result import HuntResult, decisive
from .runs import Run
from .system import HuntSystem, require_base, review_mutants


class HuntSearch(SeedSearch[Run, SeedFinding, HuntResult]):
    def __init__(self, system: HuntSystem, **options: Any) -> None:
        require_base([system.hunt])
        review_mutants([system.hunt])
        self.system = system
        self.regressions = system.hunt.regressions
        self.inherited = 0  # the runs that `regressions` has set aside
        self.protocol = Hunter(system.hunt)
        super().__init__(ScenarioHunter(self.protocol), system.hunt.strategy, **options)

    def count_failures(self, seed: int, run: Run) -> None:
        if self.regressions:
            run = replace(run, failures=own_failures(self.protocol, run))
        if run.failures:
            super().count_failures(seed, run)
        else:
            self.inherited += 1

    def decisive(self) -> list[SeedFinding]:
        return decisive(self.system.hunt, self.best_first())

    def result(self, interrupted: bool) -> HuntResult:
        result = self.result_as(HuntResult, self.system, self.system.config.properties, interrupted)
        return replace(result, inherited_runs=self.inherited)

    def verdict_without_finding(self, name: str, claim: str = "not violated") -> Verdict:
        config = self.system.config
        if name in config.properties and (why := config.not_applicable(name)):
            return NotApplicable(why)
        return super().verdict_without_finding(name, "no regression" if self.regressions else claim)
