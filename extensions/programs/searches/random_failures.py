"""Find the failures in a random run of the sampler, and shrink them.

These failures have yet to be confirmed. To test liveness, a run ends with a fault-free phase. Each
liveness property should *settle* there: become true and stay true. If it does not, that is a
failure too.

A run is stored as a list of turns (`live/replays.py`). Shrinking replays the turns directly on
program instances, which is fast. The slow model of `check` confirms only the shrunk run.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, repeat
from math import inf

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.observer import STATE_KINDS
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.model.interface import Property
from roamcheck.nodes.analysis.none_results import TruthyResult
from roamcheck.nodes.errors import HandlerError
from roamcheck.programs.live.confirmation.unconfirmed import (
    Effort,
    UnconfirmedFailure,
    UnconfirmedFailures,
)
from roamcheck.programs.live.ending import LAST_QUARTER, SETTLING
from roamcheck.programs.live.fault_free import (
    MIN_STEPS,
    FaultFreePhase,
    OutOfTime,
    PhaseLength,
    lengthen,
    longest_phase,
    refuse_results,
)
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.replays import Attempt, LiveRun, LiveShrinker, Turn

# Under a time limit, shrinking gets half the time left, but at least this fraction of the limit.
MIN_SHRINKING_SHARE = 0.1


class RandomFailures:
    """Finds and shrinks the failures of random runs, on one build of the model."""

    def __init__(self, live: LiveModel, unconfirmed: UnconfirmedFailures) -> None:
        self.live = live
        self.ledger = live.ledger
        self.executor = live.executor
        self.properties = live.properties
        self.unconfirmed = unconfirmed
        self.lengthened = 0  # steps of fault-free phases, beyond their least length
        self.deadline = inf  # when the current phase or shrinking must end, in elapsed seconds

    def failures_of(self, run: LiveRun) -> list[UnconfirmedFailure]:
        """Finish a random run, and return a failure for each violated or unsettled property.

        A run that has not failed first gets a fault-free phase, if a liveness property is
        undecided.
        """
        unsettled: list[str] = []
        length = len(run.taken)
        phase = None
        if not run.failures and (watched := self.live.liveness()):
            # `guarded` may call its function again, after the first call has extended the run. So
            # each later call gets a fresh replay of the original run.
            replay = partial(LiveRun.replay, run.observer, run.origin, name="")
            runs = chain([run], map(replay, repeat([*run.turns])))
            self.deadline = self.ledger.seconds or inf
            phase, unsettled = self.live.guarded(lambda: self.run_fault_free(next(runs), watched))
            run = phase.run
            # The caller has counted only the random part.
            self.ledger.steps += phase.length
        # Skip a property that has a trace already.
        names = [name for name in (*run.failures, *unsettled) if self.ledger.indices(name)]
        return [self.failure_of(run, name, length, phase if unsettled else None) for name in names]

    def heed(self, activity: str) -> None:
        """Show `activity` in the progress line, and check for Ctrl-C and the `deadline`.

        Raises KeyboardInterrupt, OutOfTime. Long work on one failure must call this often.
        """
        check_interrupt()
        self.ledger.show_progress(activity)
        if self.ledger.elapsed >= self.deadline:
            raise OutOfTime

    def on_phase_step(self, length: int) -> None:
        """Show the progress of a fault-free phase, and raise on Ctrl-C or at the time limit."""
        self.heed(f"fault-free step {length:,}")

    def run_fault_free(
        self, run: LiveRun, watched: list[Property]
    ) -> tuple[FaultFreePhase, list[str]]:
        """Add a fault-free phase to `run`. Return the phase and the unsettled properties.

        If time runs out, no property is returned.
        """
        phase = FaultFreePhase(run, watched, self.on_phase_step)
        with suppress(OutOfTime):
            return phase, self.unsettled(phase)
        return phase, []

    def unsettled(self, phase: FaultFreePhase) -> list[str]:
        """Run a fault-free phase, and return the properties that do not settle in it.

        The phase starts short, and is lengthened if a property is unsettled and not yet suspected.
        Lengthening may use about half of all the search's steps. Beyond that budget, return `[]`.
        """
        ledger = self.ledger
        phase.extend(min(MIN_STEPS, longest_phase(phase)))
        # A result such as 1 instead of a bool is a mistake, which no waiting will mend.
        refuse_results(phase, TruthyResult)
        # Drop the properties that already failed to settle in an earlier run. Only a run that stops
        # completely could give better evidence against them.
        phase.properties = [p for p in phase.properties if p.name not in ledger.suspicions]
        # Limit the lengthening, or else a merely slow protocol would take nearly all the steps.
        if not phase.unsettled() or 2 * self.lengthened > ledger.steps + 4 * SETTLING.steps:
            return []
        unsettled = lengthen(phase)
        self.lengthened += phase.length - MIN_STEPS
        return unsettled

    def failure_of(
        self, run: LiveRun, name: str, length: int, phase: FaultFreePhase | None
    ) -> UnconfirmedFailure:
        """Return the record of a random run that fails the property `name`.

        `length` is that of its random part. For a suspicion, `phase` is the fault-free phase that
        has not settled.
        """
        ledger = self.ledger
        return UnconfirmedFailure(
            name,
            origin=run.origin,
            turns=run.turns if phase is None else run.turns[: phase.start],
            steps=self.executor.model.steps,
            layout=ledger.model.layout,
            sampled_length=length,
            found_length=len(run.turns),
            effort=Effort.of(ledger),
            phase_length=None if phase is None else PhaseLength.of(phase),
            needs_shrinking=True,
        )

    # ---- shrinking -------------------------------------------------------------------------------

    def shrink(self, failure: UnconfirmedFailure) -> None:
        """Shorten a failure's run as far as time allows. A call after a rebuild resumes that work.

        A failure that does not repeat stays as it is, for `confirm` to explain.
        """
        ledger = self.ledger
        # Leave time to confirm the failure, and for further runs.
        if ledger.seconds is not None:
            share = max(ledger.seconds_left / 2, MIN_SHRINKING_SHARE * ledger.seconds)
            self.deadline = ledger.elapsed + share
        try:
            with shrinking():
                if failure.phase_length is not None:
                    self.shrink_suspicion(failure)
                elif self.live.guarded(self.failing, failure, failure.turns)[1] is not None:
                    attempt = partial(self.live.guarded, self.failing, failure)
                    shrinker = LiveShrinker(failure.turns, attempt, self.nodes_of)
                    try:
                        shrinker.shrink()
                    finally:
                        # Keep the progress, even if time runs out or the user interrupts.
                        failure.turns = shrinker.best
            self.unconfirmed.poll_interrupt()
        except OutOfTime:  # the failure is still confirmed, as short as it is by now
            pass
        except KeyboardInterrupt:
            self.unconfirmed.note_interrupt()
        failure.needs_shrinking = False

    def failing(self, failure: UnconfirmedFailure, turns: Sequence[Turn]) -> Attempt:
        """Replay `turns`, a candidate in shrinking, to see whether the same property still fails.

        Return (steps spent, turns taken) if it fails, and (steps spent, None) if it passes or the
        replay raises. Fault-free steps may be added, up to one step beyond the length of `turns`.
        """
        self.heed(f"shrinking, trying {len(turns):,} steps")
        prop = self.properties.get(failure.name)
        with suppress(Unrepeatable, HandlerError):
            run = LiveRun.replay(self.live.observer, failure.origin, turns, failure.name)
            # The failure may show only once the remaining messages are delivered.
            if not run.failures and prop is not None and prop.kind not in STATE_KINDS:
                FaultFreePhase(run).extend(len(turns) - len(run.turns) + 1)
            return len(run.turns), run.turns if failure.name in run.failures else None
        return len(turns), None

    def shrink_suspicion(self, failure: UnconfirmedFailure) -> None:
        """Shrink a failure whose property has not settled.

        A full fault-free phase for every candidate would cost too much, but a short phase also
        accepts runs that would settle later. So the result is kept only if a full phase leaves it
        unsettled too. Otherwise shrinking starts again, with phases at least twice as long.
        """
        length = MIN_STEPS
        while length <= SETTLING.least_steps:
            attempt = partial(self.live.guarded, self.unsettling, failure, length)
            shrinker = LiveShrinker(failure.turns, attempt, self.nodes_of)
            shrinker.shrink()
            if shrinker.best is failure.turns:
                return
            phase, unsettled = self.live.guarded(self.long_phase, failure, shrinker.best)
            if unsettled and self.ledger.elapsed < self.deadline:  # else it was cut short
                failure.turns = shrinker.best
                failure.phase_length = PhaseLength.of(phase)
                return
            length = max(2 * length, phase.length // 2)

    def long_phase(
        self, failure: UnconfirmedFailure, turns: Sequence[Turn]
    ) -> tuple[FaultFreePhase, list[str]]:
        """Replay `turns`, and add a full fault-free phase. Return it and some property names.

        The list has the failure's property if it stays unsettled. So a shrunk run is tested as
        strictly as the original was.
        """
        run = LiveRun.replay(self.live.observer, failure.origin, turns, failure.name)
        phase = FaultFreePhase(run, [self.properties[failure.name]], self.on_phase_step)
        return phase, lengthen(phase)

    def unsettling(
        self, failure: UnconfirmedFailure, length: int, turns: Sequence[Turn]
    ) -> Attempt:
        """Replay `turns` and `length` fault-free steps, to see whether the property settles.

        Return (steps spent, turns before the fault-free phase) if it stays unsettled. Return (steps
        spent, None) if it settles or the replay raises.
        """
        self.heed(f"shrinking, trying {len(turns):,} steps")
        with suppress(Unrepeatable, HandlerError):
            run = LiveRun.replay(self.live.observer, failure.origin, turns, failure.name)
            phase = FaultFreePhase(run, [self.properties[failure.name]])
            phase.extend(length)
            if phase.unsettled(LAST_QUARTER):
                return len(run.turns), run.turns[: phase.start]
            return len(run.turns), None
        return len(turns), None

    def nodes_of(self, step: int) -> set[str]:
        """Return the nodes that a step names, such as the sender and receiver of a delivery."""
        arguments = self.executor.model.steps[step].arguments
        return {value for _, value in arguments if value in self.executor.layout.nodes}
