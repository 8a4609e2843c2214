"""The real-time timers of a running node."""

from __future__ import annotations

from asyncio import TimerHandle, get_running_loop
from collections.abc import Callable, Mapping
from random import Random

MIN_IDLE_SECONDS = 0.01


class Timers:
    """Schedules timers by name. An expired one stays *due* until the node has handled it.

    A timer that was deferred or had no effect is *idle* until the node's next step. Idle timers do
    not keep a run going. They restart only with `repeats_idle`, which is for nodes that may read a
    real clock.
    """

    def __init__(self, on_due: Callable[[], object], rng: Random, repeats_idle: bool) -> None:
        self.on_due = on_due
        self.rng = rng
        self.repeats_idle = repeats_idle
        self.running: dict[str, TimerHandle] = {}
        self.due: dict[str, float] = {}  # their deadlines
        self.idle: set[str] = set()
        self.longest = 0.0  # the longest duration so far

    @property
    def is_busy(self) -> bool:
        return not self.idle.issuperset(self.running)

    def next_due(self) -> str | None:
        """Return the timer with the earliest deadline that is not idle, if it is due."""
        names = self.running.keys() - self.idle
        first = min(names, key=lambda name: self.running[name].when(), default=None)
        return first if first in self.due else None

    def cancel(self, *names: str) -> None:
        """Stop these timers; the next `update` restarts those that are still listed."""
        for name in self.running.keys() & names:
            self.running.pop(name).cancel()
            self.due.pop(name, None)

    def update(self, ranges: Mapping[str, tuple[float, float]], since: float | None = None) -> None:
        """Start the listed timers that are not running, at `since` or now; cancel all others."""
        self.cancel(*self.running.keys() - ranges.keys())
        for name, (low, high) in ranges.items():
            if name in self.running or (name in self.idle and not self.repeats_idle):
                continue
            loop = get_running_loop()
            seconds = self.rng.uniform(low, high) if low < high else low
            if name in self.idle:
                seconds = max(seconds, MIN_IDLE_SECONDS)
            since = since or loop.time()
            self.running[name] = loop.call_at(since + seconds, self.expire, name)
            self.longest = max(self.longest, high)

    def expire(self, name: str) -> None:
        self.due[name] = self.running[name].when()
        self.idle.discard(name)
        self.on_due()
