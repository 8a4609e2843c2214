"""Detect when a delay or fault in a later round of a polling loop would show nothing new.

Suppose that workers poll for a job that is due after 31 s. No state repeats, since the job's timer
comes closer. But the rounds may differ in nothing else. If no program uses the time, the natural
run is then in a `Cycle` until that fixed deadline.

The search tries each deviation in each round. The same deviation in a later round is an *echo*. An
echo has the same effects as in the first round, only later. That matters only if the effects last
until the deadline: a late reply may start a backoff that ends just as the job comes.

An echo can be skipped if the run reaches a steady state before the deadline, and so repeats with
the cycle's period again.

Without a fixed deadline, states simply repeat. It then suffices to compare the states in which two
deviations begin.

This module only observes. `programs/searches/deviations/repetitions.py` skips the runs.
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
    """Takes comparable summaries (`IdleState`) of the states of one run."""

    def __init__(self, schedule: Schedule, start_up: StartUp) -> None:
        self.schedule = schedule
        self.start_up = start_up
        self.fingerprints = Fingerprints(schedule)

    def read(self) -> IdleState | None:
        """Return the present `IdleState`, or None if part of the state cannot be compared."""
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
    """A `Cycle`, located by the numbered points at which the schedule picks the next event."""

    cycle: Cycle
    start: int  # the number of its first point
    points: int  # in each round


class CycleFinder:
    """Finds the cycles of the natural run, and marks which plans that branch from it are echoes."""

    def __init__(self, states: IdleStates) -> None:
        self.states = states
        self.clock_uses: object = None  # `clock_uses()` in the previous idle state
        self.earlier: defaultdict[str | None, list[tuple[int, IdleState]]] = defaultdict(list)
        self.found: list[Rounds] = []
        self.times: dict[int, int] = {}  # the time at each point, by the point's number
        self.before: dict[int, tuple[IdleState, int]] = {}  # state and `busy_steps`, by point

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
        """Return the plan with `fork` set to the state in which it leaves the natural run.

        The plan is unchanged if that state is unknown, or if its moves cannot be compared between
        rounds, as when they name a request by its number.
        """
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
    """Return the cycle between two states that differ only in their deadlines, or None."""
    period = second.now - first.now
    pairs = [*zip(first.deadlines, second.deadlines, strict=True)]
    if any(later not in (earlier, earlier + period) for earlier, later in pairs):
        return None
    fixed = frozenset(later for earlier, later in pairs if later == earlier)
    until = min(fixed, default=0)
    return Cycle(first.now, period, fixed, until) if until > second.now else None


def in_round(move: Move, start: int) -> Hashable:
    """Return a key that is equal for the same move in any round. This round begins at `start`."""
    if isinstance(move, Take) and move.key is not None:
        move = move._replace(key=move.key._replace(request=None))
    return type(move).__name__, move.point.number - start, move[1:]


class Steadiness:
    """Finds the time from which a run is steady, after a deviation in a cycle's first round."""

    def __init__(self, states: IdleStates, echo: Echo) -> None:
        self.states = states
        self.echo = echo
        self.seen: set[tuple[Hashable, int]] = set()  # (rhythm, time) of each idle state so far
        self.since: int | None = None
        self.is_open = True  # whether the run must go on to find `since`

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
    """Gathers, during one run, the evidence by which the search skips redundant runs."""

    def __init__(self, plan: Plan, limit: int, schedule: Schedule, start_up: StartUp) -> None:
        self.states = IdleStates(schedule, start_up)
        # Echoes are sought only at level 1: a second deviation would make the rounds differ.
        has_echoes = not plan.moves and limit == 1 and plan.habits.endless
        self.finder = CycleFinder(self.states) if has_echoes else None
        self.steadiness = None if plan.echo is None else Steadiness(self.states, plan.echo)
        self.clock_uses: object = None  # `clock_uses()` at the first deviation

    def note_deviation(self) -> None:
        if self.clock_uses is None:
            self.clock_uses = self.states.fingerprints.clock_uses()

    def note(self, point: Point, is_idle: bool, is_repeating: bool) -> None:
        """Observe a point after the last deviation.

        `is_repeating` says that the timers only repeat, so that no deviation is tried there.
        """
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
        """Return the time from which the run was steady, or None if it never was.

        `has_longest_delay` means that this run had no reason to try a longer delay. A later round
        might have one, since it is nearer to the deadline. The result is then no earlier than the
        end of the longest ordinary delay.
        """
        if self.steadiness is None or (since := self.steadiness.since) is None:
            return None
        latest_end = self.steadiness.echo.first + DELAY_LIMITS[0] + TOLERANCE
        return max(since, latest_end) if has_longest_delay else since
