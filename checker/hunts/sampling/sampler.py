"""Make random runs of a model within a budget, and turn what they find into verdicts.

`RunLedger` counts the runs and keeps their counterexamples, and `Sampler` also executes them.
Random runs can refute a property, but never prove it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from random import Random
from time import monotonic

from roamcheck.checker.executions.lazy_graph import HandlerRaised, LazyGraph
from roamcheck.checker.executions.paths import EXCEPTION, SampledRun
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.verdicts.deviation import Deviation
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.recorder import NO_RECORDER, PathRecorder
from roamcheck.checker.verdicts.verdict import (
    LIVENESS_KINDS,
    Counterexample,
    Counts,
    HoldsWithin,
    Suspected,
    Unknown,
    Verdict,
    Violated,
)
from roamcheck.model.interface import Measure, Model, Property, PropertyKind
lazy from roamcheck.checker.counterexamples.traces.traps import TrapSearch

from .evidence import Evidence
from .weights import Weigh, Weights, draw

PROGRESS_INTERVAL = 0.2  # seconds
MAX_UNDECIDED = 4  # after this many searches for a trap in vain, a property stays suspected


@dataclass(frozen=True, slots=True)
class SampledCounterexample:
    """A counterexample, and the 1-based number of the run that first violated its property."""

    counterexample: Counterexample
    example: int
    found_length: int  # before any shrinking


@dataclass(frozen=True, slots=True)
class SamplingProgress:
    """A progress report. `examples` is the number of completed runs."""

    examples: int
    max_examples: int | None  # None if only time limits the search
    steps: int
    states: int
    traces: int
    seconds: float
    activity: str = ""  # what is being done with a finding, between two runs
    notice: str = ""  # to be shown once, and kept on the screen


class StopSampling(KeyboardInterrupt):
    """Ends the search.

    Derives from KeyboardInterrupt so that Hypothesis propagates it at once instead of shrinking it
    as a failure.
    """


class NeedsGraph(StopSampling):
    """Ends the runs on the user's own node objects. The remaining runs use the state graph."""


class RunLedger:
    """The counts, time budget and counterexamples of the random runs on one model.

    A property is no longer checked after its first violation.
    """

    def __init__(
        self,
        model: Model,
        *,
        seconds: float | None = None,
        observe: Callable[[SamplingProgress], None] | None = None,
        recorder: PathRecorder = NO_RECORDER,
        graph: LazyGraph | None = None,
        stop_at: frozenset[str] = frozenset(),
    ) -> None:
        """Allow `seconds` in total. A counterexample to a property in `stop_at` ends the search.

        `observe` receives progress reports, and `recorder` the counterexamples as they are found.
        """
        self.model = model
        self.graph = graph or LazyGraph(model, ())
        self.seconds = seconds
        self.observe = observe
        self.recorder = recorder
        self.stop_at = stop_at
        # Property names by index, including the built-in no_exception.
        self.names = {**dict(enumerate(p.name for p in model.properties)), EXCEPTION: NO_EXCEPTION}
        self.pending = set(self.names)  # indices of the properties without a trace so far
        # Whether the search may end early. If all properties are reachability goals, it goes on
        # looking for exceptions until its budget is spent.
        self.can_finish = any(p.kind is not PropertyKind.REACHABILITY for p in model.properties)
        self.counterexamples: dict[str, SampledCounterexample] = {}  # by property name
        # The runs so far, their total number of steps, and the length of the longest.
        self.run_count = self.steps = self.max_depth = 0
        self.live_runs = 0  # the runs that used the user's own node objects, not the graph
        self.disagreements: dict[str, str] = {}  # by property, a failure that was not confirmed
        self.suspicions: dict[str, Suspected] = {}  # by property
        self.undecided = Counter[str]()  # by property, the searches for a trap that were cut short
        self.error: BaseException | None = None  # what stopped the search; the caller raises it
        self.start_time = monotonic()
        self._next_report = self.start_time + PROGRESS_INTERVAL
        self._has_news = True  # unpublished paths may remain from before a rebuild

    @property
    def max_runs(self) -> int | None:
        return None

    @property
    def elapsed(self) -> float:
        """Seconds since the search began."""
        return monotonic() - self.start_time

    @property
    def seconds_left(self) -> float:
        return inf if self.seconds is None else self.seconds - self.elapsed

    def indices(self, name: str) -> set[int]:
        """Return the indices in `pending` of the property `name`; none once it has a trace.

        `no_exception` may have two: for a step that raises, and for an asyncio task whose exception
        is never retrieved.
        """
        return {index for index in self.pending if self.names[index] == name}

    def pending_properties(self) -> list[Property]:
        return [prop for index, prop in enumerate(self.model.properties) if index in self.pending]

    def require_budget(self) -> None:
        """Raise StopSampling unless another run is allowed, and could find anything."""
        # Stop once every declared property has a trace, unless all are reachability goals.
        remaining = self.pending - {EXCEPTION} if self.can_finish else self.pending
        if not remaining or (self.max_runs is not None and self.run_count >= self.max_runs):
            raise StopSampling
        # A suspected hang can stop the search too, if it needs no fault or unusual delay. Such a
        # hang would recur in most later runs, and make each very long.
        hangs = {name for name, suspicion in self.suspicions.items() if suspicion.deviations == ()}
        hangs.discard(NO_EXCEPTION)  # a task that died of an exception makes no run longer
        if not self.stop_at.isdisjoint([*self.counterexamples, *hangs]):
            raise StopSampling

    def count(self, length: int) -> None:
        """Count a run of this many steps."""
        self.run_count += 1
        self.recount(0, length)

    def recount(self, counted: int, length: int) -> None:
        """Update the totals for a run that has grown from `counted` steps to `length`."""
        self.steps += length - counted
        self.max_depth = max(self.max_depth, length)

    def pause(self) -> None:
        """Check for Ctrl-C and the time limit, and report violations and progress, between runs."""
        check_interrupt()
        if self.seconds_left <= 0:
            raise StopSampling
        is_due = monotonic() >= self._next_report
        # Publish paths only when needed. Publishing reads the processor time, which can take
        # longer than a run.
        if is_due or self._has_news:
            self._has_news = False
            self.catching(self.recorder.publish)
        self.show_progress()

    def show_progress(self, activity: str = "") -> None:
        """Report the progress, if that is due."""
        if monotonic() < self._next_report:
            return
        if self.observe is not None:
            self.observe(
                SamplingProgress(
                    examples=self.run_count,
                    max_examples=self.max_runs,
                    steps=self.steps,
                    states=len(self.graph.nodes),
                    traces=len(self.counterexamples),
                    seconds=self.elapsed,
                    activity=activity,
                )
            )
        self._next_report = monotonic() + PROGRESS_INTERVAL

    def catching[T](self, function: Callable[..., T], *arguments: object) -> T:
        """Return `function(*arguments)`. If it raises, store the error and raise StopSampling.

        The error must not reach Hypothesis, which would try to shrink it.
        """
        try:
            return function(*arguments)
        except (Exception, SystemExit) as error:
            self.error = error
            raise StopSampling from error

    def record(
        self,
        run: SampledRun,
        found_length: int | None = None,
        deviations: tuple[Deviation, ...] | None = None,
    ) -> None:
        """Store the run's counterexamples if they are new or shorter than the stored ones.

        If `run` is the result of shrinking, `found_length` is the length of the original run.
        """
        paths = {index: run.counterexample(index) for index in run.violations}
        for index in sorted(self.pending.intersection(run.unlucky).difference(paths)):
            if trap := self.catching(self.trap_after, run, index):
                paths[index] = trap
        for property_index, found in paths.items():
            name = self.names[property_index]
            path = replace(found, deviations=deviations)
            previous = self.counterexamples.get(name)
            if previous is None or path.length < previous.counterexample.length:
                # Keep the number of the run that first violated the property.
                self.counterexamples[name] = SampledCounterexample(
                    path,
                    example=self.run_count if previous is None else previous.example,
                    found_length=max(found_length or 0, path.length),
                )
                counts = Counts(len(self.graph.nodes), self.steps, self.max_depth, quiescent=0)
                self.recorder.record(self.model, {name: path}, counts)
                self._has_news = True
        self.pending -= paths.keys()

    @cached_property
    def traps(self) -> TrapSearch:
        return TrapSearch(self.model)

    def trap_after(self, run: SampledRun, index: int) -> Counterexample | None:
        """Search for a trap from the run's unlucky cycle. If undecided, note a suspicion."""
        name, end = self.names[index], run.unlucky[index]
        if self.undecided[name] >= MAX_UNDECIDED:
            return None
        verdict = self.traps.from_start(name) or self.traps.from_end(
            run.graph, name, run.initial, run.steps[:end], run.nodes[: end + 1]
        )
        if isinstance(verdict, Suspected):
            self.suspicions.setdefault(name, verdict)
            self.undecided[name] += 1
        return verdict.counterexample if isinstance(verdict, Violated) else None


class Sampler(RunLedger):
    """Executes random runs on the state graph, up to a given number of runs."""

    def __init__(
        self,
        model: Model,
        *,
        measures: tuple[Measure, ...] = (),
        examples: int = 2_000,
        max_steps: int = 200,
        seconds: float | None = None,
        observe: Callable[[SamplingProgress], None] | None = None,
        recorder: PathRecorder = NO_RECORDER,
        graph: LazyGraph | None = None,
        stop_at: frozenset[str] = frozenset(),
    ) -> None:
        """Allow `examples` runs of at most `max_steps` steps each.

        `measures` are numeric functions of the state that a strategy may maximize.
        """
        super().__init__(
            model,
            seconds=seconds,
            observe=observe,
            recorder=recorder,
            graph=graph or LazyGraph(model, measures),
            stop_at=stop_at,
        )
        self.measures = measures
        self.examples = examples
        self.max_steps = max_steps
        self.later_outcomes: dict[int, int] = {}  # see `advance`
        self.evidence: Evidence | None = None  # set to count what the runs on the graph judge
        self.graph_from = examples  # the run count at which runs moved to the graph

    @property
    def max_runs(self) -> int:
        return self.examples

    def sample(self, seed: int, weigh: Weigh) -> bool:
        """Execute, count and record one run, and return whether it has found anything.

        Raises StopSampling.
        """
        return bool(self.add(self.walk, seed, weigh).violations)

    def add(self, execute: Callable[..., SampledRun], *arguments: object) -> SampledRun:
        """Count and record the run that `execute` returns. Raises StopSampling."""
        self.require_budget()
        self.pause()
        run = self.catching(execute, *arguments)
        self.count(len(run.steps))
        if self.evidence is not None:
            self.catching(self.evidence.add, run, self.max_steps)
        self.record(run)
        return run

    def walk(self, seed: int, weigh: Weigh) -> SampledRun:
        """Execute a run until it fails, ends or reaches the step limit."""
        rng = Random(seed)
        run = SampledRun(self.graph, self.pending, rng.randrange(len(self.model.initial_states)))
        for end, weights in weigh(rng):
            while len(run.steps) < end:
                if len(run.steps) >= self.max_steps or run.is_over:
                    return run
                if not self.advance(run, weights, rng):
                    return run
        return run

    def advance(self, run: SampledRun, weights: Weights, rng: Random) -> bool:
        """Take a random step, and return whether any was enabled.

        Steps are drawn until one is enabled, and only the drawn steps are evaluated. The
        probabilities are the same as if all steps had been evaluated first.

        A handler call has one step for each outcome. The first outcome can always be drawn. A later
        outcome can be drawn once this search has seen it enabled. Without that rule, a rebuild that
        adds steps would change the run, and could lose a violation. `later_outcomes` maps each such
        later step to its call's first step.
        """
        graph = run.graph
        later_outcomes = self.later_outcomes
        node = run.node
        actions = graph.actions(node)
        untried = [*actions, *(step for step, first in later_outcomes.items() if first in actions)]
        while untried and not run.is_over:
            step = draw(untried, weights, rng.random())
            first = later_outcomes.get(step, step)
            rows = {}
            try:
                for outcome, row in graph.outcomes(node, actions[first]):
                    rows[outcome] = row
            except HandlerRaised as raised:
                run.record_exception(raised)
            if new := [other for other in rows if other != first and other not in later_outcomes]:
                later_outcomes.update(dict.fromkeys(new, first))
                untried += new
                step = draw([*rows], weights, rng.random())
            if step in rows and not run.violations:
                run.take(step, graph.node(rows[step]))
                return True
            untried.remove(step)
        return False

    def verdict(self, property_index: int, strategy: str) -> Verdict:
        """Return a property's verdict, which is never `Holds`. `strategy` is quoted in its text."""
        prop = self.model.properties[property_index]
        if prop.name in self.counterexamples:
            return Violated(self.counterexamples[prop.name].counterexample)
        if prop.name in self.suspicions:
            return self.suspicions[prop.name]
        if not self.run_count:
            return Unknown("the search was stopped before its first run had ended")
        bound = (
            f"{self.run_count:,} {('run' if self.run_count == 1 else 'runs')} of at most"
            f" {self.max_depth} steps, {strategy}"
        )
        if prop.kind is PropertyKind.REACHABILITY:
            return Unknown(f"not reached in {bound}")
        if prop.kind in LIVENESS_KINDS:
            return Unknown(f"not violated in {bound}; liveness is never claimed from single runs")
        return HoldsWithin(bound)
