"""Run the levels of deviations for a command, in one turn or in several, and keep what they find.

Deviations need a model of their own, in which all clocks advance together. So they have their own
builder, and share only results with an exhaustive search or random runs. Each trace carries the
system on which it replays.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from sys import maxsize
from time import monotonic
from typing import Self

from roamcheck.checker.core.check import Check
from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.core.networks.builder import NetworkBuilder, place_of
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.early import Announcer, ViolationListener
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.core.support.interrupts import defer_interrupts
from roamcheck.checker.core.system.system import System, Uses
from roamcheck.checker.core.verdicts.findings import Findings
from roamcheck.checker.core.verdicts.levels import Levels
from roamcheck.checker.core.verdicts.stats import Stats
from roamcheck.checker.core.verdicts.verdict import Progress, Unknown, Verdict, Violated
from roamcheck.checker.explorer.sampling.live_runs import Ending, Memory, fails_to_start
from roamcheck.checker.explorer.sampling.sampler import (
    NeedsGraph,
    Sampler,
    SamplingProgress,
    StopSampling,
)
from roamcheck.checker.explorer.sampling.search import decisive_properties, with_discoveries
from roamcheck.checker.explorer.sampling.weights import constant
from roamcheck.model.interface import Model
from roamcheck.nodes.learned import ANY_DELAYS
from roamcheck.programs.live.confirmation.leads import Leads
from roamcheck.programs.live.planned.execution import End
from roamcheck.programs.live.planned.routine import CALM_BOUND
from roamcheck.programs.searches.crash_traces import with_crash_trace
from roamcheck.programs.searches.random_runs import ProgramRuns

from .levels import DeviationSearch

ENGINE = "deviations"  # as results and traces name it
SPARE_STEPS = 50_000  # for a repeated search, since `steps` omits those that are taken twice
UNRELIABLE = "the programs do not run on live objects as they do under the guards"
ENDINGS = {
    End.REST: "at rest",
    End.CALM: "calm",
    End.STEP_BOUND: "at the bound on steps",
    End.CUT_OFF: "at a bound of the model",
    End.FAILURE: "in a failure",
    End.EXCEPTION: "in an exception",
    End.UNSETTLED: "unsettled",
    End.LOST: "off their plan",
}


class Driver:
    """Explores the executions of `system` with up to `limit` deviations."""

    search_class = DeviationSearch

    def __init__(
        self,
        system: System,
        limit: int,
        *,
        first: bool,
        show: Callable[[str], None],
        on_violation: ViolationListener | None,
    ) -> None:
        """`first` ends a turn at a violation. `show` gets the progress in words."""
        builder = system.builder()
        assert isinstance(builder, NetworkBuilder)
        builder.prepare(Uses(merged_dicts=False))  # which forgets what another search has learned
        builder.system = builder.system.with_learned(ANY_DELAYS)
        self.builder = builder
        self.search = self.search_class(limit)
        self.first = first
        self.show = show
        self.leads = Leads()
        self.findings = Findings(on_unconfirmed=on_violation)
        self.announcer = None
        if on_violation is not None and not first:
            self.announcer = Announcer(builder, self.findings, on_violation, ENGINE)
        # What all turns have done. `found` also has suspicions and unconfirmed failures.
        self.found: dict[str, PropertyResult] = {}
        self.disagreements: tuple[str, ...] = ()
        self.latest: Result | None = None
        self.steps = 0
        self.longest = 0
        self.seconds = 0.0
        self.is_interrupted = False
        self.obstacle: str | None = None  # why no further execution can be run

    @classmethod
    def of_check(cls, check: Check, limit: int, observe: Observer | None) -> Self:
        """Return a driver that reports its violations to the caller of a check."""
        began = monotonic()

        def show(task: str) -> None:
            if observe is not None:  # it has no states to count
                observe(Progress(0, 0, frontier=0, depth=0, seconds=monotonic() - began, task=task))

        return cls(
            check.builder.system,
            limit,
            first=check.options.first,
            show=show,
            on_violation=check.on_violation,
        )

    @property
    def executions(self) -> int:
        return self.search.done.total()

    @property
    def is_over(self) -> bool:
        return self.search.is_finished or self.obstacle is not None

    @property
    def has_violation(self) -> bool:
        return any(prop.failed and prop.required for prop in self.found.values())

    @property
    def decided(self) -> set[str]:
        """The properties that have a counterexample or a witness."""
        return {name for name, prop in self.found.items() if not prop.undecided}

    def levels(self) -> Levels:
        search = self.search
        highest = max(+search.done, default=0)
        completed = search.completed_level
        return Levels(
            # Without a limit, the levels beyond the last that has executions are not worth naming.
            completed=None if completed < 0 else highest if completed == maxsize else completed,
            executions=tuple(search.done[level] for level in range(highest + 1)),
            endings={how: count for end, how in ENDINGS.items() if (count := search.endings[end])},
            calm_bound=CALM_BOUND,
        )

    def take_turn(
        self,
        goes_on: Callable[[], bool] = lambda: True,
        seconds: float | None = None,
        skipped: Collection[str] = (),
    ) -> Result:
        """Run executions while `goes_on()`, for all properties but the `skipped` ones."""
        began = monotonic()
        self.leads = Leads()
        skipped = {*skipped, *self.decided}

        def attempt(model: Model) -> Result:
            sampler = self.make_sampler(model, seconds, skipped)
            sampler.start_time = began
            return self.result_of(sampler, self.explore(sampler, goes_on))

        result = self.builder.with_model(attempt)
        self.seconds += monotonic() - began
        self.found |= result.properties
        self.disagreements += result.disagreements
        self.latest = result
        return result

    def make_sampler(
        self, model: Model, seconds: float | None, skipped: Collection[str]
    ) -> Sampler:
        if self.announcer is not None:
            self.findings.listener = partial(self.announcer.announce, model)
        sampler = Sampler(
            model,
            examples=maxsize,
            seconds=seconds,
            observe=self.show_progress,
            findings=self.findings,
            stop_at=decisive_properties(self.builder.system, model) if self.first else frozenset(),
        )
        sampler.pending -= {index for index, name in sampler.names.items() if name in skipped}
        return sampler

    def show_progress(self, progress: SamplingProgress) -> None:
        self.show(f"level {self.search.level}, {progress.activity or self.position()}")

    def position(self) -> str:
        search = self.search
        return f"{search.done[search.level]:,} of {search.known[search.level]:,} executions"

    def make_runs(self, sampler: Sampler) -> ProgramRuns:
        return ProgramRuns(self.builder, sampler, Memory(), self.leads)

    def explore(self, sampler: Sampler, goes_on: Callable[[], bool]) -> Ending:
        """Run executions on one build of the model. Raises RebuildModel, ModelError."""
        runs = None if fails_to_start(sampler.model) else self.make_runs(sampler)
        try:
            with defer_interrupts(), suppress(StopSampling):
                if runs is None:
                    self.obstacle = "a node raises while it starts"
                    sampler.sample(0, lambda _: constant(None))  # the only run there is
                else:
                    self.run_executions(runs, goes_on)
        except KeyboardInterrupt:
            self.is_interrupted = True
        if sampler.error is not None:
            raise sampler.error
        ending = Ending() if runs is None else runs.finish()
        self.is_interrupted |= ending.is_interrupted
        return ending

    def run_executions(self, runs: ProgramRuns, goes_on: Callable[[], bool]) -> None:
        sampler = runs.sampler
        sampler.run_count = self.executions
        while not self.is_over and goes_on():
            sampler.require_budget()
            sampler.pause()
            earlier_steps = sampler.steps
            try:
                self.advance(runs)
            except NeedsGraph:
                self.obstacle = UNRELIABLE
            finally:
                self.steps += sampler.steps - earlier_steps
                self.longest = max(self.longest, sampler.max_depth)

    def advance(self, runs: ProgramRuns) -> None:
        self.search.advance(runs)

    def result_of(self, sampler: Sampler, ending: Ending) -> Result:
        """Return a result that has only the properties of which something was found."""
        self.findings.publish(is_urgent=True)  # the caller's own search may go on for long
        verdicts = found_verdicts(sampler, ending)
        result = make_result(self.builder, ENGINE, sampler.model, verdicts, Stats(complete=False))
        return with_discoveries(result, sampler)

    def with_crash_trace(self, result: Result) -> Result:
        """Add the warning and the trace, if an execution has only logged an exception."""

        def search(builder: NetworkBuilder) -> Result:
            limit = self.search.level
            again = type(self)(builder.system, limit, first=True, show=self.show, on_violation=None)
            again.builder.system = again.builder.system.with_learned(builder.system.learned)
            again.search.steps_left = 2 * self.steps + SPARE_STEPS
            return again.take_turn()

        if self.builder.class_nodes is None:  # it has had no turn
            return result
        return with_crash_trace(result, self.builder, search)

    def added_to(self, result: Result) -> Result:
        """Return another search's result with what the deviations have found.

        Their counterexample corrects a `holds`, since it may need clocks that advance together. It
        also replaces a shorter one, which is seldom as close to a natural run. But two exceptions
        may be two bugs.
        """
        properties = dict(result.properties)
        for name, prop in self.found.items():
            own = properties.get(name)
            if own is not None and own.failure is not None and prop.failed:
                if place(prop) not in map(place, properties.values()):
                    properties[f"{name}-{len(result.failures) + 1}"] = prop
            elif own is None or own.undecided or prop.failed or (prop.ok and not own.ok):
                properties[name] = prop
        is_interrupted = result.stats.interrupted or self.is_interrupted
        return replace(
            result,
            properties=properties,
            stats=replace(result.stats, levels=self.levels(), interrupted=is_interrupted),
        )


def place(prop: PropertyResult) -> str | None:
    """Return where the exception is raised in which a property's trace ends, if it does."""
    error = prop.failure.trace.steps[-1].error if prop.failure else None
    return None if error is None else place_of(error)


def found_verdicts(sampler: Sampler, ending: Ending) -> dict[str, Verdict]:
    """Return the strongest evidence for each property that has any."""
    return {
        **sampler.suspicions,
        **{name: Unknown(why) for name, why in sampler.disagreements.items()},
        **ending.unconfirmed,
        **{name: Violated(hit.counterexample) for name, hit in sampler.counterexamples.items()},
    }
