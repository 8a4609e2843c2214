"""Give a measurement of delivery a clock, so that moves and publications do not wait for rest.

A `ClockedScript` is a discrete-event simulation, whichever protocol it runs. It makes each move at
its time, and measures delays and hand-overs. A subclass executes the protocol, and keeps the
arrivals of its messages and the deadlines of its timers in an `EventQueue`.

Times are whole microseconds, so that sums of hops are exact.
"""

from __future__ import annotations

from abc import abstractmethod
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from heapq import heappop, heappush
from math import inf
from operator import itemgetter
from typing import Any, NamedTuple

from roamcheck.model.compiler.durations import MICROSECONDS

from .delivery import PUBLISHERS, Script, ScriptStep, Workload
from .radio_loss import LossModel

# Timers fire freely until a run has taken this many steps, which takes a few seconds. A periodic
# timer needs them in a long script with few moves.
FREE_STEPS = 50_000
MOVE_KINDS = {"attach": "client-move", "migrate": "migrate", "link-down": "link-down"}  # by action


class Timeline(NamedTuple):
    """The nodes of a run and the times of their moves, as a mobility log gives them."""

    parents: dict[str, str | None]  # of b1, b2, … at the start; all None if the seed draws the tree
    clients: dict[str, str]  # the first broker of s1, s2, …, and of any publisher that is placed
    steps: list[tuple[float, ScriptStep]]  # in order, with their seconds since the start
    seconds: float  # events are published during this time


@dataclass(frozen=True)
class TimedWorkload(Workload):
    """The workload of runs with a clock."""

    hop: float  # the seconds in which one direction of a link carries one message
    # The seeds take these in turn. Without any, a seed draws a script, with one step each second.
    timelines: tuple[Timeline, ...] = field(default=(), hash=False)


def microseconds(seconds: float) -> int:
    return round(seconds * MICROSECONDS)


class EventQueue:
    """The times at which messages arrive and timers fire. Their keys must be comparable.

    At equal times, messages come before timers, so a reply that is just in time stops its timer.
    """

    def __init__(self) -> None:
        self.times: dict[Any, float] = {}
        self.heap: list[tuple[float, bool, Any]] = []  # `pop` skips the entries of cancelled keys

    def schedule(self, key: Any, time: float, is_timer: bool = False) -> None:
        """Add a key, unless it already has a time."""
        if key not in self.times:
            self.times[key] = time
            heappush(self.heap, (time, is_timer, key))

    def cancel(self, key: Any) -> None:
        self.times.pop(key, None)

    def pop(self, end: float) -> tuple[float, bool, Any] | None:
        """Remove and return the first (time, is_timer, key), if it is due by the time `end`."""
        while self.heap and self.heap[0][0] <= end:
            time, _, key = entry = heappop(self.heap)
            if self.times.get(key) == time:
                del self.times[key]
                return entry
        return None


class ClockedScript(Script):
    """The run of one seed with a clock. A subclass calls `follow_script`, and reports arrivals."""

    unit = 1 / MICROSECONDS
    has_timers: bool

    def __init__(self, workload: Workload, seed: int, loss: LossModel | float) -> None:
        assert isinstance(workload, TimedWorkload)
        self.hop = microseconds(workload.hop)
        timelines = workload.timelines
        self.timeline = timeline = timelines[seed % len(timelines)] if timelines else None
        if timeline is not None:
            brokers = len(timeline.parents)
            subscribers = len(timeline.clients.keys() - PUBLISHERS)
            workload = replace(
                workload,
                brokers=range(brokers, brokers + 1),
                subscribers=range(subscribers, subscribers + 1),
            )
        super().__init__(workload, seed, loss)
        if timeline is not None:
            if any(timeline.parents.values()):
                self.first_parents = {**timeline.parents}
            for places in self.first_brokers, self.publishers:
                places.update({c: b for c, b in timeline.clients.items() if c in places})
        self.queue = EventQueue()
        self.position = -1  # of the latest step of the script
        self.step_limit = 0.0  # the `length` from which messages wait for the script's next step
        self.free_steps = FREE_STEPS
        self.firings = Counter[Any]()  # by timer, since the free steps or the script ended
        self.ranks: dict[str, int] = {}  # by event, how many were published before it
        self.left_after: dict[str, int] = {}  # by subscriber, the events before its latest absence
        # By subscriber in a hand-over, when it attached, and the ranks of its missed events.
        self.hand_overs: dict[str, tuple[int, range]] = {}
        self.absences = 0  # those with a publication, after which the subscriber came back
        self.latencies: list[int] = []  # of the hand-overs that were served

    @abstractmethod
    def take_move(self, step: ScriptStep) -> None:
        """Execute a move or a publication."""

    @abstractmethod
    def take_due(self, key: Any) -> None:
        """Execute what has just left the `queue`, and add the steps that this takes to `length`."""

    @abstractmethod
    def judge_rest(self) -> None:
        """Check the properties of quiescent states, if the network is quiescent."""

    def timed_script(self) -> Iterable[tuple[float, ScriptStep]]:
        """Return the steps with their seconds. On a timeline, events come at random times."""
        if self.timeline is None:
            return enumerate(self.script(), 1)
        rng = self.rng
        steps = self.timeline.steps
        events = range(rng.choice(self.workload.events))
        times = sorted(rng.uniform(0, self.timeline.seconds) for _ in events)
        publishers = [p for p in PUBLISHERS if p in self.timeline.clients] or PUBLISHERS
        publications = [("publish", rng.choice(publishers), f"e{n + 1}") for n in events]
        for _, (action, _, _) in steps:
            if action in MOVE_KINDS:
                self.moves_made[MOVE_KINDS[action]] += 1
        return sorted([*steps, *zip(times, publications, strict=True)], key=itemgetter(0))

    def follow_script(self) -> None:
        """Take each step of the script at its time, and then let the network come to rest."""
        allowance = self.max_wait_steps(0, self.has_timers)
        self.step_limit = self.length + allowance + self.free_steps * self.has_timers
        for seconds, step in self.timed_script():
            self.run_until(microseconds(seconds))
            self.judge_rest()
            self.position += 1
            # Unused steps are carried over, since one move may release a long queue.
            self.step_limit = max(self.step_limit, self.length) + allowance
            self.note_move(step)
            self.take_move(step)
            self.run_until(self.now)  # the next move is drawn from the tree that this one leaves
        if self.timeline is not None:
            self.run_until(microseconds(self.timeline.seconds))
        self.is_script_over = True
        self.run_until(inf)
        self.judge_rest()

    def run_until(self, end: float) -> None:
        """Let time pass until `end`, or, if that is infinite, until nothing is due.

        A routing loop, or a timer that never stops, could fill any time with steps. So whatever
        exceeds its limit is put off until after `end`, and the run counts as restless.
        """
        postponed = []
        while (entry := self.queue.pop(end)) is not None:
            time, is_timer, key = entry
            if is_timer and (self.length > self.free_steps or end == inf):
                is_allowed = self.firings[key] < self.max_timeouts(self.position)
                self.firings[key] += is_allowed
            else:
                is_allowed = self.length <= self.step_limit
            if is_allowed:
                self.advance(int(time))
                self.take_due(key)
            else:
                self.is_restless = True
                self.queue.times[key] = inf  # a step can still cancel it, but cannot schedule it
                postponed.append((key, is_timer))
        if end < inf:
            self.advance(int(end))
            for key, is_timer in postponed:
                if self.queue.times.get(key) == inf:
                    self.queue.cancel(key)
                    self.queue.schedule(key, end + 1, is_timer)

    def note_move(self, step: ScriptStep) -> None:
        """Record a publication, or the start or end of a subscriber's absence."""
        action, node, event = step
        if action == "publish":
            self.ranks[event] = len(self.ranks)
            self.published_at[event] = self.now
        elif action == "detach":
            self.hand_overs.pop(node, None)
            self.left_after[node] = len(self.ranks)
        elif action == "attach" and (missed := range(self.left_after[node], len(self.ranks))):
            self.hand_overs[node] = self.now, missed
            self.absences += 1

    def note_arrival(self, subscriber: str, event: str) -> None:
        """Also end the subscriber's hand-over, if the event was published during its absence."""
        super().note_arrival(subscriber, event)
        if subscriber in self.hand_overs:
            attached_at, missed = self.hand_overs[subscriber]
            if self.ranks.get(event, -1) in missed:
                self.latencies.append(self.now - attached_at)
                del self.hand_overs[subscriber]

    def add_time_measures(self) -> None:
        """Add the delays and hand-overs of the finished run to its `measures`."""
        self.add_mean_seconds("delay (s)", self.delays.values())
        self.add_mean_seconds("hand-over (s)", self.latencies)
        self.add_measure("hand-overs served (%)", self.absences, 100 * len(self.latencies))
        self.add_measure("absences with an event per run", 1, self.absences)

    def add_mean_seconds(self, name: str, times: Collection[float]) -> None:
        self.add_measure(name, len(times), sum(times) / MICROSECONDS)
