"""Divide the budget of the sampler between random runs and a systematic search.

The systematic search tries all executions of one level after another. Most bugs need few
deviations, but a bug in a cluster may need dozens. So sampling begins with levels 0 and 1, and then
alternates higher levels with random runs. The levels get at most half of the runs, of the steps,
and of the time.
"""

from __future__ import annotations

from dataclasses import replace
from sys import maxsize

from roamcheck.checker.core.results.early import ViolationListener
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import System
from roamcheck.checker.hunts.sampling.sampler import Sampler, StopSampling
from roamcheck.checker.support.options import SamplingOptions

from .deviations.driver import Driver

# The number of random runs between the first two turns of the systematic search. Later gaps double,
# since each turn has the cost of compiling a model.
FIRST_TURN = 32


class Alternation:
    """Decides when the search by deviations has a turn, and how long that turn is.

    Random runs are numbered separately, so a seed gives the same runs with or without deviations.
    """

    sampler: Sampler  # of the random runs

    def __init__(
        self, system: System, options: SamplingOptions, on_violation: ViolationListener | None
    ) -> None:
        self.options = options
        self.driver = Driver(
            system,
            limit=maxsize,
            first=options.first,
            show=lambda activity, _: self.sampler.show_progress(activity),
            on_violation=on_violation,
        )
        self.driver.steps_left = options.examples * options.max_steps // 2
        self.matched = 0  # the number of random runs before the latest turn
        self.due = 0  # the number of random runs at which the next turn is due

    def has_budget(self) -> bool:
        options = self.options
        driver = self.driver
        most = min(options.examples // 2, options.examples - self.sampler.run_count)
        return driver.executions < most and driver.steps_left > 0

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

    def before_run(self, sampler: Sampler) -> bool:
        """Give the systematic search its turn, if due. Return whether that has decided a
        property.
        """
        pending = len(sampler.pending)
        self.discount(sampler)
        sampler.require_budget()
        sampler.pause()
        sampler.catching(self.offer_turn, sampler)
        self.discount(sampler)
        return len(sampler.pending) < pending

    def discount(self, sampler: Sampler) -> None:
        """Subtract the systematic search's executions from the budget of random runs.

        Also stop sampling the properties that it has decided.
        """
        driver = self.driver
        if driver.is_interrupted:
            raise KeyboardInterrupt
        decided = driver.decided
        if not sampler.stop_at.isdisjoint(decided):
            raise StopSampling
        sampler.examples = self.options.examples - driver.executions
        sampler.pending -= {index for index in sampler.pending if sampler.names[index] in decided}

    def add_counts(self, sampler: Sampler) -> None:
        driver = self.driver
        sampler.run_count += driver.executions
        sampler.live_runs += driver.executions
        sampler.steps += driver.steps
        sampler.max_depth = max(sampler.max_depth, driver.longest)

    def added_to(self, result: Result) -> Result:
        """Return `result`, from the random runs, merged with the systematic search's findings."""
        driver = self.driver
        if driver.latest is None:
            return result
        result = replace(
            driver.added_to(result),
            warnings=(*dict.fromkeys([*result.warnings, *driver.latest.warnings]),),
            disagreements=(*result.disagreements, *driver.disagreements),
        )
        return driver.with_crash_trace(result)
