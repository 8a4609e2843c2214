"""Confirm the failures that a search of asyncio programs finds, and record them as traces.

For speed, searches run on live objects, without the guards that check determinism. A failure there
is *unconfirmed*. It becomes a violation once its steps also fail on the guarded model. That may
take long, so the failure is first announced and saved as unconfirmed.

A run may end with a fault-free phase. A liveness property that stays unmet there gives a kind of
failure called a suspicion.

Any step may ask for a rebuild of the model. The search then starts a new attempt, and keeps only
its `UnconfirmedFailures`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import cached_property, partial
from time import monotonic

from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep
from roamcheck.checker.core.live.observer import STATE_KINDS
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.lassos import has_unmet_premise
from roamcheck.checker.executions.paths import EXCEPTION, SampledRun
from roamcheck.checker.hunts.sampling.following import make_lockstep
from roamcheck.checker.hunts.sampling.live_runs import Ending
from roamcheck.checker.hunts.sampling.sampler import NeedsGraph
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.verdict import Suspected, Unconfirmed, Unknown
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.learned import NOTHING_LEARNED, RebuildWith
from roamcheck.programs.live.fault_free import (
    FaultFreePhase,
)
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.observer import UNRETRIEVED
from roamcheck.programs.live.replays import LiveRun

from .chosen_outcomes import ChosenOutcomes
from .following import Diverges, StepFollower
from .lassos import extend_to_cycle
from .stored_failures import encode_failure
from .stuck_tasks import stuck_point
from .unconfirmed import Effort, UnconfirmedFailure, UnconfirmedFailures

CYCLE_STEPS = 150  # the steps of a fault-free phase in which the guarded model looks for a cycle
# A suspicion's trace shows at least this many fault-free steps, if the property is false by then.
SHOWN_PHASE_STEPS = 20
SPOT_CHECK_STEPS = 20
# After Ctrl-C, a failure is still confirmed if that takes at most GRACE_SECONDS, or at most
# GRACE_STEPS.
GRACE_SECONDS = 2
GRACE_STEPS = 30


class Confirmer:
    """Confirms failures during one attempt, and records the results in the search's `ledger`."""

    def __init__(
        self,
        live: LiveModel,
        unconfirmed: UnconfirmedFailures,
        shrink: Callable[[UnconfirmedFailure], None] | None = None,
    ) -> None:
        """Prepare to confirm failures, also those of earlier attempts. `shrink` shortens one."""
        self.live = live
        self.builder = live.builder
        self.ledger = live.ledger
        self.executor = live.executor
        self.properties = live.properties
        self.unconfirmed = unconfirmed
        self.shrink = shrink
        self.examined: set[UnconfirmedFailure] = set()  # in this attempt
        self.unknowns: dict[str, Unknown] = {}  # verdicts of unconfirmed failures, by property

    def unexamined(self) -> list[list[UnconfirmedFailure]]:
        """Return the failures of each run that this attempt has yet to deal with."""
        return [found for found in self.unconfirmed.by_run if found[0] not in self.examined]

    def examine(self, found: Sequence[UnconfirmedFailure]) -> None:
        """Shrink and confirm the failures that one run has found.

        Each failure is first stored as unconfirmed, so that it is not lost if the search stops.
        """
        self.examined.update(found)
        failures = [failure for failure in found if self.ledger.indices(failure.name)]
        for failure in failures:
            if self.executor.tick is not None and not any(map(is_tick, failure.steps)):
                self.live.guarded(self.add_waits, failure)
            failure.move_to(self.executor.model)
            self.keep(failure)
        try:
            for failure in failures:
                if self.shrink and failure.needs_shrinking and not self.unconfirmed.is_interrupted:
                    self.shrink(failure)
                    self.keep(failure)
                obstacle = self.confirm(failure)
                self.unknowns.pop(failure.name, None)
                if obstacle is not None:
                    self.unknowns[failure.name] = self.verdict_of(failure, obstacle)
        except RebuildModel:
            self.unconfirmed.poll_interrupt()  # the next attempt would miss a pending Ctrl-C
            raise
        self.live.renew_observer()

    def finish(self) -> Ending:
        """Confirm all failures that this attempt has not examined yet, and return how it ended."""
        ledger = self.ledger
        self.live.renew_observer()
        for failures in self.unexamined():
            # A rebuild has reset the counts of runs and steps. Restore them to at least their
            # values when the failure was found.
            counts = Effort.of(ledger)
            ledger.run_count, ledger.steps, ledger.max_depth = max(counts, failures[0].effort)
            ledger.live_runs += ledger.run_count - counts.runs
            try:
                self.examine(failures)
            except KeyboardInterrupt:
                # Go on despite Ctrl-C: other failures must be reported, and may confirm quickly.
                self.unconfirmed.note_interrupt()
        return Ending(self.unconfirmed.is_interrupted, unconfirmed=self.unknowns)

    @cached_property
    def lockstep(self) -> NetworkLockstep:
        """The mapping from the steps and states of live objects to those of the guarded model."""
        return make_lockstep(self.builder, self.executor, self.ledger.graph)

    @property
    def chosen(self) -> ChosenOutcomes:
        """The hook that makes the guarded model compute only the outcomes that the live run
        took.
        """
        # The lowering turns node objects into values of the model; its merger calls their handlers.
        assert self.builder.lowering is not None
        return ChosenOutcomes.of(self.builder.lowering.merger)

    def require_all_outcomes(self) -> None:
        """If any outcome of a step was skipped, rebuild the model, and compute all from then on."""
        if self.chosen.has_omitted:
            self.unconfirmed.needs_all_outcomes = True
            # The same model is wanted, only without the incomplete results that it has memoized.
            raise RebuildWith(NOTHING_LEARNED)

    def spot_check(
        self, run: LiveRun, steps: int = SPOT_CHECK_STEPS, properties: Collection[int] = ()
    ) -> None:
        """Repeat the start of a run on the guarded model, so that the guards see it.

        Only `steps` steps are taken, and only `properties` are evaluated. Raises NeedsGraph if the
        guarded model cannot follow the run, since live runs are then unreliable.
        """
        try:
            StepFollower(self.lockstep, self.ledger.graph, properties).follow(run, steps)
        except Diverges:
            raise NeedsGraph from None

    def add_waits(self, failure: UnconfirmedFailure) -> None:
        """Insert steps that let time pass into a failure's run.

        The failure was found while each program had its own clock. The rebuilt model has one shared
        clock, which needs these steps.
        """
        moved = replace(failure)  # a rebuild may interrupt this
        moved.move_to(self.executor.model)
        run = LiveRun.begin(self.live.observer, failure.origin)
        for turn in moved.turns:
            run.take_when_due(turn)
        failure.turns = run.turns
        failure.steps = moved.steps
        failure.found_length = max(failure.found_length, len(run.turns))

    def keep(self, failure: UnconfirmedFailure) -> None:
        """Report a failure as unconfirmed, and store that verdict in case the search is
        interrupted.
        """
        self.unknowns[failure.name] = self.verdict_of(
            failure, "the search was interrupted before that was confirmed"
        )
        announce = self.ledger.recorder.on_unconfirmed
        if announce is not None and not self.is_goal(failure.name):
            announce([self.verdict_of(failure, "that is not confirmed yet")])

    def is_goal(self, name: str) -> bool:
        return name in self.properties and self.properties[name].kind is PropertyKind.REACHABILITY

    def verdict_of(self, failure: UnconfirmedFailure, obstacle: str) -> Unconfirmed:
        """Return an `unknown` verdict that says what was seen, and carries the run.

        `obstacle` says why there is no trace.
        """
        finding = (
            "fails"
            if failure.phase_length is None or failure.name == NO_EXCEPTION
            else "does not settle"
        )
        if self.is_goal(failure.name):
            finding = "reaches it"
        steps = plural(len(failure.turns), "step")
        system = self.builder.system
        return Unconfirmed(
            f"run {failure.effort.runs} {finding} on live objects after {steps}, but {obstacle}",
            name=failure.name,
            stem=system.trace_files.stem or system.name,
            text=encode_failure(failure, system, self.ledger.model),
        )

    def on_confirmed_step(self, total: int, number: int) -> None:
        """Show progress before step `number` of the `total` that the guarded model must take.

        After Ctrl-C, raise KeyboardInterrupt once GRACE_SECONDS have passed, unless `total` is at
        most GRACE_STEPS.
        """
        self.ledger.show_progress(f"confirming step {number:,} of {total:,}")
        self.unconfirmed.poll_interrupt()
        since = self.unconfirmed.interrupted_at
        if since is not None and total > GRACE_STEPS and monotonic() > since + GRACE_SECONDS:
            raise KeyboardInterrupt

    def confirm(self, failure: UnconfirmedFailure) -> str | None:
        """Confirm a failure and record the result. Return None, or why it was not confirmed.

        The failure is replayed on live objects, and that run is followed on the guarded model. A
        violation there gives a trace. A suspicion stands if the property is false there too. If the
        guarded model does not fail, and no reason is known, `reject` reports that.
        """
        ledger = self.ledger
        name = failure.name
        indices = self.ledger.indices(name)
        if not indices:
            return None
        if name == NO_EXCEPTION and failure.phase_length is not None:
            return self.confirm_dead_task(failure)
        # `length` leaves out the fault-free phase, which only a suspicion has.
        live, length, loop = self.live.guarded(self.replayed, failure)
        stuck = length
        if failure.phase_length is not None and loop is None:
            live, stuck = self.live.guarded(self.replayed_until_stuck, failure)
        fails = name in live.failures or failure.phase_length is not None
        if not fails and failure.layout is not ledger.model.layout:
            return None  # the failure relied on an assumption that a rebuild has dropped
        # Also look for an exception, which any step on the way may raise.
        sought = indices | (ledger.pending & {EXCEPTION})
        steps = len(live.taken)
        if loop is None:
            steps = min(steps, max(length + CYCLE_STEPS, stuck))
        on_step = partial(self.on_confirmed_step, steps)
        chosen = None if self.unconfirmed.needs_all_outcomes else self.chosen
        follower = StepFollower(self.lockstep, ledger.graph, sought, on_step=on_step, chosen=chosen)
        try:
            run = follower.follow(live, steps, checked_from=length)
        except Diverges as diverges:
            return self.reject(name, live, str(diverges))
        if name != NO_EXCEPTION and EXCEPTION in run.violations:  # in another outcome of a step
            ledger.record(run)
            # The exception has its trace now, so a second try does not stop at it.
            return self.confirm(failure)
        if loop is not None and not run.is_over and len(run.steps) == steps:
            run.close_cycle(loop)
        if any(start is not None for _, start in run.violations.values()):
            self.require_all_outcomes()  # a cycle's fairness depends on all outcomes
        if run.violations:
            ledger.record(run, failure.found_length, failure.deviations)
            # `no_exception` may appear twice among the pending properties. One trace settles both.
            if name == NO_EXCEPTION:
                ledger.pending -= indices
        elif (
            failure.phase_length is not None
            and (end := self.false_at(run, name, length, stuck)) is not None
        ):
            ledger.suspicions[name] = Suspected(
                str(failure.phase_length),
                initial=run.initial,
                steps=tuple(run.steps[:end]),
                fault_free_start=length,
                fault_free_steps=failure.phase_length.steps,
                fault_free_seconds=round(failure.phase_length.seconds, 6),
                deviations=failure.deviations,
            )
        elif follower.has_raised:
            return "an exception in another outcome of a step keeps it from being confirmed"
        elif ledger.graph.pruned(run.node) and not self.fails_at_once(live, name):
            pass  # the state is not final: a bound of the model holds back an enabled step
        else:
            again = "in the guarded model" if fails else "a second time"
            return self.reject(name, live, f"the same steps do not fail {again}")
        return None

    def confirm_dead_task(self, failure: UnconfirmedFailure) -> str | None:
        """Confirm that a task raised an unretrieved exception. Return None, or why that failed.

        This is recorded only as a suspicion, since an endless loop might yet retrieve the
        exception.
        """
        live, deaths = self.live.guarded(self.replayed_with_deaths, failure)
        if not deaths:
            is_outdated = failure.layout is not self.ledger.model.layout
            return None if is_outdated else "no task fails a second time"
        text, death = next(iter(deaths.items()))
        # Include later delays and faults, which may be why nothing retrieves the exception.
        length = max([death, *(each.step for each in failure.deviations or ())])
        on_step = partial(self.on_confirmed_step, length)
        chosen = None if self.unconfirmed.needs_all_outcomes else self.chosen
        follower = StepFollower(
            self.lockstep, self.ledger.graph, (), on_step=on_step, chosen=chosen
        )
        try:
            run = follower.follow(live, length)
        except Diverges as diverges:
            return self.reject(failure.name, live, str(diverges))
        self.ledger.suspicions[failure.name] = Suspected(
            f"{text}; the programs are never quiescent, so something still might"
            + " end that" * (not text.endswith(UNRETRIEVED)),
            initial=run.initial,
            steps=tuple(run.steps),
            fault_free_start=len(run.steps),
            fault_free_steps=len(live.taken) - len(run.steps),
            fault_free_seconds=live.seconds_since(length),
            deviations=failure.deviations,
        )
        return None

    def replayed_with_deaths(self, failure: UnconfirmedFailure) -> tuple[LiveRun, dict[str, int]]:
        """Replay a failure. Return its run, and the step at which each failed task raised.

        Only tasks whose exception is still unretrieved at the end are listed, by their description.
        """
        observer = self.live.observer
        live = LiveRun.begin(observer, failure.origin)
        deaths = dict.fromkeys(observer.dead_tasks(live.state), 0)
        for turn in failure.turns:
            live.take_when_due(turn)
            dead = observer.dead_tasks(live.state)
            deaths = {text: deaths.get(text, len(live.taken)) for text in dead}
        return live, deaths

    def fails_at_once(self, live: LiveRun, name: str) -> bool:
        """Return whether a failure counts at once, as an exception or a violated invariant does.

        Other failures count only if the run can take no further step.
        """
        prop = self.properties.get(name)
        return live.raising_step is not None or (prop is not None and prop.kind in STATE_KINDS)

    def replayed(self, failure: UnconfirmedFailure) -> tuple[LiveRun, int, int | None]:
        """Return a failure's run, and where its fault-free phase and a cycle begin.

        A cycle is sought only if the programs share one clock. Otherwise the guarded model notices
        cycles itself.
        """
        live = LiveRun.replay(self.live.observer, failure.origin, failure.turns, failure.name)
        length = len(live.taken)
        # For a suspicion, add fault-free steps until a state repeats.
        loop = None
        if failure.phase_length is not None and self.executor.layout.learned.has_common_clock:
            loop = extend_to_cycle(FaultFreePhase(live))
        return live, length, loop

    def replayed_until_stuck(self, failure: UnconfirmedFailure) -> tuple[LiveRun, int]:
        """Replay a suspicion that has no cycle. Return its run, and the step at which progress
        ended.
        """
        assert failure.phase_length is not None
        live = LiveRun.replay(self.live.observer, failure.origin, failure.turns, failure.name)
        steps = max(failure.phase_length.steps, CYCLE_STEPS)
        return live, stuck_point(
            FaultFreePhase(live, on_step=partial(self.on_confirmed_step, steps)), steps
        )

    def false_at(self, run: SampledRun, name: str, fault_free_start: int, stuck: int) -> int | None:
        """Return a length for a suspicion's trace, such that the property is false at its end.

        If possible, the trace shows SHOWN_PHASE_STEPS steps of the fault-free phase, and reaches
        step `stuck`, after which nothing new happens. Return None if the property is true
        throughout the fault-free phase.

        A `leads_to` counts as false while it awaits a response. Termination always counts as false.
        """
        prop = self.properties[name]
        shown = min(max(fault_free_start + SHOWN_PHASE_STEPS, stuck), len(run.steps))
        ends: list[int] = [
            *range(shown, fault_free_start - 1, -1),
            *range(shown + 1, len(run.nodes)),
        ]
        for end in ends:
            if prop.kind is PropertyKind.LEADS_TO:
                if has_unmet_premise(run.graph, prop, run.nodes[: end + 1], end):
                    return end
            elif prop.kind is PropertyKind.TERMINATION or run.graph.failing(prop, run.nodes[end]):
                return end
        return None

    def reject(self, name: str, run: LiveRun, reason: str) -> str:
        """Record and return why a failure does not replay, and stop checking its property.

        The run is followed again with every node compared, to add the first difference to `reason`.
        Raises ModelError if a guard finds the cause, such as a changed global.
        """
        # The replay may have failed only because outcomes were skipped. If any were, retry with
        # all.
        self.require_all_outcomes()
        ledger = self.ledger
        try:
            StepFollower(self.lockstep, ledger.graph, (), compares_all=True).follow(run)
            cause = "no node differs, so the property or a program reads something outside"
        except Diverges as diverges:
            cause = str(diverges)
        # The guards put off some checks, such as for changed globals, until now.
        self.builder.verify()
        causes = [*dict.fromkeys([reason, cause])]
        # The guards ignore the names in `harmless`, so through them one run may affect the next.
        if harmless := self.builder.system.network.harmless:
            causes.append(f"all runs share what harmless= names: {', '.join(harmless)}")
        obstacle = f"does not replay: {'; '.join(causes)}"
        ledger.disagreements[name] = f"run {ledger.run_count} fails on live objects, but {obstacle}"
        ledger.pending -= self.ledger.indices(name)
        return obstacle
