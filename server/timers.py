"""The real-time timers of a running node."""

from __future__ import annotations

from asyncio import TimerHandle
from collections.abc import Callable, Mapping

MIN_IDLE_SECONDS = 0.01


class Timers:
    """Schedules timers by name. One that had no effect is *idle* until the node's next step.

    Idle timers do not keep a run going. They fire again only with `repeats_idle`, which is for
    nodes that may read a real clock.
    """

    def __init__(self, schedule: Callable[[float, str], TimerHandle]) -> None:
        self.schedule = schedule
        self.running: dict[str, TimerHandle] = {}
        self.idle: set[str] = set()

    @property
    def is_busy(self) -> bool:
        return not self.idle.issuperset(self.running)

    def cancel(self, *names: str) -> None:
        """Stop these timers; the next `update` restarts those that are still listed."""
        for name in self.running.keys() & names:
            self.running.pop(name).cancel()

    def update(self, durations: Mapping[str, float], repeats_idle: bool = False) -> None:
        """Start the listed timers that are not running, and cancel all others."""
        self.cancel(*self.running.keys() - durations.keys())
        for name in durations.keys() - self.running.keys():
            if name not in self.idle:
                self.running[name] = self.schedule(durations[name], name)
            elif repeats_idle:
                self.running[name] = self.schedule(max(durations[name], MIN_IDLE_SECONDS), name)
