"""A *lead* is a failure or suspicion on live objects that the guarded model has yet to confirm.

Almost any step may rebuild the model, which replaces the executor and renumbers its steps. So a
lead holds all that repeats its run, and depends on nothing in the executor that found it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from time import monotonic
from typing import NamedTuple

from roamcheck.checker.core.results.rebuilt import refined
from roamcheck.checker.core.traces.elapsed import tick_seconds
from roamcheck.checker.explorer.sampler import RunLedger
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.verdicts.deviation import Deviation
from roamcheck.model.interface import Model, Step
from roamcheck.programs.live.calm import Calm
from roamcheck.programs.live.replays import Origin, Turn


class Effort(NamedTuple):
    """What a search has spent so far."""

    runs: int
    steps: int
    longest: int  # of the runs, in steps

    @classmethod
    def of(cls, ledger: RunLedger) -> Effort:
        return cls(ledger.run_count, ledger.steps, ledger.max_depth)


@dataclass(eq=False)
class Lead:
    """A failure of the property `name`, which outlives a rebuild of the model."""

    name: str
    origin: Origin
    turns: Sequence[Turn]
    steps: Sequence[Step]  # to which the turns refer
    layout: object  # of the model in which it was found
    sampled_length: int  # of the run, without its calm phase
    found_length: int  # before shrinking
    effort: Effort  # when it was found
    calm: Calm | None = None  # for a suspicion, the phase that follows the turns
    deviations: tuple[Deviation, ...] | None = None  # None for a random run
    needs_shrinking: bool = False

    def move_to(self, model: Model) -> None:
        """Refer to the steps of another build, where a finer tick takes several for each."""
        indices = {(step.action, step.arguments): n for n, step in enumerate(model.steps)}
        has_ticks = any(map(tick_seconds, model.steps))
        successors = [refined(model, step) if has_ticks else [step] for step in self.steps]
        self.turns = [
            Turn(indices[step.action, step.arguments], turn.script)
            for turn in self.turns
            for step in successors[turn.step]
            if (step.action, step.arguments) in indices
        ]
        self.steps = model.steps


@dataclass
class Leads:
    """What the attempts of one search have found. To confirm a lead often rebuilds the model."""

    by_run: list[list[Lead]] = field(default_factory=list)
    interrupted_at: float | None = None
    needs_all_outcomes: bool = False  # of each confirmed step, and not only that of the live run

    @property
    def is_interrupted(self) -> bool:
        return self.interrupted_at is not None

    def note_interrupt(self) -> None:
        """Keep the time of the first Ctrl-C, from which GRACE_SECONDS count."""
        self.interrupted_at = self.interrupted_at or monotonic()

    def poll_interrupt(self) -> None:
        """Note a pending Ctrl-C without raising it, so that a short lead is still confirmed."""
        try:
            check_interrupt()
        except KeyboardInterrupt:
            self.note_interrupt()
