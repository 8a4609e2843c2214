"""Report violations to the user while the search is still running.

A violation must first pass the same tests as a final result: the deferred checks that the user's
code is pure, and a replay of its path. Both run between steps of the search, and do not affect its
statistics.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from time import monotonic, process_time
from typing import TYPE_CHECKING

from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.recorder import PathRecorder, RecordedPath
from roamcheck.checker.verdicts.verdict import Unconfirmed
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.support.records import record
lazy from roamcheck.checker.counterexamples.traces.lassos import (
    drawn_timers_in_cycle,
    has_drawing_cycle,
)

lazy from .replay import build_trace

if TYPE_CHECKING:
    from roamcheck.checker.counterexamples.traces.trace import Trace

# Violations are announced only after this much CPU time or wall time, so a quick search prints only
# its final report. CPU time is independent of the machine's load. Wall time covers a search that
# mostly waits, as on Spark.
QUIET_CPU_SECONDS = 0.25
QUIET_SECONDS = 2.0


@record(frozen=True, slots=True)
class EarlyViolation:
    """A replayed counterexample of a required property. The result may have a shorter one."""

    name: str
    trace: Trace
    states: int  # the number of states found by then; 0 if the search did not say


type ViolationListener = Callable[[Sequence[EarlyViolation | Unconfirmed]], None]


class Announcer:
    """Passes the first violation of each required property to `listener`."""

    def __init__(
        self,
        builder: ModelBuilder,
        recorder: PathRecorder,
        listener: ViolationListener,
        engine: str,
        seed: int | None = None,
    ) -> None:
        """Create an announcer. `engine` and `seed` are recorded in each trace as its origin."""
        self.builder = builder
        self.recorder = recorder
        self.listener = listener
        self.engine = engine
        self.seed = seed
        self.began = monotonic()
        self.began_cpu = process_time()
        self.examined = 0  # how many paths of `recorder.found` have been examined
        self.confirmed: set[str] = set()  # the names of the properties
        self.waiting: list[EarlyViolation] = []  # confirmed, and not yet passed on

    def add(self, violation: EarlyViolation) -> None:
        """Queue a violation that has been replayed, unless its property already has one."""
        # A cycle with drawn timers is judged only after the search; see `core/drawn_timers.py`.
        # So is a cycle with draws and rounded durations.
        trace = violation.trace
        is_unsure = self.builder.system.learned.is_widened and has_drawing_cycle(trace)
        if self.is_wanted(violation.name) and not (is_unsure or drawn_timers_in_cycle(trace)):
            self.confirmed.add(violation.name)
            self.waiting.append(violation)

    def announce(self, model: Model, is_urgent: bool) -> None:
        """Pass `listener` the new violations that replay on `model`, the builder's latest model."""
        is_quiet = (
            process_time() - self.began_cpu < QUIET_CPU_SECONDS
            and monotonic() - self.began < QUIET_SECONDS
        )
        if is_quiet and not is_urgent:
            return
        # Ignore helper properties that a search adds, such as a scenario's premises.
        names = {NO_EXCEPTION, *(prop.name for prop in model.properties)}
        for recorded in self.recorder.found[self.examined :]:
            if recorded.name in names and self.is_wanted(recorded.name) and not recorded.is_witness:
                self.confirm(recorded, model)
            self.examined += 1
        if self.waiting:
            violations = self.waiting
            self.waiting = []
            self.listener(violations)

    def is_wanted(self, name: str) -> bool:
        system = self.builder.system
        is_required = system.is_required(name) or name in system.selected
        return is_required and name not in self.confirmed

    def confirm(self, recorded: RecordedPath, model: Model) -> None:
        """Queue the path if it replays on `model`. Raises ModelError, RebuildModel."""
        if (moved := recorded.moved_to(model)) is None:
            return
        # Check first that the user's code is pure: changing a global, say, can fake a violation.
        self.builder.verify()
        system = self.builder.system
        try:
            trace = build_trace(
                system, model, moved.path, moved.name, engine=self.engine, seed=self.seed
            )
        except ReplayMismatch:
            return
        self.add(EarlyViolation(recorded.name, trace, recorded.states))
