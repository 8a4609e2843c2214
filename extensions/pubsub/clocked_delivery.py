"""Measure the delivery of a user's publish/subscribe protocol with a clock (`checker/clock.py`).

As for the papers' protocols, each direction of a link carries one message per hop, and all else
takes no time. The hop replaces the model's `latency`, and timers last their longest time.

The model's state already holds its messages and timers. So the `EventQueue` only says when to look
at them: it has the time of the next turn, and of each node's next timeout.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import Any

from roamcheck.checker.clock import ClockedScript, microseconds
from roamcheck.checker.delivery import ScriptStep
from roamcheck.model.compiler.layout import ENVIRONMENT_SLOT

from . import environment as env
from .delivery import PubSubRun, Timer
from .lossy_network import is_announced
from .nodes import JUDGE

type Due = tuple[str, str, int]  # an action, its node, and for "announce" the time of the departure
TURN: Due = "turn", "", 0
LEAD_TIME = microseconds(1)  # how long before a hand-over the subscriber is told, if it is
# Timers wait while a link has this many messages more than the run has events. A timer that sends
# faster than its link carries would otherwise build a queue whose cost is quadratic.
MAX_BACKLOG = 1000
PERIODIC_STEPS = 200  # per second of a log: timers that are declared periodic run throughout it


class ClockedPubSubRun(PubSubRun, ClockedScript):
    """The run of one seed at one loss rate, for a `TimedModelWorkload`."""

    has_begun = False  # whether the first subscriptions have spread
    is_ending = False  # whether the script and the pause after it are over

    def play(self) -> None:
        self.has_begun = True
        self.began_at = self.layout.now  # the model's time, which also counts the first pause
        self.has_timers = bool(self.running.timer_nodes)
        self.arrives_at: dict[int, int] = {}  # by a message's tag, in the model's time
        self.deferred_timers: set[int] = set()  # their tags, until the next step
        self.next_timers: dict[str, Timer] = {}  # by node
        self.tally_state: object = None
        self.noted = 0  # how many of the tally's `recent` deliveries have their delay
        if self.periodic and self.timeline is not None:
            self.free_steps += round(PERIODIC_STEPS * self.timeline.seconds)
        self.schedule(has_stepped=True)
        self.follow_script()
        self.add_time_measures()

    def advance(self, time: int) -> None:
        super().advance(time)
        self.layout.now = self.began_at + time

    def run_until(self, end: float) -> None:
        """Let time pass. After the script, periodic timers stop once the pause is over."""
        if end == inf:
            super().run_until(self.now + microseconds(self.pause))
            self.is_ending = True
            self.silences.clear()
            self.schedule(has_stepped=False)
        super().run_until(end)

    def judge_rest(self) -> None:
        """Check nothing, since a model is measured without its properties."""

    # ---- the environment -------------------------------------------------------------------------

    def timed_script(self) -> Iterable[tuple[float, ScriptStep]]:
        script = super().timed_script()
        if is_announced(self.model):
            script = self.with_announcements(script)
        # A drawn step depends on the moves before it, so only a timeline can be read ahead.
        return script if self.timeline is None else [*script]

    def with_announcements(
        self, script: Iterable[tuple[float, ScriptStep]]
    ) -> Iterator[tuple[float, ScriptStep]]:
        """Yield the script, and schedule an announcement before each departure."""
        attached_at: dict[str, int] = {}
        for seconds, step in script:
            action, node, _ = step
            time = microseconds(seconds)
            if action == "attach":
                attached_at[node] = time
            elif action == "detach":
                early = max(time - LEAD_TIME, attached_at.get(node, 0) + 1)
                self.queue.schedule(("announce", node, time), early)
            yield seconds, step

    def announce(self, subscriber: str) -> None:
        if self.running.state[ENVIRONMENT_SLOT].client(subscriber).phase == "attached":
            self.move(env.announce, subscriber)

    def take_move(self, step: ScriptStep) -> None:
        if step[0] == "detach" and is_announced(self.model):
            self.announce(step[1])  # if its stay was too short to be told earlier
            self.move(env.depart, step[1])
        else:
            self.perform(self.position, step)
        self.schedule(has_stepped=True)

    def collect(self, words: Iterable[tuple[str, Any]]) -> None:
        """Collect the deliveries up to a move, which has emptied the tally's `recent`."""
        words = [*words]
        super().collect(words)
        self.note_arrivals(words)
        self.noted = 0

    def note_arrivals(self, words: Iterable[tuple[str, Any]]) -> None:
        for subscriber, event in words:
            if isinstance(event, str) and event in self.origins:
                self.note_arrival(subscriber, event.partition(":")[0])

    # ---- messages and timers ---------------------------------------------------------------------

    def take_due(self, key: Due) -> None:
        action, node, departure = key
        before = self.length
        if key == TURN:
            self.take_turn(self.position)
        elif action == "timeout":
            timer = self.next_timers[node]
            if not self.fire(timer):
                self.deferred_timers.add(timer.tag)
        elif self.now <= departure:
            self.announce(node)
        self.schedule(has_stepped=self.length > before)

    def schedule(self, has_stepped: bool) -> None:
        """Bring the delays and the queue up to date. After a step, another may be due at once."""
        times = [self.next_arrival(*link) - self.began_at for link in self.busy_links()]
        if has_stepped:
            times.append(self.now)
            self.deferred_timers.clear()
            if self.tally_state is not self.running.state[JUDGE].node:
                self.tally_state = self.running.state[JUDGE].node
                recent = self.tally_node().recent
                self.note_arrivals(recent[self.noted :])
                self.noted = len(recent)
        if (time := min(times, default=inf)) < self.queue.times.get(TURN, inf):
            self.queue.cancel(TURN)
            self.queue.schedule(TURN, time)
        self.schedule_timers()

    def schedule_timers(self) -> None:
        """Give each node with a running timer the deadline of its first."""
        before, self.next_timers = self.next_timers, {}
        timers = sorted(self.timers())
        most = MAX_BACKLOG + len(self.origins)
        if timers and any(len(self.running.state[link]) > most for link in self.busy_links()):
            self.is_restless = True
            timers = []
        for timer in timers:
            is_stopped = self.is_ending and not self.is_awaited(timer)
            if not is_stopped and timer.tag not in self.deferred_timers:
                self.next_timers.setdefault(timer.key[1][0], timer)
        for node, timer in before.items():
            if self.next_timers.get(node) != timer:
                self.queue.cancel(("timeout", node, 0))
        for node, timer in self.next_timers.items():
            time = max(timer.deadline - self.began_at, self.now)
            self.queue.schedule(("timeout", node, 0), time, is_timer=True)

    def next_arrival(self, u: str, v: str) -> float:
        """Give the new messages from u to v their times, and return the first that is to come."""
        messages = self.running.state[u, v]
        known = len(messages)
        while known and messages[known - 1].latest not in self.arrives_at:
            known -= 1
        time = self.layout.now
        if known:
            time = max(time, self.arrives_at[messages[known - 1].latest])
        for item in messages[known:]:
            time += 0 if u == v or u in self.relays else self.hop
            self.arrives_at[item.latest] = time
        times = (self.arrives_at[item.latest] for item in messages)
        return next((time for time in times if time > self.layout.now), inf)

    def arrival(self, sender: str, item: Any) -> int:
        if not self.has_begun:  # the first subscriptions spread as they do without a clock
            return super().arrival(sender, item)
        # A message that was sent in this turn has no time yet, and waits for a later turn.
        return self.arrives_at.get(item.latest, self.layout.now + 1)
