"""Observe the rounds in which a run only waits, as workers do that poll for a job due after 31 s.

No state repeats there, since that timer comes closer. But two idle states may differ in nothing
else: each deadline is either as far ahead as before, or *fixed*. If no program has used the time in
between, the natural run is in a `Cycle`, and stays in it until the first fixed deadline.

The same deviation in a later round of it is an *echo*. Its execution is that of the first round,
shifted in time, up to that deadline. So it may well show something new: a late reply can start a
backoff that ends just as the job comes. It cannot once the first round's execution has become
*steady*, which means that it repeats with the cycle's period. From there on a shift makes no
difference, so an echo that is steady before the deadline has the very same state.

Without a fixed deadline, the states simply repeat. Then it is enough to compare those in which two
deviations begin.

This module only observes. `searches/deviations/repetitions.py` leaves the plans out.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Sequence
from typing import NamedTuple

from roamcheck.programs.live.ending import MANY_ROUNDS
from roamcheck.programs.live.schedule import Schedule

from .fingerprints import Fingerprints
from .plans import (
    DELAY_LIMITS,
    TOLERANCE,
    Cycle,
    Echo,
    Fork,
    IdleState,
    Move,
    Plan,
    Point,
    Prolong,
    Take,
)
from .start_up import StartUp


class IdleStates:
    """Reads the states of one execution."""

    def __init__(self, schedule: Schedule, start_up: StartUp) -> None:
        self.schedule = schedule
        self.start_up = start_up
        self.fingerprints = Fingerprints(schedule)

    def read(self) -> IdleState | None:
        """Return None unless all that decides the future can be compared."""
        schedule = self.schedule
        if self.start_up.early or schedule.is_congested or schedule.lag:
            return None
        fingerprint = self.fingerprints.take(context=sorted(self.start_up.opened))
        if fingerprint is None or fingerprint.assumptions:
            return None
        return IdleState(
            now=schedule.now,
            exact=fingerprint.exact,
            pattern=fingerprint.pattern,
            deadlines=tuple(schedule.now + wait for wait in fingerprint.waits),
            timers=tuple((timer.due - timer.duration, timer.due) for timer in schedule.timers),
        )


class Rounds(NamedTuple):
    """Where an execution is in a cycle."""

    cycle: Cycle
    start: int  # the number of its first point
    points: int  # in each round


class CycleFinder:
    """Finds the cycles of the natural run, and marks its branches that are echoes."""

    def __init__(self, states: IdleStates) -> None:
        self.states = states
        self.clock_uses: object = None  # in the previous idle state
        self.earlier: defaultdict[str | None, list[tuple[int, IdleState]]] = defaultdict(list)
        self.found: list[Rounds] = []
        self.times: dict[int, int] = {}  # by the number of a point
        self.before: dict[int, tuple[IdleState, int]] = {}  # likewise, with the busy steps

    def note(self, point: Point, is_idle: bool, is_repeating: bool) -> None:
        now = self.times[point.number] = self.states.schedule.now
        if is_repeating or (self.found and now < self.found[-1].cycle.until):
            return
        clock_uses = self.states.fingerprints.clock_uses()
        is_timeless = self.clock_uses in (None, clock_uses)
        if is_idle:
            self.clock_uses = clock_uses
        if not is_timeless:
            self.earlier.clear()
        elif (state := self.states.read()) is not None and state.pattern is not None:
            self.before[point.number] = state, self.states.schedule.busy_steps
            if is_idle:
                self.note_idle(point.number, state)

    def note_idle(self, number: int, state: IdleState) -> None:
        for start, first in reversed(self.earlier[state.pattern]):
            if (cycle := cycle_between(first, state)) is not None:
                self.found.append(Rounds(cycle, start, points=number - start))
                self.earlier.clear()
                return
        self.earlier[state.pattern].append((number, state))

    def with_fork(self, plan: Plan) -> Plan:
        """Say in which state a plan leaves the natural run, if its moves mean the same anywhere."""
        number = plan.moves[0].point.number
        keys = [move.key for move in plan.moves if isinstance(move, Take) and move.key]
        is_numbered = any(key.request is not None for key in keys)
        if plan.fork or is_numbered or number not in self.before or isinstance(plan.last, Prolong):
            return plan
        state, busy_steps = self.before[number]
        moves = tuple(in_round(move, number) for move in plan.moves)
        return plan._replace(fork=Fork(state, (moves, busy_steps), elapsed=0))

    def with_echoes(self, plans: Sequence[Plan]) -> list[Plan]:
        """Give an `Echo` to the plans that make the same deviation in several rounds."""
        families: defaultdict[tuple[Rounds, Hashable], list[int]] = defaultdict(list)
        for index, plan in enumerate(plans):
            number = plan.moves[0].point.number
            if (rounds := self.rounds_at(number)) is not None:
                start = number - (number - rounds.start) % rounds.points
                families[rounds, tuple(in_round(move, start) for move in plan.moves)].append(index)
        marked = [*map(self.with_fork, plans)]
        for family, ((rounds, _), indices) in enumerate(families.items()):
            times = [self.times[plans[index].moves[0].point.number] for index in indices]
            first, last = times[0], times[-1]
            is_in_every_round = {*times} == {*range(first, last + 1, rounds.cycle.period)}
            if first < last and is_in_every_round:
                for index, time in zip(indices, times, strict=True):
                    echo = Echo(family, rounds.cycle, first, last, shift=time - first)
                    marked[index] = marked[index]._replace(echo=echo)
        return marked

    def rounds_at(self, number: int) -> Rounds | None:
        within = (r for r in self.found if r.start <= number and self.times[number] < r.cycle.until)
        return next(within, None)


def cycle_between(first: IdleState, second: IdleState) -> Cycle | None:
    """Compare two states with the same pattern."""
    period = second.now - first.now
    pairs = [*zip(first.deadlines, second.deadlines, strict=True)]
    if any(later not in (earlier, earlier + period) for earlier, later in pairs):
        return None
    fixed = frozenset(later for earlier, later in pairs if later == earlier)
    until = min(fixed, default=0)
    return Cycle(first.now, period, fixed, until) if until > second.now else None


def in_round(move: Move, start: int) -> Hashable:
    """Return what a move has in common with its echoes, in a round that begins at point `start`."""
    if isinstance(move, Take) and move.key is not None:
        move = move._replace(key=move.key._replace(request=None))
    return type(move).__name__, move.point.number - start, move[1:]


class Steadiness:
    """Watches from when on an execution with a deviation in a cycle's first round is steady."""

    def __init__(self, states: IdleStates, echo: Echo) -> None:
        self.states = states
        self.echo = echo
        self.seen: set[tuple[Hashable, int]] = set()  # each with its time
        self.since: int | None = None
        self.is_open = True  # whether the execution must go on to show that

    def note_idle(self) -> None:
        cycle = self.echo.cycle
        state = self.states.read()
        rhythm = None if state is None else state.rhythm(cycle)
        if state is not None and rhythm is not None:
            if all(due in cycle.fixed for _, due in state.timers):  # no loop is left
                self.since = state.now
            elif (rhythm, state.now - cycle.period) in self.seen:
                self.since = state.now - cycle.period
            self.seen.add((rhythm, state.now))
        is_in_time = self.states.schedule.now < min(cycle.until, self.echo.last + cycle.period)
        is_worthwhile = state is not None and is_in_time and len(self.seen) < MANY_ROUNDS
        self.is_open = self.since is None and is_worthwhile


class Repeats:
    """All that one execution observes for the search to tell which plans only repeat others."""

    def __init__(self, plan: Plan, limit: int, schedule: Schedule, start_up: StartUp) -> None:
        self.states = IdleStates(schedule, start_up)
        # With room for a second deviation, each round has branches of its own.
        has_echoes = not plan.moves and limit == 1 and plan.habits.endless
        self.finder = CycleFinder(self.states) if has_echoes else None
        self.steadiness = None if plan.echo is None else Steadiness(self.states, plan.echo)
        self.clock_uses: object = None  # at the first deviation

    def note_deviation(self) -> None:
        if self.clock_uses is None:
            self.clock_uses = self.states.fingerprints.clock_uses()

    def note(self, point: Point, is_idle: bool, is_repeating: bool) -> None:
        """Look at a point after the last deviation. None is offered while it `is_repeating`."""
        if self.finder is not None:
            self.finder.note(point, is_idle, is_repeating)
        elif self.steadiness is not None and self.steadiness.is_open and is_idle:
            self.steadiness.note_idle()

    @property
    def must_go_on(self) -> bool:
        return self.steadiness is not None and self.steadiness.is_open

    def with_echoes(self, plans: list[Plan]) -> list[Plan]:
        return plans if self.finder is None else self.finder.with_echoes(plans)

    def has_used_time(self) -> bool:
        """Return whether a program may have learned the time since the first deviation."""
        return self.clock_uses not in (None, self.states.fingerprints.clock_uses())

    def steady_since(self, has_longest_delay: bool) -> int | None:
        """A delay that has no longer form here may have one in an echo: up to a fixed deadline."""
        if self.steadiness is None or (since := self.steadiness.since) is None:
            return None
        latest_end = self.steadiness.echo.first + DELAY_LIMITS[0] + TOLERANCE
        return max(since, latest_end) if has_longest_delay else since
