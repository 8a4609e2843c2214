"""Run the search that tries all executions with a few delays or faults, and collect its findings.

The search goes level by level: first no deviation, then one, and so on. For each execution it
follows a plan. It can pause and resume, so that a command can let it take turns with another
search.

The two searches share results, but not a model, since only this one needs all nodes' clocks to
advance together. Each trace therefore records which version of the model it replays on. The model
is rebuilt whenever a step shows that it lacks something, such as a finer clock.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import inf
from sys import maxsize
from time import monotonic
from typing import Self

from roamcheck.checker.core.check import Check
from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.networks.builder import NetworkBuilder, place_of
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.early import Announcer, ViolationListener
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.core.system import System, Uses
from roamcheck.checker.executions.paths import SampledRun
from roamcheck.checker.hunts.sampling.live_runs import Ending, fails_to_start
from roamcheck.checker.hunts.sampling.sampler import (
    NeedsGraph,
    RunLedger,
    SamplingProgress,
    StopSampling,
)
from roamcheck.checker.hunts.sampling.search import decisive_properties, with_discoveries
from roamcheck.checker.support.forks import WorkerDied
from roamcheck.checker.support.interrupts import check_interrupt, defer_interrupts
from roamcheck.checker.verdicts.levels import Levels
from roamcheck.checker.verdicts.recorder import PathRecorder
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.verdict import Progress, Unknown, Verdict, Violated
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.learned import ANY_DELAYS, NOTHING_LEARNED, Learned, RebuildWith
from roamcheck.programs.live.confirmation.unconfirmed import UnconfirmedFailures
from roamcheck.programs.live.ending import CALM_BOUND
from roamcheck.programs.live.executor import CannotStart
from roamcheck.programs.live.planned.known_states import KnownStates
from roamcheck.programs.live.planned.plans import End
from roamcheck.programs.searches.crash_traces import with_crash_trace

from .epilogue import Epilogues
from .extra_checks import COMPARED, SearchCoverage
from .housekeeping import housekeeping_notes
from .levels import DeviationSearch
from .outcomes import PlanOutcome, outcome_of
from .progress import level_name, position, share_done
from .runner import PlanRunner, failing, failure_of
from .workers import PlanWorkers, knowledge

ENGINE = "deviations"  # as results and traces name it
# The steps added to the budget when `with_crash_trace` repeats the search. `Driver.steps` alone
# would be too few, since it omits executions that ran twice.
SPARE_STEPS = 50_000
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

    def __init__(
        self,
        system: System,
        *,
        limit: int,
        first: bool,
        show: Callable[[str, float], None],
        on_violation: ViolationListener | None,
        is_thorough: bool = False,
        workers: PlanWorkers | None = None,
    ) -> None:
        """Prepare the search. With `first`, a turn ends at the first violation.

        `show` gets the progress as text and as a fraction. With `is_thorough`, the driver also
        gathers the evidence that a verdict of `holds` needs.
        """
        builder = system.builder()
        assert isinstance(builder, NetworkBuilder)
        use_common_clock(builder)
        self.builder = builder
        self.limit = limit
        self.first = first
        self.show = show
        self.workers = workers
        self.coverage = SearchCoverage() if is_thorough else None
        self.epilogues = Epilogues() if is_thorough else None
        self.search = DeviationSearch(limit)
        self.learned: Learned | None = None  # the model's configuration when the search (re)started
        self.steps_left = inf  # a caller may lower this to save time for other searches
        self.unconfirmed = UnconfirmedFailures()
        self.recorder = PathRecorder(on_unconfirmed=on_violation)
        self.announcer = None
        if on_violation is not None and not first:
            self.announcer = Announcer(builder, self.recorder, on_violation, ENGINE)
        # The results of all turns so far. `found` includes suspected and unconfirmed failures.
        self.found: dict[str, PropertyResult] = {}
        self.disagreements: tuple[str, ...] = ()
        self.latest: Result | None = None
        self.steps = 0
        self.longest = 0
        self.housekeeping: tuple[str, ...] = ()  # advice on a library's busy timers
        self.seconds = 0.0
        self.is_interrupted = False
        self.obstacle: str | None = None  # why no further execution can be run

    @classmethod
    def of_check(
        cls,
        check: Check,
        limit: int,
        observe: Observer | None,
        *,
        is_thorough: bool = False,
        workers: PlanWorkers | None = None,
    ) -> Self:
        """Return a driver that reports its violations to the caller of a check."""
        began = monotonic()

        def show(task: str, share: float) -> None:
            if observe is not None:  # this search counts no states, hence the zeros
                seconds = monotonic() - began
                observe(Progress(0, 0, 0, depth=0, seconds=seconds, task=task, share_done=share))

        return cls(
            check.builder.system,
            limit=limit,
            first=check.options.first,
            show=show,
            on_violation=check.setup.on_violation,
            is_thorough=is_thorough,
            workers=workers,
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
        is_endless = search.endings[End.CALM] or search.endings[End.STEP_BOUND]
        return Levels(
            # An unlimited search that has finished reports its last nonempty level.
            completed=None if completed < 0 else highest if completed == maxsize else completed,
            executions=tuple(search.done[level] for level in range(highest + 1)),
            endings={how: count for end, how in ENDINGS.items() if (count := search.endings[end])},
            calm_count=search.endings[End.CALM],
            calm_bound=CALM_BOUND,
            times=tuple(search.times_tried()) if is_endless else None,
        )

    def take_turn(
        self,
        goes_on: Callable[[], bool] = lambda: True,
        seconds: float | None = None,
        skipped: Collection[str] = (),
        conclude: Callable[[RunLedger, Ending], Result] | None = None,
    ) -> Result:
        """Run executions while `goes_on()`, and check all properties but the `skipped` ones.

        `conclude` builds the returned result. By default, that lists only properties with a
        finding.
        """
        began = monotonic()
        self.unconfirmed = UnconfirmedFailures()
        skipped = {*skipped, *self.decided}

        def attempt(model: Model) -> Result:
            ledger = self.make_ledger(model, seconds, skipped)
            ledger.start_time = began
            return (conclude or self.result_of)(ledger, self.explore(ledger, goes_on))

        result = self.builder.with_model(attempt)
        self.seconds += monotonic() - began
        self.found |= result.properties
        self.disagreements += result.disagreements
        self.latest = result
        return result

    def make_ledger(
        self, model: Model, seconds: float | None, skipped: Collection[str]
    ) -> RunLedger:
        if self.announcer is not None:
            self.recorder.listener = partial(self.announcer.announce, model)
        ledger = RunLedger(
            model,
            seconds=seconds,
            observe=self.show_progress,
            recorder=self.recorder,
            stop_at=decisive_properties(self.builder.system, model) if self.first else frozenset(),
        )
        ledger.pending -= {index for index, name in ledger.names.items() if name in skipped}
        ledger.run_count = self.executions
        return ledger

    def show_progress(self, progress: SamplingProgress) -> None:
        search = self.search
        activity = progress.activity or position(search)
        self.show(f"{level_name(search)}, {activity}", share_done(search))

    def explore(self, ledger: RunLedger, goes_on: Callable[[], bool]) -> Ending:
        """Run executions on one build of the model. Raises RebuildModel, ModelError."""
        if fails_to_start(ledger.model):
            self.obstacle = "a node raises while it starts"
            run = SampledRun(ledger.graph, ledger.pending)
            run.choices()  # records the exception that the node raised at its start
            ledger.count(0)
            ledger.record(run)
            return Ending()
        runner = PlanRunner(
            self.builder,
            ledger,
            self.unconfirmed,
            limit=self.limit,
            coverage=self.coverage,
            epilogues=self.epilogues,
        )
        try:
            with defer_interrupts(), suppress(StopSampling):
                self.run_executions(runner, goes_on)
        except KeyboardInterrupt:
            self.is_interrupted = True
        finally:
            if self.workers is not None:
                self.workers.close()
        if ledger.error is not None:
            raise ledger.error
        ending = runner.confirmer.finish()
        self.is_interrupted |= ending.is_interrupted
        return ending

    def run_executions(self, runner: PlanRunner, goes_on: Callable[[], bool]) -> None:
        while not self.is_over and goes_on():
            runner.ledger.require_budget()
            runner.ledger.pause()
            try:
                self.advance(runner)
            except NeedsGraph:
                self.obstacle = UNRELIABLE
            except WorkerDied as error:
                if all(map(runner.confirmer.is_goal, runner.ledger.counterexamples)):
                    raise
                self.obstacle = str(error)  # stop without raising, to keep the violations so far

    # ---- one plan --------------------------------------------------------------------------------

    def advance(self, runner: PlanRunner) -> None:
        """Confirm any new failures, or else run the next plan. Raises StopSampling."""
        if self.unconfirmed.is_interrupted:  # Ctrl-C was deferred while a failure was confirmed
            raise KeyboardInterrupt
        if runner.confirmer.unexamined():
            self.confirm_failures(runner)
        elif (outcome := self.outcome_of_workers(runner)) is not None:
            outcome = runner.add_marks(outcome)
            self.count(outcome, runner.ledger)
            self.search.accept(outcome)
        else:
            self.execute(runner)

    def outcome_of_workers(self, runner: PlanRunner) -> PlanOutcome | None:
        """Return a worker's outcome for the next plan, or None if the plan must run here."""
        search = self.search
        if self.workers is None or not search.stack[-1].moves or search.ignored:
            return None
        outcome = self.workers.outcome(runner, search, partial(self.heed, runner.ledger))
        if outcome is None or self.number_of(outcome) in COMPARED:
            return None
        return outcome if not outcome.news or outcome.news <= knowledge(runner) else None

    def number_of(self, outcome: PlanOutcome) -> int | None:
        """Return the number that this execution will get, from 1, or None if it is not counted."""
        search = self.search
        is_new = outcome.plan.level == search.level and search.counted is None
        return self.executions + 1 if is_new and outcome.end is not End.IMPOSSIBLE else None

    def execute(self, runner: PlanRunner) -> None:
        search = self.search
        ledger = runner.ledger
        on_step = partial(self.spend_step, ledger)
        try:
            execution = runner.execute(search.stack[-1], search.level, search.ignored, on_step)
        except CannotStart:
            search.branch([])
            return
        except HandlerError, Unrepeatable:  # HandlerError: a node raised at its start
            raise NeedsGraph from None
        if self.is_outdated(execution.end, runner.live.executor.layout.learned):
            self.restart()
            runner.known = KnownStates()
            return
        outcome = runner.add_marks(outcome_of(execution, runner.live))
        is_sampled = self.number_of(outcome) in COMPARED
        self.count(outcome, ledger)
        if names := failing(execution):
            self.unconfirmed.by_run.append([failure_of(execution, name, ledger) for name in names])
            self.confirm_failures(runner)
        else:
            if not execution.plan.moves:
                self.housekeeping = (*housekeeping_notes(execution),)
            search.accept(outcome)
        if runner.extra_checks is not None:
            runner.extra_checks.examine(execution.run, is_sampled)
            if runner.extra_checks.is_outdated:
                self.restart()
                self.unconfirmed.by_run.clear()
                raise RebuildWith(NOTHING_LEARNED)

    def heed(self, ledger: RunLedger) -> None:
        """Show progress during a long execution, and raise on Ctrl-C or at the time limit."""
        check_interrupt()
        ledger.show_progress()
        if ledger.seconds_left <= 0:
            raise StopSampling

    def spend_step(self, ledger: RunLedger, _length: int) -> None:
        self.heed(ledger)
        self.steps_left -= 1
        if self.steps_left < 0:
            raise StopSampling

    def is_outdated(self, end: End, learned: Learned) -> bool:
        """Return whether a rebuild of the model has invalidated the executions so far.

        Most rebuilds do not, since they only add steps that no earlier execution needed.
        """
        if self.learned is None:
            self.learned = learned
        is_lost = end is End.LOST
        has_new_settings = learned.runtime_settings != self.learned.runtime_settings
        return has_new_settings or (is_lost and learned != self.learned)

    def restart(self) -> None:
        """Begin again at level 0."""
        self.search = DeviationSearch(self.limit)
        self.learned = None
        if self.epilogues is not None:
            self.epilogues.reset()

    def count(self, outcome: PlanOutcome, ledger: RunLedger) -> None:
        search = self.search
        search.stack[-1] = outcome.plan
        earlier = search.counted
        if search.count(outcome):
            counted = 0 if earlier is None else earlier.steps
            ledger.run_count += earlier is None
            ledger.recount(counted, outcome.steps)
            self.steps += outcome.steps - counted
            self.longest = max(self.longest, outcome.steps)

    def confirm_failures(self, runner: PlanRunner) -> None:
        for failures in runner.confirmer.unexamined():
            runner.confirmer.examine(failures)
            # Ignore these failures when the plan is rerun, so that it gets past them. Failures from
            # an earlier build of the model are not ignored: they may have been dropped unconfirmed.
            layout = runner.ledger.model.layout
            self.search.ignored |= {each.name for each in failures if each.layout is layout}

    # ---- results ---------------------------------------------------------------------------------

    def result_of(self, ledger: RunLedger, ending: Ending) -> Result:
        self.recorder.publish(is_urgent=True)  # now, since the caller's search may take long
        verdicts = found_verdicts(ledger, ending)
        result = make_result(self.builder, ENGINE, ledger.model, verdicts, Stats(complete=False))
        return with_discoveries(result, ledger)

    def with_crash_trace(self, result: Result) -> Result:
        """Return `result` with a warning and a trace, if a program has logged an exception."""

        def search(builder: NetworkBuilder) -> Result:
            again = Driver(
                builder.system,
                limit=self.search.level,
                first=True,
                show=self.show,
                on_violation=None,
                is_thorough=self.coverage is not None,
                workers=self.workers,
            )
            again.builder.system = again.builder.system.with_learned(builder.system.learned)
            again.steps_left = 2 * self.steps + SPARE_STEPS
            return again.take_turn()

        if self.builder.class_nodes is None:  # this driver has not run yet
            return result
        return with_crash_trace(result, self.builder, search)

    def added_to(self, result: Result) -> Result:
        """Return another search's `result`, merged with this driver's findings.

        This driver's counterexample wins over a `holds`: the other search may miss a bug that needs
        clocks to advance together. It also wins over a shorter counterexample, since it is usually
        more realistic. If both searches found exceptions at different places, both are kept.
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


def use_common_clock(builder: NetworkBuilder) -> None:
    builder.prepare(Uses(merged_dicts=False))  # discards what another search has learned
    builder.system = builder.system.with_learned(ANY_DELAYS)


def place(prop: PropertyResult) -> str | None:
    """Return the source location of the exception that ends a property's trace, or None."""
    error = prop.failure.trace.steps[-1].error if prop.failure else None
    return None if error is None else place_of(error)


def found_verdicts(ledger: RunLedger, ending: Ending) -> dict[str, Verdict]:
    """Return a verdict for each property with a finding, based on its strongest finding."""
    return {
        **ledger.suspicions,
        **{name: Unknown(why) for name, why in ledger.disagreements.items()},
        **ending.unconfirmed,
        **{name: Violated(hit.counterexample) for name, hit in ledger.counterexamples.items()},
    }
