"""Decide when to stop a run of programs that never finish, such as those that send heartbeats.

The first run goes on to the length bound of `programs/live/ending.py`. Timers that still recur
there are taken to be endless, and are stored in `Habits`. Later runs end early, once only endless
timers have fired for a long time. Endless streams of messages are treated alike.

A run waits for the other timers to fire. The exception is a *leftover*: a library's long timer that
expired in the first run too, such as aiohttp's five-minute request timeout on a WebSocket.

Times are in microseconds, and the passing of time counts as no step.
"""

from __future__ import annotations

from collections import Counter

from roamcheck.programs.live.ending import (
    LAST_QUARTER,
    QUIET,
    ROUNDS,
    Bound,
    Stretch,
    quiet_bound,
)
from roamcheck.programs.live.events import Event, Rank
from roamcheck.programs.live.schedule import STEP_MICROSECONDS, Schedule
from roamcheck.programs.live.timers import Site, Timer

from .approaches import Approaches
from .plans import DELAY_LIMITS, Appointment, End, Habits
from .traffic import Traffic


class Routine:
    """Watches the timers of an execution from its latest deviation on."""

    def __init__(
        self,
        schedule: Schedule,
        habits: Habits,
        bound: Bound,
        scheduled_point: Appointment | None = None,
    ) -> None:
        """Begin to watch the run's timers.

        `scheduled_point` is the later period that the run has just reached, if any. The run then
        does not wait for distant timers, which later jumps of the clock will reach.
        """
        self.scheduled_point = scheduled_point
        self.bound = bound
        self.schedule = schedule
        self.habits = habits
        self.whole = Stretch(schedule.now)
        self.quiet = Stretch(schedule.now)  # since a timer that is not endless last fired
        self.last_round: dict[tuple[str, Site], int] = {}
        self.fired: Counter[Site] = Counter()
        self.traffic = Traffic(schedule, heeds_numbers=scheduled_point is None)
        self.longest_round: Counter[Site] = Counter()  # the longest ended timer of each site
        self.leftovers: set[str] = set()
        self.sending: set[tuple[str, Site]] = set()  # libraries' periodic timers that have sent
        self.last_serial = 0  # the highest serial of any message or job so far
        self.is_repeating = False  # whether the present round only repeats earlier rounds
        self.approaches = Approaches(self.whole)
        # When the run would have ended, had it not waited for a program's counter to reach a limit.
        self.calm_time: int | None = None
        # The run goes on until this time, even if it is long enough by then.
        self.awaited_until = scheduled_point.last if scheduled_point else -1

    @property
    def longest_beat(self) -> int:
        """The period of the slowest endless loop, ignoring periods above `DELAY_LIMITS[-1]`."""
        periods = (self.longest_round[site] for site in self.habits.beats)
        return max((period for period in periods if period <= DELAY_LIMITS[-1]), default=0)

    def note(self, event: Event) -> None:
        """Count the step that has just been taken."""
        now = self.schedule.now
        if now <= self.habits.last_news:
            self.quiet = Stretch(now)
        if event.rank is Rank.TIME:
            due = [timer for timer in self.schedule.timers if timer.due <= now]
            if due:
                self.is_repeating = all(map(self.is_repetition, due))
        else:
            self.whole.steps += 1
            self.quiet.steps += 1
            self.note_traffic()
            self.note_senders()
            self.is_repeating |= self.habits.is_busy and self.schedule.is_congested
        self.is_repeating |= self.calm_time is not None  # the run is past its usual end
        for timer in self.schedule.timers.ended:
            key = timer.node, timer.site
            self.longest_round[timer.site] = max(self.longest_round[timer.site], timer.duration)
            self.fired[timer.site] += timer.due <= now
            if timer.due <= now and timer.site not in self.habits.endless:
                self.quiet = Stretch(now)
                if timer.is_of_library and timer.duration > DELAY_LIMITS[-1]:
                    self.leftovers.add(timer.site[0])
            is_long = timer.is_users and timer.duration > DELAY_LIMITS[-1]
            if is_long and timer.due <= now and not self.whole.has_repeated(timer):
                self.awaited_until = max(self.awaited_until, now + DELAY_LIMITS[-1])
            if self.last_round.get(key) != now:
                self.last_round[key] = now
                self.whole.rounds[key] += 1
                self.quiet.rounds[key] += 1

    def note_traffic(self) -> None:
        """Clear `is_repeating` if a pending message is still new: seen at most ROUNDS times.

        A loop may send only in every fifth round, so messages are counted apart from timers.
        """
        self.is_repeating &= all(times > ROUNDS for times in self.traffic.note())

    def note_senders(self) -> None:
        schedule = self.schedule
        serials = (e.serial for e in schedule.events if e.rank in (Rank.JOB, Rank.MESSAGE))
        latest = max(serials, default=0)
        if latest > self.last_serial:
            self.last_serial = latest
            fired = [timer for timer in schedule.timers.ended if timer.due <= schedule.now]
            # Credit a library's periodic timer with the new message only if no other timer fired.
            if all(timer.site in self.habits.beats and not timer.is_users for timer in fired):
                self.sending.update((timer.node, timer.site) for timer in fired)

    def starved(self) -> Timer | None:
        """Return a timer that faster timers have kept from firing before the run's end, or None.

        Endless timers and very long ones do not count.
        """
        if self.calm_time is not None:  # pending timers may date from after the usual end
            return None
        timers = (timer for timer in self.schedule.timers if timer.duration <= DELAY_LIMITS[-1])
        return next((timer for timer in timers if timer.site not in self.habits.endless), None)

    def has_seen(self, timer: Timer) -> bool:
        """Return whether a timer is just one more round of a loop, or a timeout that a loop renews.

        Its site, the line that set it, is not enough to tell: the same line may set a much longer
        timer, or stop renewing.
        """
        latest = max(self.last_round.values(), default=self.whole.began)
        is_recent = timer.due - timer.duration >= (self.whole.began + latest) // 2
        is_usual = timer.duration <= 2 * self.longest_round[timer.site]
        is_endless = timer.site in self.habits.endless and self.whole.has_repeated(timer)
        return is_endless and is_recent and is_usual

    def is_routine(self, timer: Timer) -> bool:
        return timer.site in self.habits.endless and self.quiet.has_repeated(timer)

    def is_repetition(self, timer: Timer) -> bool:
        if self.scheduled_point is not None and self.scheduled_point.is_near(
            timer.due, timer.duration
        ):
            return False
        return self.is_routine(timer)

    def end_before(self, event: Event, is_holding: bool) -> End | None:
        """Return why the run ends before `event`, or None if it goes on."""
        is_calm = not is_holding and self.only_repeats(event)
        is_at_bound = self.is_at_bound()
        if not is_calm and not is_at_bound:
            return None
        if self.awaits_limit(event):
            self.calm_time = self.calm_time or self.schedule.now
            return None
        return End.CALM if is_calm and (self.calm_time or not is_at_bound) else End.STEP_BOUND

    def awaits_limit(self, event: Event) -> bool:
        """Return whether the run must go on because a program's counter may yet reach a limit.

        A run that knows of no endless loops does not wait. If it finds any, it is repeated anyway.
        """
        now = self.schedule.now
        if not self.habits.has_loops or self.whole.steps >= self.bound.last_step:
            return False
        is_within_round = self.calm_time is not None and event.rank is not Rank.TIME
        return is_within_round or now < self.habits.last_trend or self.approaches.is_awaiting(now)

    def only_repeats(self, event: Event) -> bool:
        """Return whether the run may end before `event`, having long done nothing but repeat."""
        schedule = self.schedule
        if self.scheduled_point is not None and schedule.now < self.scheduled_point.last:
            return False
        may_poll = any(timer.may_poll for timer in schedule.timers)
        bound = quiet_bound(may_poll and self.scheduled_point is None)
        if not bound.is_long(self.quiet.steps, self.quiet.seconds(schedule.now)):
            return False
        if self.habits.is_busy and schedule.is_congested:
            pace = 1 / STEP_MICROSECONDS
        elif event.rank is Rank.TIME and event.wait > schedule.lag:
            first = min(schedule.timers, key=lambda timer: timer.due, default=None)
            if first is None or not self.is_routine(first):
                return False
            pace = self.quiet.steps / max(1, schedule.now - self.quiet.began)
        else:
            return False
        timers = (timer for timer in schedule.timers if not self.is_leftover(timer))
        return all(self.is_routine(timer) or self.is_distant(timer, pace) for timer in timers)

    def is_leftover(self, timer: Timer) -> bool:
        return timer.site[0] in self.habits.leftovers and timer.duration > DELAY_LIMITS[-1]

    def is_distant(self, timer: Timer, pace: float) -> bool:
        """Return whether a timer is due too late to wait for, at `pace` steps per microsecond."""
        steps = (timer.due - self.schedule.now - self.schedule.lag) * pace
        is_too_many = self.whole.steps + steps >= self.bound.last_step
        if self.scheduled_point and timer.duration > DELAY_LIMITS[-1] and steps > QUIET.steps:
            return True
        return is_too_many or timer.due > self.whole.began + self.bound.reach

    def is_at_bound(self) -> bool:
        whole = self.whole
        seconds = whole.seconds(self.schedule.now)
        if not self.bound.is_long(whole.steps, seconds):
            return False
        timers = [*self.schedule.timers]
        is_awaiting = any(whole.awaits(timer, self.bound.reach) for timer in timers)
        is_awaiting |= not any(map(whole.has_repeated, timers))
        is_awaiting |= self.schedule.now <= self.awaited_until
        return self.bound.is_reached(whole.steps, seconds, is_awaiting)

    def habits_at_bound(self) -> Habits:
        """Return the habits, plus the timers and traffic that still recur at the length bound."""
        now = self.schedule.now
        last_quarter = self.whole.began + LAST_QUARTER * (now - self.whole.began)
        active = {key for key, time in self.last_round.items() if time >= last_quarter}
        active |= {(timer.node, timer.site) for timer in self.schedule.timers}
        recurring = {site for node, site in active if self.whole.rounds[node, site] >= ROUNDS}
        return self.habits._replace(
            endless=self.habits.endless | recurring,
            beats=self.habits.beats | {site for site in recurring if self.fired[site] >= ROUNDS},
            last_news=self.habits.last_news if self.habits.endless else self.traffic.last_news(),
            last_trend=self.habits.last_trend
            if self.habits.has_loops
            else self.approaches.last_trend(),
            leftovers=self.habits.leftovers | self.leftovers,
            is_busy=self.habits.is_busy or self.schedule.busy_steps > self.bound.steps // 2,
        )
