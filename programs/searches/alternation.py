"""`search` begins with levels 0 and 1, and then alternates higher ones with random runs.

Most bugs lie a few deviations from the natural run, but those of a cluster may need dozens. So the
deviations get at most half of the runs, of their steps, and of the time.
"""

from __future__ import annotations

from dataclasses import replace
from sys import maxsize

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.early import ViolationListener
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.support.options import SamplingOptions
from roamcheck.checker.core.system.system import System
from roamcheck.checker.explorer.sampling.live_runs import Ending, LiveRuns, Memory
from roamcheck.checker.explorer.sampling.sampler import Sampler, StopSampling
from roamcheck.checker.explorer.sampling.search import search_with
from roamcheck.checker.explorer.sampling.weights import Weigh

from .crash_traces import with_crash_trace
from .deviations.driver import Driver
from .random_runs import ProgramRuns, ProgramSampling

FIRST_TURN = 32  # random runs. Turns double, since each one of the deviations compiles their model


class AlternatingSampling(ProgramSampling):
    alternation: Alternation | None = None
    options: SamplingOptions | None = None
    builder: NetworkBuilder | None = None  # of the random runs

    def begin(
        self, system: System, options: SamplingOptions, on_violation: ViolationListener | None
    ) -> None:
        self.options = options
        if options.deviates:
            self.alternation = Alternation(system, options, on_violation)

    def live_runs(self, builder: NetworkBuilder, sampler: Sampler, memory: Memory) -> LiveRuns:
        self.builder = builder
        if self.alternation is None:
            return super().live_runs(builder, sampler, memory)
        runs = AlternatingRuns(builder, sampler, memory, self.leads)
        runs.alternation = self.alternation
        return runs

    def completed(self, result: Result) -> Result:
        driver = None if self.alternation is None else self.alternation.driver
        if driver is not None and driver.latest is not None:
            result = replace(
                driver.added_to(result),
                warnings=(*dict.fromkeys([*result.warnings, *driver.latest.warnings]),),
                disagreements=(*result.disagreements, *driver.disagreements),
            )
            result = driver.with_crash_trace(result)
        if self.builder is None:
            return result
        return with_crash_trace(result, self.builder, self.first_failure)

    def first_failure(self, builder: NetworkBuilder) -> Result:
        assert self.options is not None
        options = replace(self.options, first=True, compare=0, database=None)
        return search_with(builder, options, Memory(ProgramSampling()))


class Alternation:
    """Decides when the deviations have a turn, and how long it is."""

    sampler: Sampler  # of the random runs

    def __init__(
        self, system: System, options: SamplingOptions, on_violation: ViolationListener | None
    ) -> None:
        self.options = options
        self.driver = Driver(
            system,
            maxsize,
            first=options.first,
            show=lambda activity: self.sampler.show_progress(activity),
            on_violation=on_violation,
        )
        self.driver.search.steps_left = options.examples * options.max_steps // 2
        self.matched = 0  # the random runs before the latest turn
        self.due = 0  # and before the next

    def has_budget(self) -> bool:
        options = self.options
        driver = self.driver
        most = min(options.examples // 2, options.examples - self.sampler.run_count)
        return driver.executions < most and driver.search.steps_left > 0

    def offer_turn(self, sampler: Sampler) -> None:
        self.sampler = sampler
        driver = self.driver
        if sampler.run_count < self.due or driver.is_over or not self.has_budget():
            return
        seconds = None
        if sampler.seconds is not None:
            seconds = min(sampler.seconds / 2 - driver.seconds, sampler.seconds_left)
            if seconds <= 0:
                return
        end = driver.executions + sampler.run_count - self.matched
        self.matched = sampler.run_count
        self.due = 2 * sampler.run_count + FIRST_TURN

        def goes_on() -> bool:
            is_opening = driver.search.completed_level < 1
            return (is_opening or driver.executions < end) and self.has_budget()

        driver.take_turn(goes_on, seconds, skipped=sampler.counterexamples)


class AlternatingRuns(ProgramRuns):
    """Random runs keep their own numbers, so that a seed means the same without deviations."""

    alternation: Alternation

    def sample(self, seed: int, weigh: Weigh) -> bool:
        sampler = self.sampler
        self.heed_deviations()
        sampler.require_budget()
        sampler.pause()
        sampler.catching(self.alternation.offer_turn, sampler)
        self.heed_deviations()
        return super().sample(seed, weigh)

    def heed_deviations(self) -> None:
        """Leave out of the random runs what the deviations have spent, and what they have found."""
        sampler = self.sampler
        driver = self.alternation.driver
        if driver.is_interrupted:
            raise KeyboardInterrupt
        decided = driver.decided
        if not sampler.stop_at.isdisjoint(decided):
            raise StopSampling
        sampler.examples = self.alternation.options.examples - driver.executions
        if known := {index for index in sampler.pending if sampler.names[index] in decided}:
            sampler.pending -= known
            self.observer = self.make_observer()

    def finish(self) -> Ending:
        ending = super().finish()
        sampler = self.sampler
        driver = self.alternation.driver
        sampler.run_count += driver.executions
        sampler.live_runs += driver.executions
        sampler.steps += driver.steps
        sampler.max_depth = max(sampler.max_depth, driver.longest)
        return ending
