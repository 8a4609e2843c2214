"""The idle states from which some execution has gone on without a failure.

Most deviations are forgotten within a few steps: a client reconnects, and all is as before. So an
execution with no deviation left may *join* an earlier one, and end where it reaches a state that
the other has *marked*. A mark has the *future* of its state: what happened from there to the end.

To join must not change what an execution finds or proposes. So `Mark.covers` demands that the
earlier execution went at least as far as the later one would, and that nothing lies ahead on which
the later one's branches depend.

Workers know only some of the marks, and so may run further than necessary. An execution therefore
only reads the table. Its `Trail` is added when the search accepts it, and is then cut back to where
it would have ended with all marks. So neither the table nor any count depends on the workers.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from roamcheck.programs.live.ending import ROUNDS, Stretch
from roamcheck.programs.live.timers import Site

from .fingerprints import Fingerprint
from .plans import End

MAX_STATES = 100_000  # bounds the memory; the first ones are the most often met
MAX_MARKS = 4  # of one state
DRIFT = "two states count as equal if the clock of {} differs in them only by some microseconds"
Assumption = tuple[str, str]  # a node, and a text for `Precision.assume`


class Age(NamedTuple):
    """How far a stretch has come. The older it is, the sooner it ends an execution."""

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
    """What happens between two states of an execution."""

    steps: int = 0
    unmet_for: int = 0  # the steps after which all liveness properties stay met
    uses_time: bool = False  # whether a program may learn the time
    notices_delay: bool = False  # whether it reads its clock so that a delay could matter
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
    is_whole: bool = False  # at rest or in a cycle, so that to go on would show nothing new


class Visit(NamedTuple):
    """An execution in an idle state."""

    fingerprint: Fingerprint
    steps: int
    quiet: Age
    whole: Age  # since the last deviation
    disturbed_at: int  # the steps up to that
    unmet_until: int  # the steps after which all liveness properties have been met
    # The next length of its last delay depends on whether these timers fire, or a clock is read.
    awaited_timers: frozenset[tuple[str, Site]]
    awaits_reading: bool

    def age(self, end: End) -> Age:
        """Return that of the stretch whose bound gives this end."""
        return self.whole if end is End.STEP_BOUND else self.quiet

    def can_skip(self, leg: Leg) -> bool:
        """Return whether the execution has the same branches without these further steps."""
        if leg.has_branches or (self.awaits_reading and leg.notices_delay):
            return False
        return self.awaited_timers.isdisjoint(leg.fired)


class Mark(NamedTuple):
    future: Future
    age: Age  # of the stretch that has ended its execution
    exact: str | None  # that fingerprint, if the mark holds only at its own time

    def covers(self, visit: Visit) -> bool:
        leg = self.future.leg
        if not visit.can_skip(leg):
            return False
        if self.future.is_whole:
            return True
        # Otherwise `Goals` would continue the execution, to see whether a property settles.
        unmet_until = visit.steps + leg.unmet_for if leg.unmet_for else visit.unmet_until
        is_settled = unmet_until <= (visit.disturbed_at + visit.steps + leg.steps) // 2
        return is_settled and self.age.is_within(visit.age(self.future.end))


Entry = tuple[str, Mark]  # with its fingerprint


class Trail(NamedTuple):
    """The idle states of an execution that has passed. It means the same in every process."""

    visits: Sequence[Visit]
    legs: Sequence[Leg]  # from each visit to the next
    future: Future  # of the last visit
    is_cycle: bool = False  # whether it has ended because that state had occurred before


class Join(NamedTuple):
    """Where and how an execution ends because its future is known, and what that relies on."""

    steps: int
    end: End
    assumptions: Sequence[Assumption]


class KnownStates:
    """Serves one build of the model."""

    def __init__(self) -> None:
        self.marks: dict[str, list[Mark]] = {}  # by fingerprint
        self.entries: list[Entry] = []  # the same in order, from which a worker catches up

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
        """Mark the states of an accepted execution. Return where it is cut short, if it is."""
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
        # Beyond the end of any other future, a slow timer might still read a clock.
        if fingerprint.timeless is not None and future.is_whole and not future.leg.uses_time:
            key, mark = fingerprint.timeless, Mark(future, age, exact=None)
        else:
            key, mark = fingerprint.timed, Mark(future, age, fingerprint.exact)
        marks = self.marks.get(key, [])
        if len(marks) < MAX_MARKS and mark not in marks:
            self.extend([(key, mark)])
