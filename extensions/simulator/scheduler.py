"""Choose the next step of a simulated run, by giving each pending event a random deadline.

The enabled event with the earliest deadline happens. A queued message gets its deadline when it is
sent, a timer when it starts, and any other event when it becomes enabled.

A *timed* model has its own clock, which counts whole *ticks*. The scheduler advances that clock
whenever the simulated time reaches a multiple of the tick. The model thus sees each time rounded
down, which keeps every delay within the range that the model declares.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Iterator, Mapping, Sequence
from math import floor, inf
from random import Random
from typing import Any

from roamcheck.model.compiler.budget import AT_REST, RENEW, FaultBudget
from roamcheck.model.compiler.faults.time import next_wait
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.interface import Step, StepKind
from roamcheck.model.network import ALL
from roamcheck.nodes.moments import PROPERTIES

from .events import Agenda, EventTable, ScheduledEvent, Timer
from .queues import QueueKey
from .timing import DEFAULT_LATENCY, DIGITS, Span, Timing, sample

MAX_SIMULTANEOUS_STEPS = 10_000  # a run in which time stands still is cut off


class Scheduler:
    """The scheduler of one run."""

    def __init__(self, table: EventTable, timing: Timing, seed: str) -> None:
        self.table = table
        self.timing = timing
        self.rng = Random(seed)
        self.steps = table.model.steps
        self.latency = timing.latency or DEFAULT_LATENCY
        self.now = 0.0
        self.end = timing.most  # when the run is cut off; moves postpone it
        self.simultaneous = 0  # consecutive steps that took no time
        # The events that have already postponed `end`.
        self.moves_made: set[ScheduledEvent] = set()
        self.deadlines: dict[ScheduledEvent, float] = {}  # of the enabled events
        self.arrivals: dict[QueueKey, list[float]] = {}  # of each queue's messages, sorted
        self.timers: dict[Timer, float] = {}  # when each running timer expires
        self.lost = 0  # messages
        # Whether a message could not be lost because the model's allowed losses were used up.
        self.has_spent_losses = False

    def choose(self, agenda: Agenda) -> int | None:
        """Advance the time and return the next step, or None if the run is over.

        A step is returned as its index. The event with the earliest deadline happens, and ties are
        broken at random. In a timed model, a clock tick that is due no later comes first.
        """
        self.track_messages(agenda.queues)
        self.track_timers(agenda.timers)
        self.deadlines = {event: self.deadline(event, agenda) for event in agenda.events}
        # While the nodes are idle, let time pass only if an event such as a move is still to come,
        # or if a property reads the clock.
        is_watched = self.deadlines or self.table.clock_readers >= PROPERTIES
        is_idle = is_watched and self.table.idle_step in agenda.enabled
        tick_step = self.table.idle_step if is_idle else self.table.tick_step
        tick = self.next_tick() if tick_step in agenda.enabled else inf
        time = min([tick, *self.deadlines.values()])
        self.simultaneous = self.simultaneous + 1 if time <= self.now else 0
        if time == inf or time > self.end or self.simultaneous > MAX_SIMULTANEOUS_STEPS:
            return None
        self.now = max(self.now, time)
        if time == tick:
            return tick_step
        earliest = [event for event, due in self.deadlines.items() if due == time]
        return self.take(self.pick(earliest), agenda)

    def further_ticks(self, agenda: Agenda) -> Iterator[float]:
        """Advance the time over the ticks that must follow a chosen tick, and yield their times.

        These ticks end before the next event is due, and when one of the model's counters reaches
        0. Only that can enable a step or change a property, unless the model reads the clock.
        """
        count = 0 if self.table.clock_readers else next_wait(agenda.state) - 1
        last = min([self.end, *self.deadlines.values()])
        for _ in range(count):
            if (time := self.next_tick()) > last:
                return
            self.now = time
            yield time

    def take(self, event: ScheduledEvent, agenda: Agenda) -> int:
        """Make `event` happen: pick one of its steps, and return the step's index.

        The deadlines of the event and of the timers that the step restarts are removed. With
        probability `timing.loss`, a delivery is replaced by the step that loses its message, if
        that is enabled.
        """
        index = self.pick(agenda.events[event])
        del self.deadlines[event]
        if event.timer is not None:
            self.timers.pop(event.timer, None)
        if event.queue is not None:
            del self.arrivals[event.queue][0]
        if self.extends_run(event, self.steps[index]):
            self.moves_made.add(event)
            self.end = self.now + self.timing.most
        loss = self.table.losses.get(index)
        if loss is not None and loss not in agenda.enabled:
            self.has_spent_losses |= self.lost > 0
        elif loss is not None and self.rng.random() < self.timing.loss:
            index = loss
            self.lost += 1
        for timer in self.table.restarted_timers(agenda, index, event.timer):
            self.timers.pop(timer, None)
        return index

    def extends_run(self, event: ScheduledEvent, step: Step) -> bool:
        """Return whether `step` postpones the run's time limit.

        An action of the environment postpones it the first time that it happens. Faults and
        recoveries postpone it if the model limits their number. Both are finite, so every run ends.
        """
        arguments = dict(step.arguments)
        layout = self.table.layout
        if "budget" in arguments and isinstance(layout, NetworkLayout):
            place = [arguments[role] for role in ("who", "a", "b") if role in arguments]
            return FaultBudget(layout.net, arguments["budget"]).limit(*place) < ALL
        return step.kind is StepKind.ENVIRONMENT and event not in self.moves_made

    def pick[T](self, options: Sequence[T]) -> T:
        return self.rng.choice(options) if len(options) > 1 else options[0]

    def after(self, delay: float) -> float:
        """Return the current time plus `delay`.

        In a timed model the sum is rounded, so that float errors cannot make it miss a tick.
        """
        return round(self.now + delay, DIGITS) if self.table.tick else self.now + delay

    def next_tick(self) -> float:
        """Return the first multiple of the tick after the current time."""
        count = floor(self.now / self.table.tick)
        while (time := round(count * self.table.tick, DIGITS)) <= self.now:
            count += 1
        return time

    def track_messages(self, lengths: Mapping[QueueKey, int]) -> None:
        """Schedule the new messages, and forget those that vanished with their link.

        `lengths` holds the number of messages now in each queue.
        """
        known, self.arrivals = self.arrivals, {}
        for queue, length in lengths.items():
            # A TCP connection's key changes when the receiver learns of the connection. Carry the
            # arrival times over from the provisional key.
            former = (q for q in known if q.is_provisional and q.channel == queue.channel)
            key = queue if queue in known else next((q for q in former if q not in lengths), queue)
            times = known.pop(key, [])
            del times[length:]
            while len(times) < length:
                time = self.after(sample(self.latency, self.rng))
                # FIFO: a message cannot overtake the previous one.
                if times and queue.message is None:
                    time = max(time, times[-1])
                insort(times, time)
            self.arrivals[queue] = times

    def track_timers(self, durations: Mapping[Timer, Span]) -> None:
        """Start the newly listed timers, and stop those that are no longer listed."""
        running, self.timers = self.timers, {}
        for timer, (low, high) in durations.items():
            if timer not in running:
                running[timer] = self.after(low if low == high else sample((low, high), self.rng))
            self.timers[timer] = running[timer]

    def deadline(self, event: ScheduledEvent, agenda: Agenda) -> float:
        """Return when an enabled event is due, drawing a delay if it has just become enabled."""
        if event.queue is not None:
            return self.arrivals[event.queue][0]
        if event.timer is not None:
            # A timer whose duration is unknown fires at once.
            return self.timers.get(event.timer, self.now)
        if event in self.deadlines:
            return self.deadlines[event]
        return self.after(self.delay(self.steps[agenda.events[event][0]], agenda.state))

    def delay(self, step: Step, state: tuple[Any, ...]) -> float:
        """Draw the time from a step's becoming enabled until it happens."""
        timing = self.timing
        match step.action:
            case "notice" | "connection timeout":
                return sample(timing.notice, self.rng)
            # Opening or closing a link has a deadline, `latest` ticks from now. The other end must
            # learn of a new connection by then too.
            case "relink" | "learn" if self.table.tick and step.serves is not None:
                remaining: float = min(item.latest for item in state[step.serves]) * self.table.tick
                return min(sample(self.latency, self.rng), remaining)  # the request may have waited
            case "timeout":
                return timing.retry
            case "period":
                return timing.period
            # Half of a heartbeat period.
            case "half":
                return timing.period / 2
        if step.action == RENEW or AT_REST in step.arguments:
            return 0  # these steps wait for an idle state, and must not miss a brief one
        if step.kind in (StepKind.ENVIRONMENT, StepKind.MAY):
            return self.rng.uniform(0, timing.moves)
        return sample(self.latency, self.rng)
