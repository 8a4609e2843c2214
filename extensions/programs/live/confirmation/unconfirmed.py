"""Hold the failures that a search has found but not yet confirmed.

Such a failure comes from a fast run on real program objects, and must be repeated on the model that
`check` searches. Almost any step may rebuild that model, which renumbers its steps and replaces the
executor. So its record has all that is needed to repeat the run, and does not refer to an executor.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from time import monotonic
from typing import NamedTuple

from roamcheck.checker.core.results.rebuilt import refined
from roamcheck.checker.counterexamples.traces.elapsed import tick_seconds
from roamcheck.checker.hunts.sampling.sampler import RunLedger
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.verdicts.deviation import Deviation
from roamcheck.model.interface import Model, Step
from roamcheck.programs.live.fault_free import PhaseLength
from roamcheck.programs.live.replays import Origin, Turn


class Effort(NamedTuple):
    """What a search has spent so far."""

    runs: int
    steps: int
    longest: int  # the steps of the longest run

    @classmethod
    def of(cls, ledger: RunLedger) -> Effort:
        return cls(ledger.run_count, ledger.steps, ledger.max_depth)


@dataclass(eq=False)
class UnconfirmedFailure:
    """One failure of the property `name`, with the steps and choices (`turns`) that repeat it."""

    name: str
    origin: Origin
    turns: Sequence[Turn]
    steps: Sequence[Step]  # the model's steps, which `turns` refer to by index
    layout: object  # the layout of the model in which the failure was found
    sampled_length: int  # the run's steps before its final, fault-free phase
    found_length: int  # before shrinking
    effort: Effort  # what the search had spent when it found the failure
    phase_length: PhaseLength | None = None  # of the fault-free phase, for a liveness failure
    deviations: tuple[Deviation, ...] | None = None  # None for a random run
    needs_shrinking: bool = False

    def move_to(self, model: Model) -> None:
        """Renumber the steps in `turns` for a rebuilt `model`.

        If the new model's clock has finer ticks, each old tick becomes several steps.
        """
        indices = {(step.action, step.arguments): n for n, step in enumerate(model.steps)}
        has_ticks = any(map(tick_seconds, model.steps))
        successors = [refined(model, step) if has_ticks else [step] for step in self.steps]
        self.turns = [
            Turn(indices[step.action, step.arguments], turn.choices)
            for turn in self.turns
            for step in successors[turn.step]
            if (step.action, step.arguments) in indices
        ]
        self.steps = model.steps


@dataclass
class UnconfirmedFailures:
    """The unconfirmed failures of one search, and what else must survive a rebuild of the model."""

    by_run: list[list[UnconfirmedFailure]] = field(default_factory=list)
    interrupted_at: float | None = None
    # Whether confirmation must compute all outcomes of each step, not only the failure's outcome.
    needs_all_outcomes: bool = False

    @property
    def is_interrupted(self) -> bool:
        return self.interrupted_at is not None

    def note_interrupt(self) -> None:
        """Keep the time of the first Ctrl-C, from which GRACE_SECONDS count."""
        self.interrupted_at = self.interrupted_at or monotonic()

    def poll_interrupt(self) -> None:
        """Note a pending Ctrl-C without raising it, so that a short failure is still confirmed."""
        try:
            check_interrupt()
        except KeyboardInterrupt:
            self.note_interrupt()
