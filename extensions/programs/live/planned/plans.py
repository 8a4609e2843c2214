"""Define the plans of `check --deviations`, each of which describes one run of asyncio programs.

A plan lists a run's deviations as moves, e.g. "delay this message by 2 s".

Plans hold no states or step indices, so they are small and stay valid if the model is rebuilt.
Times are in microseconds.
"""

from __future__ import annotations

from collections.abc import Hashable
from enum import StrEnum
from typing import NamedTuple
from zlib import crc32

from roamcheck.checker.verdicts.deviation import DeviationKind
from roamcheck.model.classes.calls import Choices
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.programs.live.events import EventKey
from roamcheck.programs.live.timers import Site
from roamcheck.programs.timing import LONG_DELAYS

# A delay counts as one more deviation for each of these lengths that it exceeds.
DELAY_LIMITS = tuple(seconds * MICROSECONDS for seconds in LONG_DELAYS)
# Slack for DELAY_LIMITS, so that 10 s is no long delay even if clock readings add a little.
TOLERANCE = 1_000
LONGEST_DELAY = 100_000 * MICROSECONDS  # the longest delay tried without a timer; over a day
Port = tuple[str, int]  # a node, and a port number


def checksum(*values: object) -> int:
    """Return a checksum of the values that, unlike `hash`, is the same in every process."""
    return crc32(repr(values).encode())


class Point(NamedTuple):
    """A place in an execution where the schedule decides what comes next."""

    number: int
    history: int | None = None  # a `checksum` of the steps so far, to detect a run that differs


START = Point(-1)


class Take(NamedTuple):
    """A move that takes the event `key` instead of the natural event, with the choices `choices`.

    At `START`, `key` is None and only the choices apply.
    """

    point: Point
    key: EventKey | None
    kinds: tuple[DeviationKind, ...] = ()  # empty for an input that arrives at a paused program
    choices: Choices = ()
    wait: int = 0  # the time that passes first, so that a timer comes due
    length: int = 0  # of a crash or partition
    is_ending: bool = False  # whether the move only picks how a peer sees an earlier crash


class Delay(NamedTuple):
    """A move that delays the next event, and all that is queued behind it, for `length`.

    The delay then lasts until nothing else is ready.
    """

    point: Point
    length: int
    is_overtaken: bool = False  # if so, only this one message is held


class Appointment(NamedTuple):
    """A scheduled fault point: a later period in which a run tries delays and faults again.

    An example is the time when a slow timer fires. See `scheduled_points.py`. Sweeps store this
    class by its name, so the name must stay.
    """

    first: int  # the time from which there are deviations again
    last: int  # no run ends before this time
    moments: tuple[int, ...]  # a loop's rounds near these times count as new
    places: tuple[str, ...]  # where the code has this period's timers and limits
    known: frozenset[str]  # the timers and limits that the proposing run has dealt with
    longest_jump: int | None  # None until the search has chosen it

    def is_near(self, time: int, period: int) -> bool:
        return any(abs(time - moment) <= period + TOLERANCE for moment in self.moments)


class Prolong(NamedTuple):
    """A move that makes a run go on, although the programs only repeat their endless loops.

    The run would otherwise end there. Each such move raises the plan's level, unless it has a
    `scheduled_point`. By repeating the move, the search can reach any later round.
    """

    point: Point
    scheduled_point: Appointment | None = None


Move = Take | Delay | Prolong


class Habits(NamedTuple):
    """Facts about the programs that only a whole run reveals, such as which timers never stop.

    The plans that a run proposes inherit its habits.
    """

    endless: frozenset[Site] = frozenset()  # the timers that keep recurring
    beats: frozenset[Site] = frozenset()  # endless timers that fire and are not just cancelled
    last_news: int = -1  # the time of the last new message, if those come to an end
    leftovers: frozenset[str] = frozenset()  # the lines that set long timers which expire anyway
    is_busy: bool = False  # whether messages keep flowing, with no wait for a timer
    # The ports that open only after a client first tries to connect, or None if not yet known.
    late_ports: frozenset[Port] | None = None
    # The time by which the run has noticed every value that is heading for a limit in the code.
    last_trend: int = -1

    @property
    def has_loops(self) -> bool:
        return bool(self.endless) or self.is_busy


class Trial(NamedTuple):
    """A length of a delay, and a checksum of the programs' reaction to it; see `lengths.py`."""

    length: int
    reaction: int


class Span(NamedTuple):
    """The nearest shorter and longer delays tried so far. `longer` is set only in a bisection."""

    shorter: Trial
    longer: Trial | None = None
    forks: int = 0  # how often the bisection has gone on in both halves


class Cycle(NamedTuple):
    """A stretch of the natural run that repeats with a `period`, while some deadlines draw
    nearer.
    """

    began: int
    period: int
    fixed: frozenset[int]  # the deadlines that stay put while the rounds pass
    until: int  # the earliest fixed deadline


class Echo(NamedTuple):
    """Marks a plan as one of a `family`: plans with the same deviation in different rounds of a
    loop.
    """

    family: int
    cycle: Cycle
    first: int  # the time of the deviation in the first of those rounds
    last: int
    shift: int  # from the first round to this plan's


class IdleState(NamedTuple):
    """A summary of a state between two steps, used to recognize that state if it recurs."""

    now: int
    exact: str
    pattern: str | None  # a digest without time and deadlines; None if the time always matters
    deadlines: tuple[int, ...]
    timers: tuple[tuple[int, int], ...]  # when each was set, and when it is due

    @property
    def timeless(self) -> Hashable:
        return self.pattern, *(deadline - self.now for deadline in self.deadlines)

    def rhythm(self, cycle: Cycle) -> Hashable | None:
        """Return a key by which to compare this state with those in other rounds of `cycle`.

        Return None if the state does not fit the cycle.
        """
        # Reject a timer that was set during the cycle and is due at a fixed deadline. That is a
        # coincidence, which other rounds would not repeat.
        is_new = any(since > cycle.began and due in cycle.fixed for since, due in self.timers)
        if self.pattern is None or self.now >= cycle.until or is_new:
            return None
        waits = [
            ("at", each) if each in cycle.fixed else each - self.now for each in self.deadlines
        ]
        return self.pattern, *waits


class Fork(NamedTuple):
    """The state at which a plan's run first differs from the run that proposed the plan.

    For example, a longer delay goes on in the state where the shorter delay ended.
    """

    state: IdleState
    held: Hashable  # what the delay holds back there, or else the plan's moves
    elapsed: int  # how long the delay has lasted so far


class Plan(NamedTuple):
    moves: tuple[Move, ...] = ()
    cost: int = 0  # the level, without the extra cost of long delays
    habits: Habits = Habits()
    span: Span | None = None  # the lengths already tried on either side of `length`
    fork: Fork | None = None
    echo: Echo | None = None

    @property
    def last(self) -> Move:
        """The last deviation, ignoring later moves that only pick how a peer sees a crash."""
        return next(m for m in reversed(self.moves) if not (isinstance(m, Take) and m.is_ending))

    @property
    def length(self) -> int:
        """The length of the last delay, crash or partition."""
        assert not isinstance(self.last, Prolong)
        return self.last.length

    def with_length(self, length: int, span: Span | None = None) -> Plan:
        last = self.last
        assert not isinstance(last, Prolong)
        moves = (last._replace(length=length) if move is last else move for move in self.moves)
        return self._replace(moves=(*moves,), span=span, fork=None if span else self.fork)

    @property
    def scheduled_points(self) -> list[Appointment]:
        return [
            m.scheduled_point for m in self.moves if isinstance(m, Prolong) and m.scheduled_point
        ]

    @property
    def ends_in_scheduled_point(self) -> bool:
        return any(isinstance(move, Prolong) and move.scheduled_point for move in self.moves[-1:])

    def with_longest_jump(self, length: int) -> Plan:
        scheduled_point = self.scheduled_points[-1]._replace(longest_jump=length)
        return self._replace(
            moves=(*self.moves[:-1], Prolong(self.moves[-1].point, scheduled_point))
        )

    @property
    def delays(self) -> list[int]:
        waits = [move.wait for move in self.moves if isinstance(move, Take)]
        return waits + [move.length for move in self.moves if not isinstance(move, Prolong)]

    @property
    def level(self) -> int:
        excess = sum(delay > long + TOLERANCE for delay in self.delays for long in DELAY_LIMITS)
        return self.cost + excess

    def extended(self, *moves: Move, cost: int) -> Plan:
        """Return the plan with `moves` added, dropping old moves at or after the first new one."""
        kept = [move for move in self.moves if move.point.number < moves[0].point.number]
        return Plan((*kept, *moves), self.cost + cost, self.habits, echo=self.echo)


class End(StrEnum):
    """How the execution of a plan ends."""

    REST = "rest"
    CALM = "calm"  # for a long time, only endless loops have run
    STEP_BOUND = "step bound"
    FAILURE = "failure"
    EXCEPTION = "exception"  # a step raised, but `no_exception` already has a trace
    CUT_OFF = "cut off"  # by a bound of the model
    UNSETTLED = "unsettled"  # a liveness property stayed unmet
    LOST = "lost"  # the steps before a deviation did not repeat
    IMPOSSIBLE = "impossible"  # the model does not allow the last deviation, so this is no run


PASSING = (End.REST, End.CALM, End.STEP_BOUND)
