"""Track a delay that the search has injected into a run, and choose the next length to try.

A `Hold` keeps back the events of one source, such as one direction of a connection. Two lengths
differ if a timer fires during one and not during the other. The timers are not known in advance, so
each run with a delay proposes the next longer delay. `lengths.py` adds lengths between two timers'
deadlines.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable
from dataclasses import dataclass, field

from roamcheck.model.compiler.faults.common_clock import MARGIN
from roamcheck.programs.live.ending import MANY_ROUNDS
from roamcheck.programs.live.events import Event, Rank, Source
from roamcheck.programs.live.schedule import Schedule
from roamcheck.programs.live.timers import Site

from .plans import DELAY_LIMITS, LONGEST_DELAY, Delay, Habits, Take

GROWTH = 4  # the factor by which a delay grows once it only spans more rounds of the same timers
# A delay is tried with its end in each of a heartbeat's first BEAT_ROUNDS rounds, as many as a
# failure detector may count. A retry loop gets MANY_ROUNDS, since each retry may behave
# differently.
BEAT_ROUNDS = 4
NO_TIMER: tuple[str, Site] = ("", ())  # the key for a deadline set by `tick` or `latency`


@dataclass
class Hold:
    move: Take | Delay
    source: Source
    began: int
    serial: int | None = None  # of the one message that is held, if others may overtake it
    stalled: str | None = None  # the node whose timers are held
    queued: frozenset[int] = frozenset()  # the serials of what the source had when this began
    has_been_passed: bool = False  # whether any step other than a wait was taken meanwhile
    rounds: Counter[tuple[str, Site]] = field(default_factory=Counter)  # by node and site
    # The timers that have fired often enough during this delay. Longer delays no longer stop at
    # each of their firings, but grow by the factor GROWTH.
    outlasted: set[tuple[str, Site]] = field(default_factory=set)

    @classmethod
    def of(cls, move: Delay, event: Event, schedule: Schedule) -> Hold:
        return cls(
            move,
            event.source,
            began=schedule.now,
            serial=event.serial if move.is_overtaken else None,
            stalled=event.node if event.rank is Rank.TIMER else None,
            queued=schedule.lister.queued(event.source),
        )

    @property
    def end(self) -> int:
        return self.began + self.move.length

    def covers(self, event: Event) -> bool:
        return event.source == self.source and self.serial in (None, event.serial)

    def held(self, schedule: Schedule) -> Hashable:
        """Return a summary of which events this delay holds back, for comparing two runs.

        Together with the state, the summary decides how the delay can end.
        """
        events = [event for event in schedule.events if self.covers(event)]
        ranks = [rank for rank, event in enumerate(schedule.events) if event in events]
        newer = [
            serial not in self.queued for serial in sorted(schedule.lister.queued(self.source))
        ]
        followers = [event.serial not in self.queued for event in events]
        is_whole = self.serial is None
        return self.source, is_whole, self.has_been_passed, (*ranks,), (*newer,), (*followers,)

    def note_time(self, schedule: Schedule, habits: Habits) -> None:
        """Count a round for each timer that has just come due, and update `outlasted`."""
        due = {(timer.node, timer.site) for timer in schedule.timers if timer.due == schedule.now}
        self.rounds.update(due)
        for node, site in due:
            is_beat = site in habits.beats and schedule.now > habits.last_news
            if self.rounds[node, site] >= (BEAT_ROUNDS if is_beat else MANY_ROUNDS):
                self.outlasted.add((node, site))
        # With `latency`, each message brings new deadlines, too many to try each as the delay's
        # end. So let the delay grow by GROWTH. Without it, each of the user's ticks is tried.
        if not due and schedule.executor.layout.net.latency is not None:
            self.outlasted.add(NO_TIMER)

    def longer(self, schedule: Schedule) -> tuple[int | None, int | None]:
        """Return two candidates for the delay's next length. Both are None if no time can pass.

        The first lasts until the next timer fires, or longer if that timer has fired often enough
        (`outlasted`). The second is for programs that read their clocks, which may notice a longer
        delay even without a timer. It passes only `outlasted` timers.
        """
        time = next((event for event in schedule.events if event.rank is Rank.TIME), None)
        if not schedule.may_take(time or schedule.short_wait(MARGIN)):
            return None, None
        ahead = [timer for timer in schedule.timers if timer.due > schedule.now]
        deadlines = [
            ((t.node, t.site), t.due - self.began) for t in ahead if t.node != self.stalled
        ]
        ends = [due - MARGIN for timer, due in deadlines if timer not in self.outlasted]
        if time is not None and all(timer.due > schedule.now + time.wait for timer in ahead):
            deadlines.append((NO_TIMER, schedule.now + time.wait - self.began))
        # Growth must not skip the longest delay that a level allows.
        limits = [limit for limit in DELAY_LIMITS if limit > self.move.length]
        grown = min([GROWTH * self.move.length, *limits])
        lengths = (max(due, grown if timer in self.outlasted else 0) for timer, due in deadlines)
        by_timer = min((length for length in lengths if length > self.move.length), default=None)
        by_clock = min(*ends, *limits, LONGEST_DELAY, by_timer or LONGEST_DELAY)
        return by_timer, by_clock if by_clock > self.move.length else None
