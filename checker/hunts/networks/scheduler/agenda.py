"""Keep the future events of a run with simulated time, in a heap ordered by time.

An event is a timer, a queued message, or work for which the model sets no time limit (such as
noticing a failed link).

A step may cancel a timer or message without reporting it. So each has a *tag*, a unique number that
is stored both in its event and in the state. An event that reaches the top of the heap is dropped
if the state no longer has its tag.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from heapq import heappop, heappush
from itertools import count
from typing import Any

from roamcheck.checker.hunts.networks.execution.actions import Key, key_serving
from roamcheck.checker.hunts.networks.sparse.layout import SparseLayout
from roamcheck.checker.hunts.networks.sparse.slots import SparseState
from roamcheck.checker.hunts.networks.sparse.tagged_clock import TaggedClock, TimeWindow
from roamcheck.model.compiler.faults.time import is_timed_queue

from .schedules import MaximalDelays

# An event is (time, rank for ties, serial number, step, choices, time window). It is a plain tuple,
# since a run makes two for each step.
Event = tuple[int, float, int, Key, tuple[int, ...], TimeWindow]
MAXIMAL_DELAYS = MaximalDelays()
# After this many events per node at one instant, delays are no longer drawn at random, since delays
# of 0 could stop the clock.
INSTANT_EVENTS = 100


def queue_of(key: Key, slot: Any, state: SparseState) -> Any:
    if key[0] != "read":
        return state[slot]
    connections = state["ended", *key[1]]
    return next((each.messages for each in connections if each.number == int(key[2])), ())


def is_in_line(key: Key, window: TimeWindow) -> bool:
    """Return whether a queued event must wait for the earlier events of its queue."""
    if not window.ordinal:
        return False
    is_unordered = key[0] == "learn" or (key[0] == "deliver" and key[2])
    return not is_unordered


class Agenda:
    def __init__(self, clock: TaggedClock) -> None:
        self.clock = clock
        self.layout: SparseLayout = clock.layout
        self.schedule = MAXIMAL_DELAYS
        self.heap: list[Event] = []
        self.serials = count()
        self.next_tag = 1  # the first tag that has no event yet
        self.held: dict[str, list[Event]] = {}  # by node, the events that were due but disabled
        self.unbounded: dict[Key, TimeWindow] = {}  # the work for which the model sets no time
        self.dormant: list[Event] = []  # the unbounded events that are disabled in this state
        self.moved: set[tuple[Key, int]] = set()  # the tags that were found in another TCP queue
        self.last: dict[Any, tuple[int, float]] = {}  # the latest moment on each FIFO queue
        # Events from this tag on get fixed delays, until the clock advances.
        self.instant_end = INSTANT_EVENTS * len(self.layout.nodes)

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
        schedule = self.schedule if window.tag < self.instant_end else MAXIMAL_DELAYS
        earliest = max(self.layout.now, window.earliest)
        time, rank, choices = schedule.moment(key, window, earliest)
        if is_in_line(key, window):
            ahead = self.last.get(window.slot)
            if ahead is not None and ahead > (time, rank) and ahead[0] <= window.latest:
                time, rank = ahead
            self.last[window.slot] = time, rank
        heappush(self.heap, (time, rank, next(self.serials), key, choices, window))

    def is_pending(self, event: Event, state: SparseState) -> bool:
        _, _, _, key, _, window = event
        if window.timer is not None:
            return (window.timer, 0, window.tag) in state[window.slot].clocks
        if not window.tag:
            return self.unbounded.get(key) is window
        queue = queue_of(key, window.slot, state)
        if queue and queue[0].latest == window.tag:  # nearly always
            return True
        return any(item.latest == window.tag for item in queue)

    def is_next_in_queue(self, event: Event, state: SparseState) -> bool:
        _, _, _, key, _, window = event
        if not is_in_line(key, window):
            return True
        return bool(queue_of(key, window.slot, state)[0].latest == window.tag)

    def put_off(self, event: Event, time: int) -> None:
        heappush(self.heap, (time, *event[1:]))

    def hold(self, event: Event) -> None:
        if event[-1].tag:
            self.held.setdefault(event[3][1][-1], []).append(event)
        else:
            del self.unbounded[event[3]]
            self.dormant.append(event)

    def wake(self) -> None:
        """Retry the disabled (`dormant`) events now, since any step may have enabled them."""
        for event in self.dormant:
            self.unbounded[event[3]] = event[-1]
            heappush(self.heap, (self.layout.now, *event[1:]))
        self.dormant.clear()

    def redraw(self, keys: Iterable[Key], delay: int = 0) -> None:
        """Reschedule the `unbounded` events `keys`, for at least `delay` from now."""
        time = self.layout.now + delay
        for key in keys:
            self.unbounded[key] = replace(self.unbounded[key], earliest=time, latest=time)
            self.add(key, self.unbounded[key])

    def release(self, nodes: Iterable[Any]) -> None:
        """Retry these nodes' events that were due but disabled, before any time passes."""
        for node in nodes:
            for event in self.held.pop(node, ()):
                heappush(self.heap, (self.layout.now, *event[1:]))

    def review(self, state: SparseState, work: Iterable[Any]) -> None:
        """Update the agenda from all pending `work`, after a step that may have changed
        anything.
        """
        layout = self.layout
        self.release([*self.held])
        known = self.unbounded
        self.unbounded = {}
        self.dormant.clear()
        for slot in work:
            if is_timed_queue(layout, slot) or slot[0] == "read":
                if layout.lanes > 1:
                    self.find_moved(state, slot)
            else:
                key = key_serving(slot)
                self.unbounded[key] = known.get(key) or TimeWindow(0, slot, layout.now, layout.now)
                if key not in known:
                    self.add(key, self.unbounded[key])

    def find_moved(self, state: SparseState, slot: Any) -> None:
        """Schedule the items that have moved into the TCP queue `slot` from another queue.

        They must be searched for, since they carry old tags. For example, a message keeps its tag
        when its connection ends.
        """
        key = key_serving(slot)
        for item in queue_of(key, slot, state):
            window = self.clock.windows[item.latest]
            if window.slot != slot and (key, window.tag) not in self.moved:
                self.moved.add((key, window.tag))
                self.add(key, replace(window, slot=slot))

    def end_of_held(self) -> int:
        """Return the latest deadline among the `held` events, or 0."""
        return max((event[-1].latest for each in self.held.values() for event in each), default=0)
