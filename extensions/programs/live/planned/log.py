"""Record the deviations of one run, to list them atop its counterexample."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from roamcheck.checker.verdicts.deviation import Deviation, DeviationKind, Postponed
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.programs.live.events import Event
from roamcheck.programs.live.schedule import Schedule


class DeviationLog:
    def __init__(self, schedule: Schedule, at_start: Iterable[DeviationKind]) -> None:
        self.schedule = schedule
        self.entries = [Deviation(kind, step=0) for kind in at_start]
        # The postponed events that have yet to happen, each with the time when it was postponed.
        # The key is the deviation's index in `entries`.
        self.waiting: dict[int, tuple[Event, int]] = {}

    def add(self, kind: DeviationKind, length: int = 0, postponed: Event | None = None) -> None:
        """Record a deviation that begins with the next step."""
        entry = Deviation(kind, len(self.schedule.run.taken) + 1, length / MICROSECONDS)
        if postponed is not None:
            key = postponed.key
            entry = entry._replace(postponed=Postponed(key.action, key.arguments, key.timer))
            self.waiting[len(self.entries)] = postponed, self.schedule.now
        self.entries.append(entry)

    def truncate(self, length: int) -> None:
        del self.entries[length:]
        self.waiting = {index: wait for index, wait in self.waiting.items() if index < length}

    def withdraw(self, is_gone: Callable[[Event], bool]) -> None:
        """Stop counting the delay of events that will never come, as on a closed connection."""
        self.waiting = {index: wait for index, wait in self.waiting.items() if not is_gone(wait[0])}

    def is_pending(self, event: Event) -> bool:
        return any(
            (e.source, e.serial) == (event.source, event.serial) for e in self.schedule.events
        )

    def note(self, taken: Event) -> None:
        """After a step, update how late the postponed events are."""
        for index, (event, since) in [*self.waiting.items()]:
            postponed = self.entries[index].postponed
            assert postponed is not None
            if (taken.source, taken.serial) == (event.source, event.serial):
                postponed = postponed._replace(step=len(self.schedule.run.turns))
                del self.waiting[index]
            elif taken.source == event.source and not self.is_pending(event):
                del self.waiting[index]  # another event has replaced it, as after a cancelled dial
            seconds = (self.schedule.now - since) / MICROSECONDS
            self.entries[index] = self.entries[index]._replace(seconds=seconds, postponed=postponed)
