"""Pause a long exhaustive check of programs to try every execution with one delay or fault.

A breadth-first search may take hours to reach the depth of the first bug. So after a fixed amount
of work it pauses once, for levels 0 and 1: the executions with at most one delay or fault. Their
violations are reported, and the search goes on. They never establish that a property holds.

The levels also run before a check passes, if a program has read its clock and has no `tick` to
advance it. Only a delay can show whether the time decides something.

Work is counted, not timed, so that results are reproducible. A step costs one unit for each object
of its node, and half a unit for each watched global.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import inf

from roamcheck.checker.core.check import Check
from roamcheck.checker.core.diagnosis.run import log_note
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.assembly import has_claim, stopped_by
from roamcheck.checker.core.results.kept import aborted_search
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model.classes.table import LocalState
from roamcheck.model.effects import BranchLimitExceeded
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.learned import NOTHING_LEARNED
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.model.facts import ProgramFacts
from roamcheck.programs.model.nodes import ProgramNodes, precision_in
from roamcheck.programs.runtime.time.readings import ABSOLUTE

lazy from .deviations.driver import Driver

WORK_BEFORE_LEVELS = 80_000  # units of work, about five to ten seconds
MAX_STEPS = 100_000  # the first level of a cluster could otherwise hold the search up for an hour
# The step limit for levels 0 and 1 when states omit the absolute time. The exhaustive search then
# sees every use of the clock, so a small limit will do. Without it, a program with a heartbeat
# could take minutes.
STEPS_WITHOUT_DATES = 4_000


class Interlude:
    """Runs levels 0 and 1 for an exhaustive check."""

    def __init__(self, check: Check) -> None:
        assert isinstance(check.builder, NetworkBuilder)
        self.check = check
        self.builder = check.builder
        self.options = check.options
        self.progress = check.progress  # the caller's own callback, without the diagnosis
        self.awaits_levels = False
        self.work = 0
        self.driver: Driver | None = None  # once the levels have run

    def around(self, model: Model, explore: Callable[[], Exploration]) -> Exploration:
        """Return `explore()`, which is suspended for the levels once it has done enough work."""
        recorder = self.check.recorder
        if self.awaits_levels and self.work >= WORK_BEFORE_LEVELS:
            self.run_levels()
        driver = self.driver
        if driver and (driver.is_interrupted or (self.options.first and driver.has_violation)):
            return replace(aborted_search(recorder, model), interrupted=driver.is_interrupted)
        nodes = self.builder.class_nodes
        assert isinstance(nodes, ProgramNodes)
        table = nodes.table
        table.before_step = self.count_work if self.awaits_levels else None
        try:
            exploration = explore()
        finally:
            table.before_step = None
        recorder.record(model, {}, exploration.counts)
        return exploration

    def may_miss_delays(self, result: Result) -> bool:
        """Return whether `result` says that a property holds, although a delay might break it.

        That can happen if a program reads its clock, and has no `tick` that lets delays advance it.
        """
        if not result.stats.complete or not has_claim(result):
            return False
        system = self.builder.system
        if system.network.latency is not None or (self.options.first and not result.ok):
            return False
        readers = precision_in(self.builder).clock_readers
        settings = ProgramFacts(system.network).settings
        return any(name in readers and not each.tick for name, each in settings)

    def after_first_level(self, result: Result) -> Result:
        """Run what is left of levels 0 and 1, and warn if that is impossible."""
        driver = self.driver or self.new_driver()
        # The levels need no step limit if states include the absolute time. The exhaustive search
        # has finished, which then proves that there is no endless loop.
        clocks = self.builder.system.learned.runtime_settings
        readers = precision_in(self.builder).clock_readers
        has_dates = any(clocks.get((name, "level"), 0) >= ABSOLUTE for name in readers)
        driver.steps_left = inf if has_dates else STEPS_WITHOUT_DATES
        try:
            if not driver.is_over:
                driver.take_turn(skipped=result.traces)
        except KeyboardInterrupt as cause:
            return stopped_by(result, cause)
        except RoamcheckError as error:
            obstacle: str | None = str(error)
        else:
            self.driver = driver
            obstacle = driver.obstacle
        if obstacle is None:
            return result
        warning = CodedWarning(
            Code.COARSE_CLOCK,
            f"a program reads its clock, but no delay could be tried: {obstacle}; set tick to let"
            " time pass between timers",
        )
        return replace(result, warnings=(*result.warnings, warning))

    def new_driver(self) -> Driver:
        return Driver.of_check(self.check, 1, self.progress)

    def count_work(self, state: LocalState) -> None:
        self.work += len(state.form) + len(state.definition.guards.shared.scan.watches) // 2
        if self.work >= WORK_BEFORE_LEVELS:
            # Suspend the search by requesting a rebuild of the model that changes nothing. `around`
            # is then called again.
            raise BranchLimitExceeded(NOTHING_LEARNED)

    def run_levels(self) -> None:
        self.builder.verify()  # check the globals now, before another search can change them
        self.awaits_levels = False
        driver = self.new_driver()
        driver.steps_left = MAX_STEPS
        try:
            driver.take_turn()
        except RoamcheckError as error:  # only the exhaustive search may reject the model
            log_note(f"the executions with up to 1 deviation could not be explored: {error}")
            return
        self.driver = driver
        if self.check.announcer is not None:
            self.check.announcer.confirmed |= driver.decided
        if not driver.has_violation and not driver.is_interrupted:
            doubtful = [name for name, prop in driver.found.items() if prop.undecided]
            outcome = f"{', '.join(doubtful)} may fail" if doubtful else "nothing fails"
            log_note(f"{outcome} in {driver.levels()}; --deviations 1 checks only that far")
