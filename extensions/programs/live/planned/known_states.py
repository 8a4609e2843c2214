"""Remember the states of runs without failures, so that later runs can stop in those states.

Most deviations are forgotten within a few steps: a client reconnects, and all is as before. So a
run stores a `Mark` for states in which it only waits for time to pass. The mark sums up the rest of
that run. A later run with no deviation left may stop at such a state.

Stopping must not change what a run finds, or which further runs (*branches*) it proposes. The
earlier run must also have gone at least as far as the later run would. `Mark.covers` tests both.

Parallel workers know only some of the marks, and may run further than necessary. So they only read
the table. The search cuts each run back to its first usable mark, and then adds the run's states.
Thus no result depends on the workers.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from roamcheck.programs.live.ending import ROUNDS, Stretch
from roamcheck.programs.live.timers import Site

from .fingerprints import Fingerprint
from .plans import End

MAX_STATES = 100_000  # bounds the memory; the earliest states recur most often
MAX_MARKS = 4  # of one state
DRIFT = "two states count as equal if the clock of {} differs in them only by some microseconds"
Assumption = tuple[str, str]  # a node, and a text for `Precision.assume`


class Age(NamedTuple):
    """The time, steps and timer rounds in a part of a run. The run ends once these are large."""

    time: int
    steps: int
    rounds: frozenset[tuple[str, Site, int]]

    @classmethod
    def of(cls, stretch: Stretch, now: int) -> Age:
        counts = stretch.rounds.items()
        rounds = frozenset((*key, n) for key, count in counts for n in range(min(count, ROUNDS)))
        return cls(now - stretch.began, stretch.steps, rounds)

    def is_within(self, other: Age) -> bool:
        return self.time <= other.time and self.steps <= other.steps and self.rounds <= other.rounds


class Leg(NamedTuple):
    """A summary of what happens between two states of a run."""

    steps: int = 0
    unmet_for: int = 0  # the steps after which all liveness properties stay met
    uses_time: bool = False  # whether a program may learn the time
    notices_delay: bool = False  # whether a clock is read, so that a delay's length may matter
    has_branches: bool = False
    fired: frozenset[tuple[str, Site]] = frozenset()

    def then(self, later: Leg) -> Leg:
        return Leg(
            steps=self.steps + later.steps,
            unmet_for=self.steps + later.unmet_for if later.unmet_for else self.unmet_for,
            uses_time=self.uses_time or later.uses_time,
            notices_delay=self.notices_delay or later.notices_delay,
            has_branches=self.has_branches or later.has_branches,
            fired=self.fired | later.fired,
        )


class Future(NamedTuple):
    leg: Leg
    end: End
    is_whole: bool = False  # whether the run ended by itself or in a cycle, so nothing is left


class Visit(NamedTuple):
    """One idle state of a run, with the counts that decide whether the run may end there."""

    fingerprint: Fingerprint
    steps: int
    quiet: Age
    whole: Age  # since the last deviation
    disturbed_at: int  # the run's length at the last deviation
    unmet_until: int  # the steps after which all liveness properties have been met
    # The next length to try for the run's last delay depends on whether these timers fire, and
    # (with `awaits_reading`) on whether a clock is read.
    awaited_timers: frozenset[tuple[str, Site]]
    awaits_reading: bool

    def age(self, end: End) -> Age:
        """Return the `Age` that decides whether the run ends for the reason `end`."""
        return self.whole if end is End.STEP_BOUND else self.quiet

    def can_skip(self, leg: Leg) -> bool:
        """Return whether the run proposes the same branches if it skips the steps of `leg`."""
        if leg.has_branches or (self.awaits_reading and leg.notices_delay):
            return False
        return self.awaited_timers.isdisjoint(leg.fired)


class Mark(NamedTuple):
    future: Future
    age: Age  # the marking run's age in this state, by `Visit.age`
    exact: str | None  # the exact fingerprint, if the mark is valid only at its own time

    def covers(self, visit: Visit) -> bool:
        leg = self.future.leg
        if not visit.can_skip(leg):
            return False
        if self.future.is_whole:
            return True
        # The liveness properties must be met early enough, or `Goals` would extend the run.
        unmet_until = visit.steps + leg.unmet_for if leg.unmet_for else visit.unmet_until
        is_settled = unmet_until <= (visit.disturbed_at + visit.steps + leg.steps) // 2
        return is_settled and self.age.is_within(visit.age(self.future.end))


Entry = tuple[str, Mark]  # a fingerprint (the digest of a state) and its mark


class Trail(NamedTuple):
    """The idle states of a run without failures, in a form that can be sent between processes."""

    visits: Sequence[Visit]
    legs: Sequence[Leg]  # from each visit to the next
    future: Future  # of the last visit
    is_cycle: bool = False  # whether the run ended because its last state had occurred before


class Join(NamedTuple):
    """The point at which a run stops early, because it has reached a known state.

    `end` is how the run would have ended. `assumptions` are needed to treat the states as equal.
    """

    steps: int
    end: End
    assumptions: Sequence[Assumption]


class KnownStates:
    """The table of marks, by the digest of the state. It is valid for one build of the model."""

    def __init__(self) -> None:
        self.marks: dict[str, list[Mark]] = {}  # by fingerprint
        self.entries: list[Entry] = []  # the marks in order of arrival, for workers to catch up

    def extend(self, entries: Iterable[Entry]) -> None:
        for key, mark in entries:
            self.marks.setdefault(key, []).append(mark)
            self.entries.append((key, mark))

    def find(self, visit: Visit) -> Mark | None:
        fingerprint = visit.fingerprint
        keys = fingerprint.timeless or "", fingerprint.timed
        marks = (mark for key in keys for mark in self.marks.get(key, ()))
        return next((mark for mark in marks if mark.covers(visit)), None)

    def add(self, trail: Trail) -> Join | None:
        """Mark the states of an accepted run.

        Return a `Join` if the run has reached a marked state or a cycle, and otherwise None.
        """
        visits = trail.visits
        found = ((count, mark) for count, visit in enumerate(visits) if (mark := self.find(visit)))
        count, mark = next(found, (len(visits) - 1, None))
        last = visits[count]
        if mark is None:
            self.mark(last, trail.future)
        future = trail.future if mark is None else mark.future
        for index in reversed(range(count)):
            future = future._replace(leg=trail.legs[index].then(future.leg))
            self.mark(visits[index], future)
        if mark is None and not trail.is_cycle:
            return None
        assumptions = [*last.fingerprint.assumptions]
        if mark is not None and mark.exact not in (None, last.fingerprint.exact):
            assumptions += [(node, DRIFT) for node in last.fingerprint.readers]
        return Join(last.steps, future.end, assumptions)

    def mark(self, visit: Visit, future: Future) -> None:
        if future.leg.has_branches or len(self.marks) >= MAX_STATES:
            return
        fingerprint = visit.fingerprint
        age = visit.age(future.end)
        # Use the fingerprint without the time only if the future is known to its very end.
        # Otherwise a slow timer might still fire and read a clock.
        if fingerprint.timeless is not None and future.is_whole and not future.leg.uses_time:
            key, mark = fingerprint.timeless, Mark(future, age, exact=None)
        else:
            key, mark = fingerprint.timed, Mark(future, age, fingerprint.exact)
        marks = self.marks.get(key, [])
        if len(marks) < MAX_MARKS and mark not in marks:
            self.extend([(key, mark)])
