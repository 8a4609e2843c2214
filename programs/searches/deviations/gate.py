"""`check --deviations K`: decide what all executions with up to K deviations say of each property.

That nothing has failed is not enough to pass. The levels must be complete, and must have put the
property to the test. Even then it holds only within bounds, which the verdict names.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from math import inf
from time import process_time

from roamcheck.checker.core.check import Check
from roamcheck.checker.core.diagnosis.run import log_note
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.core.verdicts.findings import NO_COUNTS
from roamcheck.checker.core.verdicts.stats import Stats
from roamcheck.checker.core.verdicts.unreached import Caveat
from roamcheck.checker.core.verdicts.verdict import (
    LIVENESS_KINDS,
    NO_INITIAL_STATE,
    Exploration,
    Holds,
    HoldsWithin,
    Unknown,
    Verdict,
)
from roamcheck.checker.explorer.sampling.live_runs import Ending
from roamcheck.checker.explorer.sampling.sampler import Sampler
from roamcheck.checker.explorer.sampling.search import with_discoveries
from roamcheck.model.interface import Model, Property, PropertyKind, StepKind
from roamcheck.nodes.learned import NOTHING_LEARNED, RebuildWith
from roamcheck.programs.live.planned.execution import End
from roamcheck.programs.searches.random_runs import ProgramRuns
from roamcheck.programs.timing import LONG_DELAYS

from .driver import ENGINE, Driver, found_verdicts
from .epilogue import SearchWithEpilogues
from .scrutiny import Evidence, ScrutinizedRuns

CPU_SECONDS_BEFORE_NOTE = 30
TOO_FAR = (
    "to get there, shorten that time in the model or slow down the faster loops; to leave it out,"
    " set clock_limit"
)


class DeviationCheck(Check):
    def run(self) -> Result:
        assert self.options.deviations is not None
        gate = Gate.of_check(self, self.options.deviations, self.progress)
        return gate.with_crash_trace(gate.take_turn())


class Gate(Driver):
    """Runs all levels in one turn, and gives every property a verdict."""

    search_class = SearchWithEpilogues
    search: SearchWithEpilogues

    @cached_property
    def evidence(self) -> Evidence:
        return Evidence()

    @cached_property
    def note_due(self) -> float:
        return process_time() + CPU_SECONDS_BEFORE_NOTE

    @property
    def is_complete(self) -> bool:
        is_disturbed = self.is_interrupted or self.obstacle is not None
        return self.search.completed_level == self.search.limit and not is_disturbed

    def make_runs(self, sampler: Sampler) -> ProgramRuns:
        return ScrutinizedRuns(self.builder, sampler, self.leads, self.evidence)

    def advance(self, runs: ProgramRuns) -> None:
        assert isinstance(runs, ScrutinizedRuns)
        if process_time() >= self.note_due and self.executions:
            self.note_due = inf
            log_note(self.workload())
        earlier = self.search.latest
        super().advance(runs)
        latest = self.search.latest
        if latest is None or latest is earlier:
            return
        runs.scrutinize(latest.run, self.executions)
        if runs.executor.trusts_properties and self.evidence.properties_write:
            self.search = self.search_class(self.search.limit)
            self.leads.by_seed.clear()
            raise RebuildWith(NOTHING_LEARNED)

    def workload(self) -> str:
        """Say how much is left and what shortens it. A CI log has no spinner to tell."""
        note = (
            f"level {self.search.level} has run {self.position()}, of up to {self.longest:,} steps"
        )
        if places := sorted({site[0] for site in self.search.root.habits.endless}):
            note += (
                f". Endless timers from {', '.join(places)} lengthen them, unless clock_limit or"
                " dormant_timers stops those"
            )
        return note

    def result_of(self, sampler: Sampler, ending: Ending) -> Result:
        model = sampler.model
        if self.is_complete and not self.evidence.has_states:
            self.obstacle = NO_INITIAL_STATE.why
        verdicts = {prop.name: self.verdict(prop) for prop in model.properties}
        if NO_EXCEPTION in self.search.doubts:
            verdicts[NO_EXCEPTION] = Unknown(self.search.doubts[NO_EXCEPTION])
        verdicts |= found_verdicts(sampler, ending)
        stats = Stats(
            transitions=self.steps,
            depth=self.longest,
            complete=self.is_complete,
            interrupted=self.is_interrupted,
            stopped=self.obstacle,
            seconds=sampler.elapsed,
            bounds=" and ".join([f"deviations={self.search.limit}", *sorted(self.search.bounds)]),
            deviations=self.search.limit,
            levels=self.levels(),
            notes=(*longer_delays(self.search.limit),),
        )
        # With this, a `holds` gets the same warnings as after a search of states.
        exploration = Exploration(
            NO_COUNTS,
            verdicts,
            complete=stats.complete,
            interrupted=stats.interrupted,
            seconds=stats.seconds,
            steps_by_action={},
            unfired=tuple(self.missed_moves(model)),
        )
        self.builder.verify()  # the deferred guards may add warnings
        result = make_result(self.builder, ENGINE, model, verdicts, stats, exploration=exploration)
        if (unseen := self.search.warning) is not None:
            result = replace(result, warnings=(*result.warnings, Caveat(f"{unseen}; {TOO_FAR}")))
        return with_discoveries(result, sampler)

    def missed_moves(self, model: Model) -> Iterator[int]:
        """Yield the listed moves that no execution has taken. An optional one is a deviation."""
        for index, step in enumerate(model.steps):
            is_taken = (step.action, step.arguments) in self.evidence.steps
            if step.kind is StepKind.ENVIRONMENT and not is_taken:
                yield index

    def verdict(self, prop: Property) -> Verdict:
        """Return the verdict on a property of which no execution has given a trace."""
        search = self.search
        kind = prop.kind
        if kind is PropertyKind.REACHABILITY:  # more deviations may reach it
            return Unknown(f"not reached in {self.levels()}")
        if (why := self.obstacle or search.doubts.get(prop.name)) is not None:
            return Unknown(why)
        if not self.is_complete:
            return HoldsWithin(str(self.levels()))
        is_declared = prop.name != NO_EXCEPTION
        has_end = search.endings[End.REST] or search.endings[End.CALM]
        if kind is PropertyKind.QUIESCENT and is_declared and not has_end:
            return Unknown("not checked: no execution comes to rest or becomes calm")
        if kind in LIVENESS_KINDS and search.endings[End.CUT_OFF] == self.executions:
            return Unknown("every execution leaves the bounds")
        endless = search.endings[End.CALM] + search.endings[End.STEP_BOUND]
        if kind is PropertyKind.TERMINATION and endless:
            return Unknown(f"{plural(endless, 'execution')} did not come to rest")
        if kind is PropertyKind.LEADS_TO and prop.name not in self.evidence.triggered:
            return Holds("its premise never holds")
        return Holds()


def longer_delays(limit: int) -> Iterator[str]:
    """Say which timeouts no delay was long enough to fire, which a count does not suggest."""
    if 0 < limit <= len(LONG_DELAYS):
        yield f"a delay of more than {LONG_DELAYS[limit - 1]} s needs --deviations {limit + 1}"
