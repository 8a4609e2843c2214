"""What becomes of a run of programs on live objects: a calm phase, shrinking, and confirmation.

A step of a program on the guarded model costs about a hundred on live objects. So a failure is
shrunk on live objects first, and the guarded model takes only the steps that remain. Nothing is
a violation until it has. Both take long, so the run is first announced and saved as unconfirmed.

The *guarded model* is the state graph that `check` searches, and *live objects* are real programs
that only run forward. A live run is repeated from its *origin*, the state of the random numbers,
and its *turns*: steps, each with the options that it chose. A *calm phase* continues a run without
faults and with punctual timers, to see whether liveness properties *settle*, that is, stay true.
One that does not is only a *suspicion*, unless the graph shows a cycle. A *lead* is a failure or a
suspicion that awaits confirmation.

Any step may ask for a *rebuild* of the model, after which the search makes a new *attempt* with the
same seeds. Only `Leads` survives that.

The *executor* takes live steps, and the *observer* evaluates properties on them. The *sampler* has
the search's graph, counts, traces and time limit (`seconds`). Its `pending` numbers the properties
without a trace, where EXCEPTION stands for a step that raises. The *guards* notice impure code.
STATE_KINDS are invariants and goals, which one state decides; CYCLE_KINDS are those of liveness.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from itertools import chain, repeat
from math import inf
from time import monotonic
from typing import TypeVar

from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep
from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.observer import CYCLE_KINDS, STATE_KINDS
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.traces.elapsed import is_tick
from roamcheck.checker.core.traces.lassos import has_unmet_premise
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.core.verdicts.verdict import Suspected, Unconfirmed, Unknown
from roamcheck.checker.explorer.sampling.following import make_lockstep
from roamcheck.checker.explorer.sampling.sampler import EXCEPTION, NeedsGraph, Run, Sampler
from roamcheck.model.interface import Property, PropertyKind
from roamcheck.nodes.analysis.none_results import TruthyResult
from roamcheck.nodes.errors import HandlerError, RebuildModel
from roamcheck.nodes.learned import NOTHING_LEARNED, RebuildWith
from roamcheck.programs.live.calm import (
    LAST_QUARTER,
    MANY_CALM_STEPS,
    MAX_CALM_STEPS,
    MIN_STEPS,
    Calm,
    CalmPhase,
    OutOfTime,
    lengthen,
    longest_calm,
    refuse_results,
)
from roamcheck.programs.live.executor import SamplingExecutor
from roamcheck.programs.live.observer import ProgramObserver
from roamcheck.programs.live.replays import Attempt, LiveRun, LiveShrinker, Turn

from .chosen_outcomes import ChosenOutcomes
from .following import Diverges, StepFollower
from .leads import Lead, Leads
from .stored_leads import encode_lead

T = TypeVar("T")
CYCLE_STEPS = 150  # of a calm phase, in which the guarded model looks for a cycle
SHOWN_CALM_STEPS = 20  # in the trace of a suspicion, if the property is false by then
SPOT_CHECK_STEPS = 20
# Under a time limit, shrinking gets half of what is left, but at least this share of the limit.
MIN_SHRINKING_SHARE = 0.1
# After Ctrl-C, a lead is still confirmed if that takes no more than either of these.
GRACE_SECONDS = 2
GRACE_STEPS = 30


class ProgramFindings:
    """Judges the runs of `executor`, and passes what is confirmed to `sampler`."""

    def __init__(
        self, builder: NetworkBuilder, sampler: Sampler, executor: SamplingExecutor, leads: Leads
    ) -> None:
        """Serve one attempt. `builder` has its model, and `leads` may be from earlier ones."""
        self.builder = builder
        self.sampler = sampler
        self.executor = executor
        self.leads = leads
        self.runtime = builder.system.runtime
        self.properties = {prop.name: prop for prop in sampler.model.properties}
        self.examined: set[int] = set()  # the seeds whose leads this attempt has dealt with
        self.unconfirmed: dict[str, Unknown] = {}  # by property, a lead that has no trace
        self.lengthened = 0  # steps of calm phases, beyond their least length
        self.deadline = inf  # for the present work on live objects, in the sampler's seconds

    def judge(self, run: LiveRun, seed: int) -> bool:
        """End a run that has been counted, and return whether it has given a lead.

        One that has not failed gets a calm phase, if a liveness property is still open. There is
        a lead for each property that fails or does not settle.
        """
        unsettled: list[str] = []
        length = len(run.taken)
        phase = None
        if not run.failures and (watched := self.watched()):
            # If the guards ask for a second try, the objects have moved on, so it needs a replay.
            replay = partial(LiveRun.replay, run.observer, run.origin, name="")
            runs = chain([run], map(replay, repeat([*run.turns])))
            self.deadline = self.sampler.seconds or inf
            phase, unsettled = self.guarded(lambda: self.run_calmly(next(runs), watched))
            run = phase.run
            # The caller has counted only the random part.
            self.sampler.steps += phase.length
        # A property that has a trace already needs no lead.
        names = [name for name in (*run.failures, *unsettled) if self.indices(name)]
        for name in names:
            lead = self.lead_of(run, name, length, phase if unsettled else None)
            self.leads.by_seed.setdefault(seed, []).append(lead)
        return bool(names)

    def guarded(self, execute: Callable[..., T], *arguments: object) -> T:
        """Call a function that takes steps on live objects, without garbage collections.

        The guards against impure code may call it a second time, so it must start its run afresh.

        They do if it has changed a global that the programs still shared. `stepping` holds back the
        collections, whose finalizers would change a live program.
        """
        guards = self.executor.objects.classes.guards
        with self.runtime.stepping():
            return guards.live_run(partial(execute, *arguments))

    def heed(self, activity: str) -> None:
        """Show what is going on. Raises KeyboardInterrupt, OutOfTime.

        Work on one finding may take long, so it calls this often. `activity` joins the progress
        line, and `deadline` is when the present calm phase or shrinking must end.
        """
        check_interrupt()
        self.sampler.show_progress(activity)
        if self.sampler.elapsed >= self.deadline:
            raise OutOfTime

    def on_calm_step(self, length: int) -> None:
        """Keep a long calm phase visible, and within the reach of Ctrl-C and the time limit."""
        self.heed(f"calm step {length:,}")

    def indices(self, name: str) -> set[int]:
        """Return the sampler's numbers for a property; none once it has a trace.

        `no_exception` may have two: for a step that raises, and for a task's unretrieved error.
        """
        return {index for index in self.sampler.pending if self.sampler.names[index] == name}

    # ---- the calm phase --------------------------------------------------------------------------

    def watched(self) -> list[Property]:
        """Return the liveness properties without a trace, which a calm phase must watch."""
        properties = self.properties.values()
        return [prop for prop in properties if prop.kind in CYCLE_KINDS and self.indices(prop.name)]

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
        sampler = self.sampler
        phase.extend(min(MIN_STEPS, longest_calm(phase)))
        # A result such as 1 instead of a bool is a mistake, which no waiting will mend.
        refuse_results(phase, TruthyResult)
        # Only a quiescent end can still improve on a suspicion.
        phase.properties = [p for p in phase.properties if p.name not in sampler.suspicions]
        # A protocol that is merely slow would otherwise take nearly all steps of the search.
        if not phase.unsettled() or 2 * self.lengthened > sampler.steps + 4 * MAX_CALM_STEPS:
            return []
        unsettled = lengthen(phase)
        self.lengthened += phase.length - MIN_STEPS
        return unsettled

    # ---- shrinking -------------------------------------------------------------------------------

    def lead_of(self, run: LiveRun, name: str, length: int, phase: CalmPhase | None) -> Lead:
        """Return the lead for a random run that fails the property `name`.

        `length` is that of its random part. For a suspicion, `phase` is the calm phase that has not
        settled.
        """
        sampler = self.sampler
        return Lead(
            name,
            origin=run.origin,
            turns=run.turns if phase is None else run.turns[: phase.start],
            steps=self.executor.model.steps,
            layout=sampler.model.layout,
            sampled_length=length,
            found_length=len(run.turns),
            counts=(sampler.run_count, sampler.steps, sampler.max_depth),
            calm=None if phase is None else Calm.of(phase),
            needs_shrinking=True,
        )

    def shrink(self, lead: Lead, observer: ProgramObserver) -> None:
        """Make a lead as short as time allows. After a rebuild, a second call goes on with that.

        A failure that does not repeat stays as it is, for `confirm` to explain.
        """
        sampler = self.sampler
        # Leave time to confirm the lead, and for further runs.
        if sampler.seconds is not None:
            share = max(sampler.seconds_left / 2, MIN_SHRINKING_SHARE * sampler.seconds)
            self.deadline = sampler.elapsed + share
        try:
            if lead.calm is not None:
                self.shrink_suspicion(observer, lead)
            elif self.guarded(self.failing, observer, lead, lead.turns)[1] is not None:
                attempt = partial(self.guarded, self.failing, observer, lead)
                shrinker = LiveShrinker(lead.turns, attempt, self.nodes_of)
                try:
                    shrinker.shrink()
                finally:
                    # Keep the progress, even if time runs out or the user interrupts.
                    lead.turns = shrinker.best
        except OutOfTime:  # the lead is still confirmed, as short as it is by now
            pass
        except KeyboardInterrupt:
            self.leads.note_interrupt()
        lead.needs_shrinking = False

    def failing(self, observer: ProgramObserver, lead: Lead, turns: Sequence[Turn]) -> Attempt:
        """Try other turns for a lead. Return the steps spent, and the turns taken if it fails.

        Turns that raise, or whose programs cannot be restored (`Unrepeatable`), count as passing.
        The calm phase is kept so short that the run exceeds `turns` by at most one step.
        """
        self.heed(f"shrinking, trying {len(turns):,} steps")
        prop = self.properties.get(lead.name)
        with suppress(Unrepeatable, HandlerError):
            run = LiveRun.replay(observer, lead.origin, turns, lead.name)
            # It may show only once the remaining messages are delivered.
            if not run.failures and prop is not None and prop.kind not in STATE_KINDS:
                CalmPhase(run).extend(len(turns) - len(run.turns) + 1)
            return len(run.turns), run.turns if lead.name in run.failures else None
        return len(turns), None

    def shrink_suspicion(self, observer: ProgramObserver, lead: Lead) -> None:
        """Shrink with short calm phases, and with longer ones if the result is merely slow.

        A full phase for every try would cost too much, but a short one also accepts runs that would
        settle later. So the result replaces the lead's turns only if a full phase leaves it
        unsettled too. Otherwise shrinking starts again, with phases at least twice as long.
        """
        length = MIN_STEPS
        while length <= MANY_CALM_STEPS:
            attempt = partial(self.guarded, self.unsettling, observer, lead, length)
            shrinker = LiveShrinker(lead.turns, attempt, self.nodes_of)
            shrinker.shrink()
            if shrinker.best is lead.turns:
                return
            phase, unsettled = self.guarded(self.long_phase, observer, lead, shrinker.best)
            if unsettled and self.sampler.elapsed < self.deadline:  # else it was cut short
                lead.turns = shrinker.best
                lead.calm = Calm.of(phase)
                return
            length = max(2 * length, phase.length // 2)

    def long_phase(
        self, observer: ProgramObserver, lead: Lead, turns: Sequence[Turn]
    ) -> tuple[CalmPhase, list[str]]:
        """Replay turns with a full calm phase. Return it, and the lead's property if unsettled.

        This tests a shrunk suspicion as strictly as the original run was tested.
        """
        run = LiveRun.replay(observer, lead.origin, turns, lead.name)
        phase = CalmPhase(run, [self.properties[lead.name]], self.on_calm_step)
        return phase, lengthen(phase)

    def unsettling(
        self, observer: ProgramObserver, lead: Lead, length: int, turns: Sequence[Turn]
    ) -> Attempt:
        """Try other turns for a suspicion, with a calm phase of only `length` steps.

        Return the steps spent and, if the property stays unsettled, the turns before the phase.

        Turns that raise, or whose programs cannot be restored (`Unrepeatable`), count as settling.
        """
        self.heed(f"shrinking, trying {len(turns):,} steps")
        with suppress(Unrepeatable, HandlerError):
            run = LiveRun.replay(observer, lead.origin, turns, lead.name)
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

    # ---- on the guarded model --------------------------------------------------------------------

    @cached_property
    def lockstep(self) -> NetworkLockstep:
        """What matches the steps and states of live objects with those of the guarded model."""
        return make_lockstep(self.builder, self.executor, self.sampler.graph)

    @property
    def chosen(self) -> ChosenOutcomes:
        """What lets the guarded model compute only the outcome of a step that the live run took."""
        # The lowering turns node objects into values of the model; its merger calls their handlers.
        assert self.builder.lowering is not None
        return ChosenOutcomes.of(self.builder.lowering.merger)

    def require_all_outcomes(self) -> None:
        """Rebuild the model if `chosen` has left outcomes out, and leave none out from then on."""
        if self.chosen.has_omitted:
            self.leads.needs_all_outcomes = True
            # The same model is wanted, only without the incomplete results that it has memoized.
            raise RebuildWith(NOTHING_LEARNED)

    def spot_check(self, run: LiveRun, steps: int = SPOT_CHECK_STEPS) -> None:
        """Let the guards see the beginning of a run. Raises NeedsGraph if they give another.

        The steps are repeated on the guarded model, with no property. If it cannot follow them,
        live runs are unreliable here, and NeedsGraph has the rest of the search sample the graph.
        """
        try:
            StepFollower(self.lockstep, self.sampler.graph, ()).follow(run, steps)
        except Diverges:
            raise NeedsGraph from None

    def confirm_leads(self, seed: int, observer: ProgramObserver) -> None:
        """Shrink and confirm what the run with this seed has found.

        Each lead is first kept as unconfirmed, so that nothing which stops the search can lose it.
        """
        # So `confirm_remaining` skips this seed.
        self.examined.add(seed)
        leads = [lead for lead in self.leads.by_seed.get(seed, ()) if self.indices(lead.name)]
        for lead in leads:
            if self.executor.tick is not None and not any(map(is_tick, lead.steps)):
                self.guarded(self.add_waits, lead, observer)
            lead.move_to(self.executor.model)
            self.keep(lead)
        try:
            for lead in leads:
                if lead.needs_shrinking and not self.leads.is_interrupted:
                    self.shrink(lead, observer)
                    self.keep(lead)
                obstacle = self.confirm(lead, observer)
                self.unconfirmed.pop(lead.name, None)
                if obstacle is not None:
                    self.unconfirmed[lead.name] = self.verdict_of(lead, obstacle)
        except RebuildModel:
            self.leads.poll_interrupt()  # the next attempt would not know of it
            raise

    def add_waits(self, lead: Lead, observer: ProgramObserver) -> None:
        """Carry a lead over to the common clock, for which a property has asked since."""
        moved = replace(lead)  # a rebuild may interrupt this
        moved.move_to(self.executor.model)
        run = LiveRun.begin(observer, lead.origin)
        for turn in moved.turns:
            run.take_when_due(turn)
        lead.turns = run.turns
        lead.steps = moved.steps
        lead.found_length = max(lead.found_length, len(run.turns))

    def keep(self, lead: Lead) -> None:
        """Announce a lead's run, and make it the verdict in case the search is interrupted."""
        self.unconfirmed[lead.name] = self.verdict_of(
            lead, "the search was interrupted before that was confirmed"
        )
        announce = self.sampler.findings.on_unconfirmed
        if announce is not None and not self.is_goal(lead.name):
            announce([self.verdict_of(lead, "that is not confirmed yet")])

    def is_goal(self, name: str) -> bool:
        return name in self.properties and self.properties[name].kind is PropertyKind.REACHABILITY

    def verdict_of(self, lead: Lead, obstacle: str) -> Unconfirmed:
        """Return an `unknown` verdict that says what was seen, and carries the run.

        `obstacle` says why there is no trace. `counts[0]` is the number of the lead's run.
        """
        finding = "fails" if lead.calm is None else "does not settle"
        if self.is_goal(lead.name):
            finding = "reaches it"
        steps = plural(len(lead.turns), "step")
        system = self.builder.system
        return Unconfirmed(
            f"run {lead.counts[0]} {finding} on live objects after {steps}, but {obstacle}",
            name=lead.name,
            stem=system.trace_files.stem or system.name,
            text=encode_lead(lead, system, self.sampler.model),
        )

    def on_confirmed_step(self, total: int, number: int) -> None:
        """Show progress. After Ctrl-C, give up a long confirmation once its grace is over.

        It is called before step `number` of the `total` that the guarded model must take.
        """
        self.sampler.show_progress(f"confirming step {number:,} of {total:,}")
        self.leads.poll_interrupt()
        since = self.leads.interrupted_at
        if since is not None and total > GRACE_STEPS and monotonic() > since + GRACE_SECONDS:
            raise KeyboardInterrupt

    def confirm_remaining(self, observer: ProgramObserver) -> None:
        """Confirm the leads of runs that this attempt was stopped before it could repeat."""
        sampler = self.sampler
        for seed, leads in self.leads.by_seed.items():
            if seed not in self.examined:
                # A rebuild has reset the counts. Raise them to those at which the lead was found,
                # so that the result includes its run. The runs that this adds were all live.
                counts = sampler.run_count, sampler.steps, sampler.max_depth
                sampler.run_count, sampler.steps, sampler.max_depth = max(counts, leads[0].counts)
                sampler.live_runs += sampler.run_count - counts[0]
                try:
                    self.confirm_leads(seed, observer)
                except KeyboardInterrupt:
                    # Go on: the other leads must at least be mentioned, and may be short.
                    self.leads.note_interrupt()

    def confirm(self, lead: Lead, observer: ProgramObserver) -> str | None:
        """Record a lead as a trace or an error, or else return what prevents that.

        The lead is replayed on live objects, and that run is followed on the guarded model. A
        violation there gives a trace. A suspicion stands if the property is false there too. A
        failure that the model lacks, for no known reason, is a disagreement, which `reject`
        reports.
        """
        sampler = self.sampler
        name = lead.name
        indices = self.indices(name)
        if not indices:
            return None
        # `length` leaves out the calm phase, which only a suspicion (`lead.calm`) has.
        live, length = self.guarded(self.replayed, lead, observer)
        fails = name in live.failures or lead.calm is not None
        if not fails and lead.layout is not sampler.model.layout:
            return None  # it relied on an assumption that a rebuild has dropped
        # Any step may also raise on the way.
        sought = indices | (sampler.pending & {EXCEPTION})
        on_step = partial(self.on_confirmed_step, len(live.taken))
        chosen = None if self.leads.needs_all_outcomes else self.chosen
        follower = StepFollower(
            self.lockstep, sampler.graph, sought, on_step=on_step, chosen=chosen
        )
        try:
            run = follower.follow(live, checked_from=length)
        except Diverges as diverges:
            return self.reject(name, live, str(diverges))
        if name != NO_EXCEPTION and EXCEPTION in run.violations:  # in another outcome of a step
            sampler.record(run)
            # The exception has its trace now, so a second try does not stop at it.
            return self.confirm(lead, observer)
        # `loop` is where the cycle of a liveness violation begins.
        if any(loop is not None for _, loop in run.violations.values()):
            self.require_all_outcomes()  # fairness depends on them
        if run.violations:
            sampler.record(run, lead.found_length, lead.deviations)
            # It may have two numbers, and one trace answers both.
            if name == NO_EXCEPTION:
                sampler.pending -= indices
        elif lead.calm is not None and (end := self.false_at(run, name, length)) is not None:
            sampler.suspicions[name] = Suspected(
                str(lead.calm),
                initial=run.initial,
                steps=tuple(run.steps[:end]),
                calm_start=length,
                calm_steps=lead.calm.steps,
                calm_seconds=round(lead.calm.seconds, 6),
                deviations=lead.deviations,
            )
        elif follower.has_raised:
            return "an exception in another outcome of a step keeps it from being confirmed"
        elif sampler.graph.pruned(run.node) and not self.fails_at_once(live, name):
            pass  # the run has not come to rest: a step that a bound holds back is enabled
        else:
            again = "in the guarded model" if fails else "a second time"
            return self.reject(name, live, f"the same steps do not fail {again}")
        return None

    def fails_at_once(self, live: LiveRun, name: str) -> bool:
        """Return whether a failure stands, whatever steps may follow.

        An exception or an invariant does. Other failures rely on the run having come to rest.
        """
        prop = self.properties.get(name)
        return live.raising_step is not None or (prop is not None and prop.kind in STATE_KINDS)

    def replayed(self, lead: Lead, observer: ProgramObserver) -> tuple[LiveRun, int]:
        """Return the run of a lead, and its length before the calm phase."""
        live = LiveRun.replay(observer, lead.origin, lead.turns, lead.name)
        length = len(live.taken)
        # For a suspicion, add calm steps in which the guarded model may find a cycle.
        if lead.calm is not None:
            CalmPhase(live).extend(CYCLE_STEPS)
        return live, length

    def false_at(self, run: Run, name: str, calm_start: int) -> int | None:
        """Return the length for the trace of a suspicion, which ends where the property fails.

        It shows SHOWN_CALM_STEPS of the calm phase if it can, else fewer, else more.

        The phase begins after `calm_start` steps, and `run.nodes` are the states. A `leads_to`
        fails where a trigger still lacks its response, and termination fails anywhere. Returns None
        if the property is true throughout the phase.
        """
        prop = self.properties[name]
        shown = min(calm_start + SHOWN_CALM_STEPS, len(run.steps))
        ends: list[int] = [*range(shown, calm_start - 1, -1), *range(shown + 1, len(run.nodes))]
        for end in ends:
            if prop.kind is PropertyKind.LEADS_TO:
                if has_unmet_premise(run.graph, prop, run.nodes[: end + 1], end):
                    return end
            elif prop.kind is PropertyKind.TERMINATION or run.graph.failing(prop, run.nodes[end]):
                return end
        return None

    def reject(self, name: str, run: LiveRun, reason: str) -> str:
        """Record and return why a failure does not replay. Raises ModelError if the guards know.

        The run is followed again with every node compared, to add the first difference to `reason`.
        The text goes into the sampler's `disagreements`, and the property is no longer sought.
        """
        # An omitted outcome may be the whole cause. If there is any, try again with all.
        self.require_all_outcomes()
        sampler = self.sampler
        try:
            StepFollower(self.lockstep, sampler.graph, (), compares_all=True).follow(run)
            cause = "no node differs, so the property or a program reads something outside"
        except Diverges as diverges:
            cause = str(diverges)
        # The guards put off some checks, such as for changed globals, until now.
        self.builder.verify()
        causes = [*dict.fromkeys([reason, cause])]
        # The user has exempted these from the guards, so one run may affect the next through them.
        if harmless := self.builder.system.network.harmless:
            causes.append(f"all runs share what harmless= names: {', '.join(harmless)}")
        obstacle = f"does not replay: {'; '.join(causes)}"
        sampler.disagreements[name] = (
            f"run {sampler.run_count} fails on live objects, but {obstacle}"
        )
        sampler.pending -= self.indices(name)
        return obstacle
