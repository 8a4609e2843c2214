"""Follow a search that has tried only some values of a draw or a clock with runs of real values.

A failing run is shrunk and confirmed as in a hunt. Otherwise the pass is bounded, and states the
runs. Their number depends on their steps and not on time, so that every machine gives one verdict.
The core may not import hunts, so its callers pass `with_real_runs` in `CheckSetup.real_runs`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from copy import copy
from dataclasses import replace
from functools import partial
from random import Random
from time import monotonic

from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.core.networks.review import SKIPPED_ORDERS
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.networks.unreached import missed_ranges
from roamcheck.checker.core.results.assembly import stopped_by
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.families.networks.findings import GraphFinding
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.families.networks.system import hunt_of
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.hunts.sampling.hooks import HuntHooks
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.output import output_hidden
from roamcheck.checker.support.time_limit import has_seconds_left
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.stats import RealRuns
from roamcheck.checker.verdicts.unreached import Unreached, left_unreached
from roamcheck.checker.verdicts.untried import untried_values
from roamcheck.checker.verdicts.verdict import (
    NOT_REACHED_IN_TIME,
    Holds,
    Progress,
    Unreachable,
    Verdict,
)
from roamcheck.model.compiler.durations import MICROSECONDS, parse_time_limit
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.handler_code import handler_functions
from roamcheck.nodes.learned import NOTHING_LEARNED, new_draw_seed
from roamcheck.nodes.recording import Recorder, recorded
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .counterexamples.confirmation import confirm_goal
from .execution.launcher import Launcher
from .graph_hunter import GraphHunter, GraphRun
from .long_runs import waits_in_full
from .runs import FastRun
from .slow_path import SearchedRun, SearchOrigin, reported_run, sampled_run
from .system import GraphSystem, with_own_network

LEAST_RUNS = 300  # they meet a failure of 1 run in 100, nineteen times out of twenty
MOST_RUNS = 1_000
PROGRAM_RUNS = LEAST_RUNS  # programs get no more, since their runs cost several times as much
STEP_BUDGET = 25_000  # no run beyond `LEAST_RUNS` begins after this many steps in all
# A run may take this many steps, or `DEPTH_FACTOR` times the depth of the search if that is more.
RUN_STEPS, DEPTH_FACTOR = 200, 4
# A run that is cut with a liveness property open may be the failing one, so it is repeated with
# these multiples of its steps.
EXTENSIONS = 4, 16, 64
# If clocks decide, some runs get the steps for `WAITS` times `time_limit`: before a move, and at
# their end. No further run gets them once they have taken `WAIT_BUDGET` steps in all.
WAITS, WAIT_BUDGET, MOST_WAIT_STEPS = 4, 30_000, 200_000
SHORT_OF_LIMIT = CodedWarning(
    Code.TOO_FEW_STEPS,
    "no run had the steps to wait for time_limit, so a late expiry can hide; lower time_limit",
)
SPARE_RUNS = 20  # the runs end while `--seconds` still leaves time for this many


def with_real_runs(
    result: Result,
    first: bool,
    progress: Observer | None,
    hunt: NetworkHunt | None = None,
    verdict_of: Callable[[GraphFinding], PropertyResult] = lambda found: found.result[found.name],
) -> Result:
    """Return an ungated `result` with what real runs have found, or with their number.

    With `first`, the runs end at a violation. A check of scopes passes the `hunt` that draws their
    graphs, and `verdict_of`, which turns a finding into a verdict of the scopes.
    """
    claims = dict.fromkeys([*result, NO_EXCEPTION])
    names = [name for name in claims if is_claim(result[name].verdict)]
    if not names or result.exit_code in (ExitCode.INTERRUPTED, ExitCode.DISAGREES):
        return result
    runner = None
    try:
        with output_hidden():
            runner = Runner(result, names, hunt, verdict_of)
            runner.run(first, progress)
        return runner.concluded()
    except (KeyboardInterrupt, RoamcheckError) as cause:
        result = result if runner is None else runner.result
        return stopped_by(unconfirmed(result, "the runs with real values did not finish"), cause)


def is_claim(verdict: Verdict) -> bool:
    """Return whether a run could refute a verdict, by a violation or by reaching a goal."""
    return isinstance(verdict, Holds | Unreachable) or verdict == NOT_REACHED_IN_TIME


def unconfirmed(result: Result, why: str) -> Result:
    """Return `result` without the verdicts that need the runs: `holds` and `unreachable`."""
    goals = (name for name in result if isinstance(result[name].verdict, Unreachable))
    unknown = {name: result[name].doubted(why) for name in goals}
    return replace(result, properties={**result.properties, **unknown}).doubted(why)


def left_open(run: GraphRun) -> set[str]:
    """Return the liveness properties on which a run has ended without an answer."""
    return {*run.unchecked, *run.relapsing}


class Runner:
    """Makes the real runs of one check. `result` has the verdicts that they have changed so far."""

    def __init__(
        self,
        result: Result,
        names: Sequence[str],
        hunt: NetworkHunt | None,
        verdict_of: Callable[[GraphFinding], PropertyResult],
    ) -> None:
        self.result = result
        self.names = [*names]  # the properties that no run has refuted or reached
        self.verdict_of = verdict_of
        if hunt is None:
            assert isinstance(result.system, NetworkSystem)
            # What the search has learned, such as its ticks, does not apply to the runs.
            own = replace(result.system, learned=NOTHING_LEARNED, excluded_failures=())
            hunt = with_own_network(hunt_of(own, range(1, 2), (), None))
        self.has_clocks = any(each.code is Code.UNTRIED_TIMES for each in result.warnings)
        # With clocks, the depth is mostly ticks. With deviations, it may be only a bound on steps.
        depth = 0 if self.has_clocks or result.stats.deviations is not None else result.stats.depth
        self.max_steps = max(RUN_STEPS, DEPTH_FACTOR * depth)
        hunt = replace(hunt, strategy="swarm", max_steps=self.max_steps)
        sample = hunt.system(hunt.sample(hunt.nodes[-1]))
        self.hunter = GraphHunter(GraphSystem(**vars(sample), hunt=hunt, libraries={}, warnings=()))
        with self.hunter.guarded():
            self.functions = handler_functions(sample.network.distinct_nodes())
        self.recorder = Recorder(self.functions)
        self.programs = HuntHooks.of(sample.runtime).drawing_runs(sample, result.stats.deviations)
        self.least_runs = PROGRAM_RUNS if self.programs else LEAST_RUNS
        self.most_runs = PROGRAM_RUNS if self.programs else MOST_RUNS
        self.runs = self.steps = self.wait_steps = 0
        self.time_limit = parse_time_limit(sample.network.time_limit)
        self.longest = 0  # the model's time at the end of the longest run, in microseconds
        self.has_cut_wait = False  # whether a run that waits has used up its steps
        self.cut_steps = self.cut_time = 0  # the sums over the runs that were short of steps
        self.unjudged = Counter[str]()  # by property, the runs that ended before they could tell
        self.judged = set[str]()  # the properties that some run has judged
        self.endless = set[str]()  # the properties that even a longest run has left open

    def run(self, first: bool, progress: Observer | None) -> None:
        began = monotonic()
        try:
            with self.hunter.guarded():
                while self.runs < self.least_runs or self.has_budget(monotonic() - began):
                    if not self.names or (first and self.has_violation()):
                        return
                    self.record(self.next_run())
                    if progress is not None:
                        progress(self.snapshot(monotonic() - began))
        finally:
            self.recorder.stop_monitoring()

    def has_budget(self, seconds: float) -> bool:
        is_spent = self.runs >= self.most_runs or self.steps >= STEP_BUDGET
        return not is_spent and has_seconds_left(SPARE_RUNS * seconds / self.runs)

    def has_violation(self) -> bool:
        return any(p.required and p.failed and p.trace for p in self.result.properties.values())

    def snapshot(self, seconds: float) -> Progress:
        stats = self.result.stats
        share = min(self.runs / self.least_runs, self.steps / STEP_BUDGET)
        share = max(share, self.runs / self.most_runs)
        task = f"run {self.runs:,} with real values"
        counts = stats.states, stats.transitions, 0, stats.depth
        return Progress(*counts, stats.seconds + seconds, task=task, share_done=min(1, share))

    def next_run(self) -> GraphRun:
        if not self.programs:  # their runs share one build, whose classes must stay cached
            self.hunter.count_run()
        steps = self.steps_to_wait() if self.waits_for_limit() else self.max_steps
        for factor in 1, *EXTENSIONS:
            check_interrupt()
            with gc_disabled():
                work = partial(self.run_of, max(steps, factor * self.max_steps))
                run: GraphRun = recorded(self.recorder, self.hunter.launched, work)
            run = self.hunter.decided(run)
            self.steps += run.length
            if steps > self.max_steps:
                self.wait_steps += run.length
                self.has_cut_wait |= run.length >= steps
            is_cut = run.is_out_of_steps or run.relapsing
            if not is_cut or left_open(run) <= self.endless:
                return run
        self.endless |= left_open(run)
        return run

    def waits_for_limit(self) -> bool:
        """Return whether the next run is one of those that let `time_limit` pass."""
        return self.has_clocks and waits_in_full(self.runs) and self.wait_steps < WAIT_BUDGET

    def steps_to_wait(self) -> int:
        """Return the steps for such a run, at the pace of the runs that were short of steps."""
        steps = WAITS * self.cut_steps * self.time_limit // max(1, self.cut_time)
        return min(steps, MOST_WAIT_STEPS)

    def run_of(self, max_steps: int, launcher: Launcher) -> GraphRun:
        fast = copy(self.hunter.fast)
        hunt = fast.hunt = replace(fast.hunt, max_steps=max_steps)
        rng = Random(self.runs)
        graph, network, _ = hunt.draw_network(hunt.nodes, rng)
        if self.programs:
            return self.program_run(hunt, graph, new_draw_seed(rng))
        if self.waits_for_limit() and max_steps > self.max_steps:
            # A busy run waits in full only for a stated limit, which the default is not.
            network = replace(network, time_limit=float(network.time_limit))
        launcher = launcher.with_real_draws().judging(is_exact=True)
        launcher.imports = nullcontext  # `run` has entered them
        launcher.selected = (*self.names, NO_EXCEPTION)  # a refuted property would end each run
        return fast.random_run(launcher.start(network, graph, rng), self.runs, rng)

    def program_run(self, hunt: NetworkHunt, graph: Graph, draw_seed: int) -> SearchedRun:
        """Return a run that the nodes' runtime has made, or else a search of the compiled graph."""
        runs = self.programs
        assert runs is not None
        origin = SearchOrigin(self.runs, 1, hunt.selected, draw_seed)
        report = runs.run_drawing(draw_seed, self.names, hunt.max_steps or RUN_STEPS)
        if report is None:
            system = hunt.system(graph).with_draw_seed(draw_seed)
            return sampled_run(hunt, system.builder(), graph, origin)
        kinds = self.hunter.review.kinds
        goals = {name for name in report.failures if kinds.get(name) is PropertyKind.REACHABILITY}
        return replace(reported_run(report, runs, graph, origin), reached=frozenset(goals))

    def record(self, run: GraphRun) -> None:
        """Count a run, and take the verdicts of the goals and failures that are new in it."""
        self.runs += 1
        if isinstance(run, FastRun) and run.timing is not None:
            self.longest = max(self.longest, run.timing.end)
            if run.length >= self.max_steps // 2:  # a pause may take only a part of the steps
                self.cut_steps += run.length
                self.cut_time += run.timing.end
        self.unjudged.update(left_open(run))
        self.judged |= run.judged - left_open(run)
        for name in sorted(run.reached.intersection(self.names)):
            self.decide(name, self.witness(run, name)[name])
        for name in dict.fromkeys(each.property for each in run.failures):
            if name in self.names:
                finding = self.hunter.confirm(self.hunter.shrink(run.led_by(name)))
                self.decide(name, self.verdict_of(finding))

    def witness(self, run: GraphRun, goal: str) -> Result:
        """Return a result with the trace by which a run has reached a goal."""
        hunt = self.hunter.hunt
        if isinstance(run, FastRun):
            return confirm_goal(hunt.system(run.graph), run, goal, hunt.strategy)
        assert run.confirm is not None
        return run.confirm(goal)

    def decide(self, name: str, prop: PropertyResult) -> None:
        self.names.remove(name)
        properties = {**self.result.properties, name: prop}
        if prop.failure is not None:  # a run ends at an exception, and so shows nothing beyond it
            others = (other for other in self.names if other in properties)
            properties |= {n: replace(properties[n], excludes_exceptions=True) for n in others}
        self.result = replace(self.result, properties=properties)

    def concluded(self) -> Result:
        """Return the result, in which the runs bound each verdict that they have left standing."""
        result = replace(self.result, unreached=tuple(self.unreached()))
        if self.runs < self.least_runs:
            return unconfirmed(result, "the runs with real values ended at a violation")
        untried = untried_values(result.warnings)
        values = " and ".join(dict.fromkeys(untried.values()))
        judged = {n: self.runs - self.unjudged[n] for n in self.names if self.unjudged[n]}
        seconds = self.longest // MICROSECONDS if self.wait_steps else None
        runs = RealRuns(values, self.runs, self.max_steps, judged, seconds)
        bounds = " and ".join(filter(None, [result.stats.bounds, f"the tried {values}"]))
        bounded = {
            n: replace(result[n], bounds=bounds)
            for n in result
            if n in self.names and not result[n].undecided
        }
        for name in self.triggered() & {*bounded}:
            bounded[name] = replace(bounded[name], verdict=Holds(reliance=result[name].reliance))
        return replace(
            result,
            properties={**result.properties, **bounded},
            stats=replace(result.stats, bounds=bounds, real_runs=runs),
            warnings=tuple(dict.fromkeys(self.warnings(runs))),
        )

    def triggered(self) -> set[str]:
        """Return the `leads_to` properties whose trigger a run has met, so they are not vacuous."""
        kinds = self.hunter.review.kinds
        return {name for name in self.judged if kinds.get(name) is PropertyKind.LEADS_TO}

    def warnings(self, runs: RealRuns) -> Iterator[CodedWarning]:
        """Yield the warnings of the search and of the runs. A settled doubt becomes a note."""
        untried = untried_values(self.result.warnings)
        for each in self.result.warnings:
            if each.code is Code.VACUOUS and each.subject in self.triggered():
                continue
            if each not in untried or not each.is_doubt:
                yield each
                continue
            yield CodedWarning(Code.PARTLY_TRIED, each, each.subject)
            for name in runs.mostly_unjudged():
                text = f"most runs with real values ended before they could judge {name}, and"
                yield CodedWarning(each.code, f"{text} {each}", name)
        for name in filter((self.endless & self.judged).__contains__, self.names):
            steps = EXTENSIONS[-1] * self.max_steps
            text = f"some runs with real {runs.values} settle {name}, but one had not after"
            code = Code.UNTRIED_TIMES if self.has_clocks else Code.UNEXPLORED_RANDOM
            yield CodedWarning(code, f"{text} {steps:,} steps", name)
        if self.has_cut_wait and self.longest < self.time_limit:
            yield SHORT_OF_LIMIT
        # A search of clocks is cut before it can tell that a trigger never holds.
        for name in self.names if self.has_clocks else ():
            is_response = self.hunter.review.kinds.get(name) is PropertyKind.LEADS_TO
            if is_response and name not in self.judged and not self.result[name].reason:
                yield CodedWarning(Code.NEVER_JUDGED, f"no run met the trigger of {name}", name)
        # Code that only the runs reach may be impure. But the search has tried the orders of sets.
        known = {each.label for each in self.result.warnings}
        of_programs = self.programs.warnings() if self.programs else ()
        for each in (*self.hunter.warnings(), *of_programs):
            if each.is_doubt and each.label not in known and each.code not in SKIPPED_ORDERS:
                yield each

    def unreached(self) -> Iterator[Unreached]:
        if self.recorder.has_gaps:
            return iter(self.result.unreached)
        missed = [*missed_ranges(self.functions, self.recorder)]
        return left_unreached(self.result.unreached, missed)
