"""Make the search inject delays and faults late in a run, just where something is about to change.

The search normally tries no deviations once a loop only repeats itself. But the tenth poll does
matter if a token expires just after it. Two kinds of moment matter in this way: a slow timer fires,
or a value comes closest to a limit (as in `if sent >= 100`).

If a run has tried no deviations at such a moment, it schedules a fault point there. A further run
goes to that time and tries deviations there. Getting there counts as no deviation. If the way is
long, the clock jumps over rounds of the loops. The further run schedules fault points only for new
changes, so the chain ends. Times are in microseconds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from roamcheck.programs.live.ending import FURTHEST, QUIET, ROUNDS
from roamcheck.programs.live.events import Event, Rank
from roamcheck.programs.live.schedule import Schedule
from roamcheck.programs.live.timers import Timer
from roamcheck.programs.runtime.time.margins import Limit

from .approaches import TREND
from .plans import DELAY_LIMITS, TOLERANCE, Appointment, Habits, Plan, Point, Prolong
from .routine import Routine

TRAFFIC = (Rank.JOB, Rank.MESSAGE)
REACH = DELAY_LIMITS[0] + TOLERANCE  # the longest ordinary delay; a longer timer counts as slow
ALIGNING_ROUNDS = 12  # a jump may fall short by up to this many rounds, to keep all loops in phase


class Change(NamedTuple):
    """The interval of time in which a slow timer fires, or a value comes closest to a limit."""

    first: int
    last: int
    subject: str
    place: str
    since: int  # when the timer was set, or the value began to move


class FaultPointPlanner:
    """Records when a run tries deviations, and schedules fault points for untried changes."""

    def __init__(self, plan: Plan, schedule: Schedule) -> None:
        self.plan = plan
        self.schedule = schedule
        self.tried: list[tuple[int, int]] = []  # the intervals of time with deviations
        self.first_skipped: int | None = None  # the first time after `tried` without deviations
        self.has_come_far = False  # whether this run took many steps to its scheduled point
        self.skipped: list[tuple[int, Rank]] = []  # time and rank of steps without deviations
        self.idle: list[tuple[int, Point]] = []
        # The slow timers that have fired, with their round's number.
        self.slow: dict[Timer, int] = {}
        self.rounds: Counter[object] = Counter()

    def note_point(self, event: Event | None, has_offered: bool) -> None:
        now = self.schedule.now
        if has_offered:
            is_unbroken = self.tried and self.first_skipped in (None, now)
            self.tried.append((self.tried.pop()[0] if is_unbroken else now, now))
            self.first_skipped = None
        elif event is not None and event.rank is not Rank.TIME:
            self.skipped.append((now, event.rank))
            if self.first_skipped is None and self.tried and now > self.tried[-1][1]:
                self.first_skipped = now

    def note_step(self) -> None:
        for timer in filter(is_slow, self.schedule.timers.ended):
            if timer.due <= self.schedule.now:
                self.slow[timer] = self.rounds[loop_of(timer)]
                self.rounds[loop_of(timer)] += 1

    def scheduled_points(self, routine: Routine, unreached: set[str]) -> list[Prolong]:
        """Schedule a fault point for each group of nearby `Change` intervals, after the run.

        The source lines of timers and limits that cannot be reached are added to `unreached`.
        """
        known = {subject for each in self.plan.scheduled_points for subject in each.known}
        changes = sorted([*self.timer_changes(routine), *self.limit_changes(routine)])
        groups: list[list[Change]] = []
        for change in changes:
            if change.subject in known or not self.is_untried(change):
                continue
            if not self.idle or change.last > FURTHEST:
                unreached.add(change.place)
            elif groups and change.first <= groups[-1][-1].last + routine.longest_beat:
                groups[-1].append(change)
            else:
                groups.append([change])
        subjects = frozenset(change.subject for change in changes)
        return [self.move_to(group, subjects, routine) for group in groups]

    def is_untried(self, change: Change) -> bool:
        if change.last > self.schedule.now and any(self.schedule.timers):
            return True
        return any(change.first <= time <= change.last for time, _ in self.skipped)

    def timer_changes(self, routine: Routine) -> Iterator[Change]:
        """Yield a `Change` for each of the first firings of each slow timer.

        The interval begins at the last message shortly before the firing, since a delay could make
        that message arrive after the timer.
        """
        traffic = [time for time, rank in self.skipped if rank in TRAFFIC]
        pending = [t for t in self.schedule.timers if is_slow(t) and not routine.has_seen(t)]
        rounds = self.slow | {timer: self.rounds[loop_of(timer)] for timer in pending}
        for timer, number in rounds.items():
            # After a deviation or many steps, only the timer's first round is worth another run.
            if number >= (1 if self.plan.cost or self.has_come_far else ROUNDS):
                continue
            earliest = timer.due - max(REACH, routine.longest_beat)
            before = (time for time in traffic if earliest <= time < timer.due)
            first = max(before, default=timer.due)
            subject = repr((loop_of(timer), number))
            yield Change(first, timer.due, subject, timer.site[0], timer.due - timer.duration)

    def limit_changes(self, routine: Routine) -> Iterator[Change]:
        for limit, each in routine.approaches.by_limit.items():
            if each.minima == 1 or (each.minima < TREND and each.rounds_left > 1):
                continue
            if each.rounds_left == 1 or not each.goes_on(self.schedule.now):
                closest = each.latest
                period = each.interval
            elif each.may_be_time:
                closest = each.due - each.period
                period = each.period
            else:
                continue  # a count that is too far away
            # If the value has reached its limit, either this round or the one before may matter.
            lead = period if each.least < each.stride / 2 else 0
            first = closest - lead
            yield Change(first, closest + period, repr(limit), limit.place, each.began)

    def move_to(self, group: list[Change], known: frozenset[str], routine: Routine) -> Prolong:
        now = self.schedule.now
        # Begin early enough to include each loop's last round before the change.
        first = min(group[0].first, group[0].last - routine.longest_beat) - TOLERANCE
        steps = routine.whole.steps_until(first, now)
        is_far = steps > QUIET.steps
        # Every later run repeats the steps to the scheduled fault point. So start jumping early,
        # without waiting for counters to reach their limits.
        start = max(routine.calm_time or now, *(each.since for each in group)) if is_far else first
        earlier = [point for time, point in self.idle if time < start + is_far]
        scheduled_point = Appointment(
            first=first,
            last=max(each.last for each in group) + routine.longest_beat,
            moments=tuple(time for each in group for time in (each.first, each.last)),
            places=tuple(sorted({each.place for each in group})),
            known=known,
            longest_jump=None if is_far else 0,
        )
        return Prolong(earlier[-1] if earlier else self.idle[0][1], scheduled_point)


def is_slow(timer: Timer) -> bool:
    return timer.is_users and timer.duration > REACH


def loop_of(timer: Timer) -> object:
    """Return a key for the loop that sets a timer: its node, its site and its rough duration.

    One line may serve an hourly job and a daily job, but jitter should not split a loop.
    """
    return timer.node, timer.site, timer.duration.bit_length()


def unreached_limits(routine: Routine, plan: Plan, now: int) -> Iterator[Limit]:
    """Yield the limits that a value is still nearing when the run ends.

    Leave out those that a jump of the clock can reach.
    """
    visited = {place for each in plan.scheduled_points for place in each.places}
    for limit, each in routine.approaches.by_limit.items():
        if each.minima >= TREND and each.goes_on(now) and each.rounds_left > 1:
            # A counter of seconds looks like a clock reading, but clock jumps do not advance it.
            # Assume such a counter if a scheduled fault point has already missed this limit.
            is_left_behind = limit.place in visited and not plan.cost
            has_no_jump = plan.cost and not plan.scheduled_points and each.may_be_count
            if not each.may_be_time or is_left_behind or has_no_jump:
                yield limit


def jump_towards(scheduled_point: Appointment, schedule: Schedule, habits: Habits) -> int:
    """Return how far the clock may jump towards a scheduled fault point, or 0.

    The jump should look as if every round had run. So it lands where the fast loops are due anyway,
    and passes no other timer. It leaves one whole round before the scheduled fault point, for the
    programs to recover.
    """
    now = schedule.now
    beats = (timer for timer in schedule.timers if timer.site in habits.beats)
    fast = [timer for timer in beats if 0 < 4 * timer.duration < scheduled_point.first - now]
    if not fast or any(event.rank in TRAFFIC for event in schedule.events):
        return 0
    slowest = max(fast, key=lambda timer: timer.duration)
    period = slowest.duration
    others = [timer.due - 1 for timer in schedule.timers if timer not in fast]
    limit = min(
        scheduled_point.first - period - 1, now + (scheduled_point.longest_jump or 0), *others
    )
    latest = limit - (limit - slowest.due) % period
    times = range(latest, slowest.due - 1, -period)[:ALIGNING_ROUNDS]
    aligned = (time for time in times if all((time - t.due) % t.duration == 0 for t in fast))
    return next(aligned, latest) - now if times else 0
