"""The leads of a random run: end it with a calm phase, and shrink what fails or does not settle.

Shrinking happens on live objects, so that the guarded model takes only the steps that remain.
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
from roamcheck.programs.live.calm import (
    MIN_STEPS,
    Calm,
    CalmPhase,
    OutOfTime,
    lengthen,
    longest_calm,
    refuse_results,
)
from roamcheck.programs.live.confirmation.leads import Effort, Lead, Leads
from roamcheck.programs.live.ending import LAST_QUARTER, SETTLING
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.replays import Attempt, LiveRun, LiveShrinker, Turn

# Under a time limit, shrinking gets half of what is left, but at least this share of the limit.
MIN_SHRINKING_SHARE = 0.1


class RandomLeads:
    """Serves one attempt."""

    def __init__(self, live: LiveModel, leads: Leads) -> None:
        self.live = live
        self.ledger = live.ledger
        self.executor = live.executor
        self.properties = live.properties
        self.leads = leads
        self.lengthened = 0  # steps of calm phases, beyond their least length
        self.deadline = inf  # for the present work on live objects, in the ledger's seconds

    def leads_of(self, run: LiveRun) -> list[Lead]:
        """End a run that has been counted, and return its leads.

        One that has not failed gets a calm phase, if a liveness property is still open. There is
        a lead for each property that fails or does not settle.
        """
        unsettled: list[str] = []
        length = len(run.taken)
        phase = None
        if not run.failures and (watched := self.live.liveness()):
            # If the guards ask for a second try, the objects have moved on, so it needs a replay.
            replay = partial(LiveRun.replay, run.observer, run.origin, name="")
            runs = chain([run], map(replay, repeat([*run.turns])))
            self.deadline = self.ledger.seconds or inf
            phase, unsettled = self.live.guarded(lambda: self.run_calmly(next(runs), watched))
            run = phase.run
            # The caller has counted only the random part.
            self.ledger.steps += phase.length
        # A property that has a trace already needs no lead.
        names = [name for name in (*run.failures, *unsettled) if self.ledger.indices(name)]
        return [self.lead_of(run, name, length, phase if unsettled else None) for name in names]

    def heed(self, activity: str) -> None:
        """Show what is going on. Raises KeyboardInterrupt, OutOfTime.

        Work on one finding may take long, so it calls this often. `activity` joins the progress
        line, and `deadline` is when the present calm phase or shrinking must end.
        """
        check_interrupt()
        self.ledger.show_progress(activity)
        if self.ledger.elapsed >= self.deadline:
            raise OutOfTime

    def on_calm_step(self, length: int) -> None:
        """Keep a long calm phase visible, and within the reach of Ctrl-C and the time limit."""
        self.heed(f"calm step {length:,}")

    def run_calmly(self, run: LiveRun, watched: list[Property]) -> tuple[CalmPhase, list[str]]:
        """Add a calm phase. Return it and what has not settled; nothing, if time runs out."""
        phase = CalmPhase(run, watched, self.on_calm_step)
        with suppress(OutOfTime):
            return phase, self.unsettled(phase)
        return phase, []

    def unsettled(self, phase: CalmPhase) -> list[str]:
        """Return the properties that do not settle, however long the phase is made.

        A short phase comes first. It is lengthened only if something is unsettled, and only while
        the added steps stay within half of the search's, plus an allowance. Otherwise nothing is
        suspected. Properties that are suspected already are not watched any further.
        """
        ledger = self.ledger
        phase.extend(min(MIN_STEPS, longest_calm(phase)))
        # A result such as 1 instead of a bool is a mistake, which no waiting will mend.
        refuse_results(phase, TruthyResult)
        # Only a quiescent end can still improve on a suspicion.
        phase.properties = [p for p in phase.properties if p.name not in ledger.suspicions]
        # A protocol that is merely slow would otherwise take nearly all steps of the search.
        if not phase.unsettled() or 2 * self.lengthened > ledger.steps + 4 * SETTLING.steps:
            return []
        unsettled = lengthen(phase)
        self.lengthened += phase.length - MIN_STEPS
        return unsettled

    def lead_of(self, run: LiveRun, name: str, length: int, phase: CalmPhase | None) -> Lead:
        """Return the lead for a random run that fails the property `name`.

        `length` is that of its random part. For a suspicion, `phase` is the calm phase that has not
        settled.
        """
        ledger = self.ledger
        return Lead(
            name,
            origin=run.origin,
            turns=run.turns if phase is None else run.turns[: phase.start],
            steps=self.executor.model.steps,
            layout=ledger.model.layout,
            sampled_length=length,
            found_length=len(run.turns),
            effort=Effort.of(ledger),
            calm=None if phase is None else Calm.of(phase),
            needs_shrinking=True,
        )

    # ---- shrinking -------------------------------------------------------------------------------

    def shrink(self, lead: Lead) -> None:
        """Make a lead as short as time allows. After a rebuild, a second call goes on with that.

        A failure that does not repeat stays as it is, for `confirm` to explain.
        """
        ledger = self.ledger
        # Leave time to confirm the lead, and for further runs.
        if ledger.seconds is not None:
            share = max(ledger.seconds_left / 2, MIN_SHRINKING_SHARE * ledger.seconds)
            self.deadline = ledger.elapsed + share
        try:
            with shrinking():
                if lead.calm is not None:
                    self.shrink_suspicion(lead)
                elif self.live.guarded(self.failing, lead, lead.turns)[1] is not None:
                    attempt = partial(self.live.guarded, self.failing, lead)
                    shrinker = LiveShrinker(lead.turns, attempt, self.nodes_of)
                    try:
                        shrinker.shrink()
                    finally:
                        # Keep the progress, even if time runs out or the user interrupts.
                        lead.turns = shrinker.best
            self.leads.poll_interrupt()
        except OutOfTime:  # the lead is still confirmed, as short as it is by now
            pass
        except KeyboardInterrupt:
            self.leads.note_interrupt()
        lead.needs_shrinking = False

    def failing(self, lead: Lead, turns: Sequence[Turn]) -> Attempt:
        """Try other turns for a lead. Return the steps spent, and the turns taken if it fails.

        Turns that raise, or whose programs cannot be restored (`Unrepeatable`), count as passing.
        The calm phase is kept so short that the run exceeds `turns` by at most one step.
        """
        self.heed(f"shrinking, trying {len(turns):,} steps")
        prop = self.properties.get(lead.name)
        with suppress(Unrepeatable, HandlerError):
            run = LiveRun.replay(self.live.observer, lead.origin, turns, lead.name)
            # It may show only once the remaining messages are delivered.
            if not run.failures and prop is not None and prop.kind not in STATE_KINDS:
                CalmPhase(run).extend(len(turns) - len(run.turns) + 1)
            return len(run.turns), run.turns if lead.name in run.failures else None
        return len(turns), None

    def shrink_suspicion(self, lead: Lead) -> None:
        """Shrink with short calm phases, and with longer ones if the result is merely slow.

        A full phase for every try would cost too much, but a short one also accepts runs that would
        settle later. So the result replaces the lead's turns only if a full phase leaves it
        unsettled too. Otherwise shrinking starts again, with phases at least twice as long.
        """
        length = MIN_STEPS
        while length <= SETTLING.least_steps:
            attempt = partial(self.live.guarded, self.unsettling, lead, length)
            shrinker = LiveShrinker(lead.turns, attempt, self.nodes_of)
            shrinker.shrink()
            if shrinker.best is lead.turns:
                return
            phase, unsettled = self.live.guarded(self.long_phase, lead, shrinker.best)
            if unsettled and self.ledger.elapsed < self.deadline:  # else it was cut short
                lead.turns = shrinker.best
                lead.calm = Calm.of(phase)
                return
            length = max(2 * length, phase.length // 2)

    def long_phase(self, lead: Lead, turns: Sequence[Turn]) -> tuple[CalmPhase, list[str]]:
        """Replay turns with a full calm phase. Return it, and the lead's property if unsettled.

        This tests a shrunk suspicion as strictly as the original run was tested.
        """
        run = LiveRun.replay(self.live.observer, lead.origin, turns, lead.name)
        phase = CalmPhase(run, [self.properties[lead.name]], self.on_calm_step)
        return phase, lengthen(phase)

    def unsettling(self, lead: Lead, length: int, turns: Sequence[Turn]) -> Attempt:
        """Try other turns for a suspicion, with a calm phase of only `length` steps.

        Return the steps spent and, if the property stays unsettled, the turns before the phase.

        Turns that raise, or whose programs cannot be restored (`Unrepeatable`), count as settling.
        """
        self.heed(f"shrinking, trying {len(turns):,} steps")
        with suppress(Unrepeatable, HandlerError):
            run = LiveRun.replay(self.live.observer, lead.origin, turns, lead.name)
            phase = CalmPhase(run, [self.properties[lead.name]])
            phase.extend(length)
            if phase.unsettled(LAST_QUARTER):
                return len(run.turns), run.turns[: phase.start]
            return len(run.turns), None
        return len(turns), None

    def nodes_of(self, step: int) -> set[str]:
        """Return the nodes that a step names, such as the sender and receiver of a delivery."""
        arguments = self.executor.model.steps[step].arguments
        return {value for _, value in arguments if value in self.executor.layout.nodes}
