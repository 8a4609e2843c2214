"""Run the seeds of a hunt on one of the papers' protocols.

If the user has changed the protocol, `--regressions` ignores failures that the original has too.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from roamcheck.checker.families.samples import Sample, Seen
from roamcheck.checker.hunts.search import SeedSearch
from roamcheck.checker.papers.families.findings import SeedFinding, trace_of
from roamcheck.checker.papers.families.result import HuntResult, decisive
from roamcheck.checker.papers.families.runs import BrokerRun
from roamcheck.checker.papers.families.system import HuntSystem, require_base, review_mutants
from roamcheck.checker.verdicts.verdict import NotApplicable, Verdict
from roamcheck.nodes.warning_codes import CodedWarning
from roamcheck.spec.own import STRANDED

from .hunter import Hunter
from .scenario_hunter import ScenarioHunter


class HuntSearch(SeedSearch[BrokerRun, SeedFinding, HuntResult]):
    def __init__(self, system: HuntSystem, **options: Any) -> None:
        require_base([system.hunt])
        review_mutants([system.hunt])
        self.system = system
        self.regressions = system.hunt.regressions
        self.still_growing: dict[str, int] = {}
        # The earliest `BrokerRun.expiring` of any run: the steps up to it, and its doubt.
        self.expiring: tuple[BrokerRun, CodedWarning] | None = None
        self.launcher = Hunter(system.hunt)
        super().__init__(ScenarioHunter(self.launcher), system.hunt.strategy, **options)

    def count(self, seed: int, run: BrokerRun, is_cut_short: bool) -> None:
        super().count(seed, run, is_cut_short)
        self.totals.add_peaks(run.peaks)
        if run.expiring is not None:
            length, doubt = run.expiring
            if self.expiring is None or length < self.expiring[0].length:
                self.expiring = replace(run, steps=run.steps[:length]), doubt
        if run.long_burst is not None:
            self.still_growing |= dict.fromkeys(run.long_burst.growing, run.long_burst.length)

    def decisive(self) -> list[SeedFinding]:
        return decisive(self.system.hunt, self.best_first())

    def result(self, interrupted: bool) -> HuntResult:
        result = self.result_as(HuntResult, self.system, self.system.config.properties, interrupted)
        warnings = self.totals.warnings(result.warnings, excuses_unjudged=bool(self.failing_runs))
        traces = {}
        if self.expiring is not None and not (interrupted or self.findings):
            shown, doubt = self.expiring
            warnings = [doubt if each.code is doubt.code else each for each in warnings]
            with self.hunter.guarded():
                traces[STRANDED] = trace_of(self.launcher, shown, STRANDED)
        return replace(
            result,
            warning_traces=traces,
            warnings=tuple(warnings),
            exercised=self.totals.peaks,
            still_growing={**self.still_growing},
            unreached=self.totals.unreached_lines(
                has_failed=bool(self.failing_runs), inherited=self.inherited
            ),
        )

    def verdict_without_finding(
        self, name: str, seen: Seen = Seen.NOT_VIOLATED
    ) -> Verdict | Sample:
        config = self.system.config
        if name in config.properties and (why := config.not_applicable(name)):
            return NotApplicable(why)
        if self.regressions and name not in config.added_properties:
            seen = Seen.NO_NEW_VIOLATION if config.added_properties else Seen.NO_REGRESSION
        return super().verdict_without_finding(name, seen)
