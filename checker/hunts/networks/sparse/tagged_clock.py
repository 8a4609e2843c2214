"""Keep time in random runs of large networks, without updating every timer at each tick.

In a compiled model, each timer and message has two countdowns, to its earliest and latest time.
Every tick must update them all. But other steps only copy the countdowns and test them for zero, so
they need not be real times.

Here the first countdown is always 0. The second is a *tag*: the index of a `TimeWindow` that holds
the absolute times. The scheduler must take each step within its window.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any

from roamcheck.checker.counterexamples.traces.countdowns import recounted
from roamcheck.model.compiler.channels import Removal, Timed
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.faults.base import Append
from roamcheck.model.compiler.faults.common_clock import CommonClock
from roamcheck.model.compiler.faults.time import has_minimum_delay, is_timed_queue
from roamcheck.model.compiler.layout import HALF_OPEN, SlotName
from roamcheck.nodes.interface import NodeState


@dataclass(slots=True, eq=False)
class TimeWindow:
    """When a timer or a queued item may be served, in microseconds since the start."""

    tag: int
    slot: Any
    earliest: int
    latest: int
    timer: str | None = None
    ordinal: int = 0  # the item's number among all items ever put on its queue, from 1
    duration: int = 0  # the longest wait, from the window's creation to `latest`


class TaggedClock(CommonClock):
    layout: Any  # a `SparseLayout`

    def __init__(self, layout: Any) -> None:
        super().__init__(layout)
        # Indexed by tag. Tag 0 is unused, since a countdown of 0 means overdue.
        self.windows = [TimeWindow(0, None, 0, 0)]
        self.queued: dict[SlotName, int] = {}  # how many items each queue has held
        self.durations: list[int] = []  # each started timer's longest duration, if not 0
        self.longest = 0
        self.parsed: dict[tuple[type, object], tuple[int, int]] = {}

    def tag(self, slot: SlotName, low: int, high: int, timer: str | None, ordinal: int = 0) -> int:
        now = self.layout.now
        tag = len(self.windows)
        self.windows.append(TimeWindow(tag, slot, now + low, now + high, timer, ordinal, high))
        return tag

    def start_timer(
        self, node: str, name: str, duration: object, fired: Collection[str]
    ) -> tuple[str, int, int]:
        key = type(duration), duration
        try:
            return name, *self.parsed[key]
        except KeyError:
            self.parsed[key] = super().start_timer(node, name, duration, fired)[1:]
            return name, *self.parsed[key]
        except TypeError:  # a range may be a list
            return super().start_timer(node, name, duration, fired)

    def new_clock(
        self, node: str, name: str, duration: object, before: NodeState, fired: Collection[str]
    ) -> tuple[str, int, int]:
        _, low, high = super().new_clock(node, name, duration, before, fired)
        if high:
            self.durations.append(high)
            if high > self.longest:
                self.longest = high
        return name, 0, self.tag(node, low, high, name)

    def append_function(self, name: SlotName, inner: Append) -> Append:
        if not is_timed_queue(self.layout, name):
            return inner
        low = self.latency[0] if has_minimum_delay(self.layout, name) else 0

        def stamped(item: Any) -> Any:
            if type(item) is Removal:
                return item
            ordinal = self.queued[name] = self.queued.get(name, 0) + 1
            return Timed(item, 0, self.tag(name, low, self.latency[1], None, ordinal))

        return lambda queue, items: inner(queue, tuple(map(stamped, items)))

    def nodes_of(self, execution: StepExecution) -> Iterable[str]:
        acting = self.layout.acting
        return self.layout.nodes if acting is None else (acting,)

    def half_open_ends(self, execution: StepExecution) -> Iterable[SlotName]:
        if self.layout.acting is None:
            return super().half_open_ends(execution)
        return [end for end in execution.appended if (HALF_OPEN, *end) in execution.values]

    def with_counters(self, name: SlotName, value: Any) -> Any:
        """Return a slot's value with each tag turned back into a compiled model's countdowns."""
        now = self.layout.now

        def counters(_timer: str | None, _earliest: int, tag: int) -> tuple[int, int]:
            window = self.windows[tag]
            return max(0, window.earliest - now), max(0, window.latest - now)

        if isinstance(name, str):
            return recounted(value, counters).at(self.layout.time_of(name, value))
        if name in self.layout.channels:  # an unordered channel is sorted by countdowns too
            return self.layout.append_to_channel((), recounted(value, counters))
        return recounted(value, counters) if is_timed_queue(self.layout, name) else value
