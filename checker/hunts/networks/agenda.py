"""The events that lie ahead: each timer, each queued item, and the work that has no time limit.

A step does not say what it has cancelled. So an event stays on the heap, and is dropped when it
comes up and its tag is no longer in the state.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import heappop, heappush
from itertools import count
from typing import Any

from roamcheck.checker.core.live.sparse import SparseLayout, SparseState
from roamcheck.checker.core.live.tagged_clock import TaggedClock, TimeWindow
from roamcheck.model.compiler.faults.time import is_timed_queue

from .actions import Key, key_serving
from .schedules import Punctual

# The time, the rank, a serial number, the step with its choices, and what it serves. It is a plain
# tuple, since a run makes two for each step.
Event = tuple[int, float, int, Key, tuple[int, ...], TimeWindow]
PUNCTUAL = Punctual()
INSTANT_EVENTS = 100  # for each node; after so many at one time, delays of 0 would stop the clock


class Agenda:
    def __init__(self, clock: TaggedClock) -> None:
        self.clock = clock
        self.layout: SparseLayout = clock.layout
        self.schedule = PUNCTUAL
        self.heap: list[Event] = []
        self.serials = count()
        self.next_tag = 1  # the first that has no event yet
        self.held: dict[str, list[Event]] = {}  # those that were due but disabled, by their node
        self.unbounded: dict[Key, TimeWindow] = {}  # the work for which the model sets no time
        self.last: dict[Any, tuple[int, float]] = {}  # the latest moment on each FIFO queue
        self.instant_end = INSTANT_EVENTS * len(self.layout.nodes)  # a tag

    def first(self, state: SparseState) -> Event | None:
        windows = self.clock.windows
        if self.next_tag < len(windows):
            for window in windows[self.next_tag :]:
                self.add(self.key_of(window), window)
            self.next_tag = len(windows)
        heap = self.heap
        while heap and not self.is_pending(heap[0], state):
            heappop(heap)
        return heap[0] if heap else None

    def pop(self) -> None:
        heappop(self.heap)

    def move_to(self, time: int) -> None:
        self.layout.now = time
        self.instant_end = self.next_tag + INSTANT_EVENTS * len(self.layout.nodes)

    def key_of(self, window: TimeWindow) -> Key:
        if window.timer is not None:
            return "timeout", (window.slot,), window.timer
        if len(window.slot) == 2 and not self.layout.policy.is_fifo:
            return "deliver", window.slot, str(window.ordinal)
        return key_serving(window.slot)

    def add(self, key: Key, window: TimeWindow) -> None:
        schedule = self.schedule if window.tag < self.instant_end else PUNCTUAL
        time, rank, choices = schedule.moment(key, window, max(window.earliest, self.layout.now))
        if window.ordinal and not key[2]:
            ahead = self.last.get(window.slot)
            if ahead is not None and ahead > (time, rank) and ahead[0] <= window.latest:
                time, rank = ahead
            self.last[window.slot] = time, rank
        heappush(self.heap, (time, rank, next(self.serials), key, choices, window))

    def is_pending(self, event: Event, state: SparseState) -> bool:
        window = event[-1]
        if window.timer is not None:
            return (window.timer, 0, window.tag) in state[window.slot].clocks
        if not window.tag:
            return self.unbounded.get(event[3]) is window
        return window.tag in [item.latest for item in state[window.slot]]

    def is_next_in_queue(self, event: Event, state: SparseState) -> bool:
        window = event[-1]
        return bool(not window.ordinal or event[3][2] or state[window.slot][0].latest == window.tag)

    def hold(self, event: Event) -> None:
        self.held.setdefault(event[3][1][-1], []).append(event)

    def release(self, nodes: Iterable[Any]) -> None:
        """Try the held events of these nodes again, before any time passes."""
        for node in nodes:
            for event in self.held.pop(node, ()):
                heappush(self.heap, (self.layout.now, *event[1:]))

    def review(self, state: SparseState) -> None:
        """Take note of a step that may have changed any slot."""
        layout = self.layout
        self.release([*self.held])
        known = self.unbounded
        self.unbounded = {}
        for slot in layout.pending(state):
            if not is_timed_queue(layout, slot):
                key = key_serving(slot)
                self.unbounded[key] = known.get(key) or TimeWindow(0, slot, layout.now, layout.now)
                if key not in known:
                    self.add(key, self.unbounded[key])

    def end_of_held(self) -> int:
        """Return the time until which a held item still counts down."""
        return max((event[-1].latest for each in self.held.values() for event in each), default=0)
