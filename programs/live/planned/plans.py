"""A *plan* names one execution, by the places where it leaves the natural schedule.

Its *level* is the number of its deviations, where an unlikely one counts as several. Plans hold no
states and no indices of steps, so they are small, and outlive a rebuild of the model.

All times are in microseconds.
"""

from __future__ import annotations

from collections.abc import Hashable
from enum import StrEnum
from typing import NamedTuple
from zlib import crc32

from roamcheck.checker.verdicts.deviation import DeviationKind
from roamcheck.model.classes.calls import Script
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.programs.live.events import EventKey
from roamcheck.programs.live.timers import Site
from roamcheck.programs.timing import LONG_DELAYS

# A delay counts as one more deviation for each of these that it exceeds.
DELAY_LIMITS = tuple(seconds * MICROSECONDS for seconds in LONG_DELAYS)
# A timer of 10 s is no long delay, even if readings of the clock have moved it a little.
TOLERANCE = 1_000
LONGEST_DELAY = 100_000 * MICROSECONDS  # of those that no timer suggests; more than a day
Port = tuple[str, int]  # a node, and a port number


def checksum(*values: object) -> int:
    """Unlike `hash`, this is alike in all processes, so that any of them can follow a plan."""
    return crc32(repr(values).encode())


class Point(NamedTuple):
    """A place in an execution where the schedule decides what comes next."""

    number: int
    history: int | None = None  # the `checksum` of the steps so far; shows whether they repeat


START = Point(-1)


class Take(NamedTuple):
    """Take this event with these choices, whatever is next. At the `START` there is no event."""

    point: Point
    key: EventKey | None
    kinds: tuple[DeviationKind, ...] = ()  # none for the input that arrives in an overlap
    script: Script = ()
    wait: int = 0  # the time that passes first, so that a timer comes due
    length: int = 0  # of a crash or partition
    is_ending: bool = False  # if so, this only says how an earlier crash shows to a peer


class Delay(NamedTuple):
    """Hold back the source of the next event for this long, and until all else is idle."""

    point: Point
    length: int
    is_overtaken: bool = False  # if so, only this one message is held


class Appointment(NamedTuple):
    """The rounds in which something is about to change; see `appointments.py`."""

    first: int  # the time from which there are deviations again
    last: int  # before which no execution ends
    moments: tuple[int, ...]  # each loop's rounds next to these are no repetitions
    places: tuple[str, ...]  # of the timers and limits
    known: frozenset[str]  # all changes that the proposing execution has seen to
    longest_jump: int | None  # None until the search has chosen it

    def is_near(self, time: int, period: int) -> bool:
        return any(abs(time - moment) <= period + TOLERANCE for moment in self.moments)


class Prolong(NamedTuple):
    """Go on although only endless loops are left, so that some level has each round.

    To go on to an `appointment` is no deviation.
    """

    point: Point
    appointment: Appointment | None = None


Move = Take | Delay | Prolong


class Habits(NamedTuple):
    """What only the end of an execution shows, and the executions that branch from it inherit."""

    endless: frozenset[Site] = frozenset()  # the timers that keep recurring
    beats: frozenset[Site] = frozenset()  # those of them that fire, unlike a timeout that is met
    last_news: int = -1  # the time of the last new message, if those come to an end
    leftovers: frozenset[str] = frozenset()  # the lines that set long timers which expire anyway
    is_busy: bool = False  # whether messages keep flowing, with no wait for a timer
    late_ports: frozenset[Port] | None = None  # that open after their first dial; None if unknown
    last_trend: int = -1  # by this time, each value that nears a limit has been seen to do so

    @property
    def has_loops(self) -> bool:
        return bool(self.endless) or self.is_busy


class Trial(NamedTuple):
    """A length of a delay, and a checksum of the programs' reaction to it; see `lengths.py`."""

    length: int
    reaction: int


class Span(NamedTuple):
    """The nearest lengths that have been tried. There is a `longer` one during a bisection."""

    shorter: Trial
    longer: Trial | None = None
    forks: int = 0  # how often the bisection has gone on in both halves


class Cycle(NamedTuple):
    """Rounds of the natural run that differ only in how near some deadlines are."""

    began: int
    period: int
    fixed: frozenset[int]  # those deadlines
    until: int  # the first of them


class Echo(NamedTuple):
    """The plans of one `family` make the same deviation, each in another round of a cycle."""

    family: int
    cycle: Cycle
    first: int  # the time of the deviation in the first of those rounds
    last: int
    shift: int  # from the first round to this plan's


class IdleState(NamedTuple):
    """The fingerprints of a state between two steps."""

    now: int
    exact: str
    pattern: str | None  # without the time and the deadlines; None if the time matters anyway
    deadlines: tuple[int, ...]
    timers: tuple[tuple[int, int], ...]  # when each was set, and when it is due

    @property
    def timeless(self) -> Hashable:
        return self.pattern, *(deadline - self.now for deadline in self.deadlines)

    def rhythm(self, cycle: Cycle) -> Hashable | None:
        """Return what stays the same from round to round. None if the state is beyond the cycle."""
        # A new timer that happens to share a fixed deadline would not do so in another round.
        is_new = any(since > cycle.began and due in cycle.fixed for since, due in self.timers)
        if self.pattern is None or self.now >= cycle.until or is_new:
            return None
        waits = [
            ("at", each) if each in cycle.fixed else each - self.now for each in self.deadlines
        ]
        return self.pattern, *waits


class Fork(NamedTuple):
    """Where a plan leaves the one that proposed it, as by going on with a delay that ends there."""

    state: IdleState
    held: Hashable  # what the delay holds back there, or else the plan's moves
    elapsed: int  # of the delay


class Plan(NamedTuple):
    moves: tuple[Move, ...] = ()
    cost: int = 0  # without what long delays add
    habits: Habits = Habits()
    span: Span | None = None  # around the length of the last deviation
    fork: Fork | None = None
    echo: Echo | None = None

    @property
    def last(self) -> Move:
        """The last deviation. Only the ways in which a crash shows may follow it."""
        return next(m for m in reversed(self.moves) if not (isinstance(m, Take) and m.is_ending))

    @property
    def length(self) -> int:
        """That of the last deviation."""
        assert not isinstance(self.last, Prolong)
        return self.last.length

    def with_length(self, length: int, span: Span | None = None) -> Plan:
        last = self.last
        assert not isinstance(last, Prolong)
        moves = (last._replace(length=length) if move is last else move for move in self.moves)
        return self._replace(moves=(*moves,), span=span, fork=None if span else self.fork)

    @property
    def appointments(self) -> list[Appointment]:
        return [m.appointment for m in self.moves if isinstance(m, Prolong) and m.appointment]

    @property
    def ends_in_appointment(self) -> bool:
        return any(isinstance(move, Prolong) and move.appointment for move in self.moves[-1:])

    def with_longest_jump(self, length: int) -> Plan:
        appointment = self.appointments[-1]._replace(longest_jump=length)
        return self._replace(moves=(*self.moves[:-1], Prolong(self.moves[-1].point, appointment)))

    @property
    def delays(self) -> list[int]:
        waits = [move.wait for move in self.moves if isinstance(move, Take)]
        return waits + [move.length for move in self.moves if not isinstance(move, Prolong)]

    @property
    def level(self) -> int:
        excess = sum(delay > long + TOLERANCE for delay in self.delays for long in DELAY_LIMITS)
        return self.cost + excess

    def extended(self, *moves: Move, cost: int) -> Plan:
        """Return the plan with more moves. One at the point of the last move replaces that."""
        kept = [move for move in self.moves if move.point.number < moves[0].point.number]
        return Plan((*kept, *moves), self.cost + cost, self.habits, echo=self.echo)


class End(StrEnum):
    """How the execution of a plan ends."""

    REST = "rest"
    CALM = "calm"  # its calm phase has reached the QUIET bound of `ending.py`
    STEP_BOUND = "step bound"
    FAILURE = "failure"
    EXCEPTION = "exception"  # when `no_exception` has its trace already
    CUT_OFF = "cut off"  # by a bound of the model
    UNSETTLED = "unsettled"  # a liveness property
    LOST = "lost"  # the steps before a deviation did not repeat
    IMPOSSIBLE = "impossible"  # the model does not allow the last deviation, so this is no run


PASSING = (End.REST, End.CALM, End.STEP_BOUND)
