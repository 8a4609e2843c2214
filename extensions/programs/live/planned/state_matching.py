"""End a run of asyncio programs early if it reaches a state whose future is known.

Whenever the programs have nothing to do but wait for timers, the run records a `Visit` to that
state. It looks the state up among those of earlier runs (`known_states.py`), and of this run. A
state that recurs within a run will recur for ever, unless a program has used the clock's value in
between.
"""

from __future__ import annotations

from functools import reduce
from typing import NamedTuple

from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.interface import PropertyKind
from roamcheck.programs.live.fault_free import PhaseLength

from .alternatives import Alternatives
from .fingerprints import Fingerprints
from .goals import Goals
from .known_states import Age, Future, KnownStates, Leg, Trail, Visit
from .lengths import Lengthening, Reactions
from .plans import End
from .routine import Routine

# BUDGET is the number of objects that a run may read to fingerprint its states. It suffices for 24
# small states, since a run that meets a known state usually does so early. Each state counts as at
# least LEAST_SIZE objects, which take about as long as one step.
LEAST_SIZE = 500
BUDGET = 24 * LEAST_SIZE


class Position(NamedTuple):
    """A run's counters at one visit. Subtracting two gives what happened in between, a `Leg`."""

    steps: int
    clock_uses: object
    branches: int
    fired: int


class StateMatcher:
    def __init__(
        self, known: KnownStates, alternatives: Alternatives, goals: Goals, reactions: Reactions
    ) -> None:
        self.alternatives = alternatives
        self.goals = goals
        self.reactions = reactions
        self.schedule = alternatives.schedule
        self.run = self.schedule.run
        self.habits = alternatives.plan.habits
        self.known = known
        self.fingerprints = Fingerprints(self.schedule)
        self.budget = BUDGET
        self.visits: list[Visit] = []
        self.positions: list[Position] = []  # the run's counters at each visit
        self.legs: list[Leg] = []
        self.fit: set[int] = set()  # the visits in a cycle that pass the checks of final states
        self.future: Future | None = None  # how the run goes on from its last visit, if known
        self.is_cycle = False

    def look(self, routine: Routine) -> End | None:
        """In an idle state, return how the execution ends, if that is known."""
        if (visit := self.visit(routine)) is None:
            return None
        if (mark := self.known.find(visit)) is not None:
            self.future = mark.future
            return mark.future.end
        if (first := self.cycle_start()) is None:
            return None
        if self.suspect(self.visits[first]):
            return End.UNSETTLED
        cycle = reduce(Leg.then, self.legs[first:])
        if not self.leads_to_calm(cycle) or not self.may_end_throughout(first):
            return None
        self.future = Future(cycle, End.CALM, is_whole=True)
        self.is_cycle = True
        return End.CALM

    def visit(self, routine: Routine) -> Visit | None:
        if self.budget <= 0:
            return None
        fingerprint = self.fingerprints.take(self.context())
        self.budget -= max(LEAST_SIZE, self.fingerprints.size)
        if fingerprint is None:
            return None
        now = self.schedule.now
        reactions = self.reactions
        delays = [each for each in self.alternatives.plans if isinstance(each, Lengthening)]
        visit = Visit(
            fingerprint,
            steps=len(self.run.taken),
            quiet=Age.of(routine.quiet, now),
            whole=Age.of(routine.whole, now),
            disturbed_at=self.goals.start,
            unmet_until=self.unmet_until(),
            awaited_timers=frozenset(
                (timer.node, timer.site) for each in delays for timer in reactions.awaited(each)
            ),
            awaits_reading=any(map(reactions.awaits_reading, delays)),
        )
        if self.visits:
            self.legs.append(self.last_leg())
        self.visits.append(visit)
        self.positions.append(self.position())
        return visit

    def context(self) -> object:
        """Return a key for what affects a run besides its state, such as the properties checked."""
        observer = self.run.observer
        habits = [sorted(each) if type(each) is frozenset else each for each in self.habits]
        start_up = self.alternatives.start_up
        ports = start_up.late_ports
        closed = sorted(start_up.opened if ports is None else ports - start_up.opened)
        liveness = [prop.name for prop in self.goals.properties]
        return repr((habits, closed, [*observer.by_kind.values()], observer.seeks_errors, liveness))

    def unmet_until(self) -> int:
        return max((stretch.stop for stretch in self.goals.unmet.values()), default=0)

    def position(self) -> Position:
        return Position(
            steps=len(self.run.taken),
            clock_uses=self.fingerprints.clock_uses(),
            branches=len(self.alternatives.plans),
            fired=len(self.reactions.fired),
        )

    def last_leg(self) -> Leg:
        """Return what has happened since the last visit."""
        reactions = self.reactions
        before = self.positions[-1]
        after = self.position()
        return Leg(
            steps=after.steps - before.steps,
            unmet_for=max(0, self.unmet_until() - before.steps),
            uses_time=after.clock_uses != before.clock_uses,
            notices_delay=reactions.last_reading > before.steps,
            has_branches=after.branches != before.branches,
            fired=frozenset((timer.node, timer.site) for timer in reactions.fired[before.fired :]),
        )

    def cycle_start(self) -> int | None:
        """Return the index of an earlier visit to the present state, or None.

        A visit does not count if a program has used the clock's value since then.
        """
        state = self.visits[-1].fingerprint.timeless
        for index in reversed(range(len(self.legs))):
            if state is None or self.legs[index].uses_time:
                break
            if self.visits[index].fingerprint.timeless == state:
                return index
        return None

    def suspect(self, first: Visit) -> bool:
        """Mark each `eventually_always` property that is unmet in the cycle as suspected to fail.

        Return whether any property is suspected. The cycle begins at the visit `first`. A
        `leads_to` property may be answered in each round, so `Goals` judges it instead.
        """
        goals = self.goals
        last = self.visits[-1]
        phase_length = PhaseLength(
            last.steps - goals.start, last.whole.time / MICROSECONDS, awaited_seconds=0
        )
        for prop in goals.unmet_since(first.steps):
            if prop.kind is PropertyKind.EVENTUALLY_ALWAYS:
                goals.suspected[prop.name] = phase_length
        return bool(goals.suspected)

    def leads_to_calm(self, leg: Leg) -> bool:
        """Return whether the run may stop, because repeating the cycle `leg` would add nothing."""
        if leg.unmet_for or not self.visits[-1].can_skip(leg):
            return False
        # Stop only if all timers are known to recur for ever. Otherwise run to full length: only a
        # full run finds out which timers do, and later runs need to know.
        timers = {*leg.fired, *((t.node, t.site) for t in self.schedule.timers)}
        endless = self.habits.endless
        return all(site in endless for _, site in timers)

    def may_end_throughout(self, first: int) -> bool:
        """Return whether the checks of final states pass in the cycle from visit `first` on.

        The run could stop in any state of the cycle, so `when_quiescent` must pass for a whole
        round.
        """
        observer = self.run.observer
        if observer.suspects_at_rest(self.run.state):
            return False
        self.fit.add(len(self.visits) - 1)
        return not observer.quiescent or self.fit.issuperset(range(first + 1, len(self.visits)))

    def finish(self, end: End) -> None:
        """Record how a run that was not cut short has ended, as the future of its last visit."""
        if self.visits:
            self.future = Future(self.last_leg(), end, is_whole=end is End.REST)

    @property
    def trail(self) -> Trail | None:
        if self.future is None:
            return None
        return Trail(self.visits, self.legs, self.future, self.is_cycle)
