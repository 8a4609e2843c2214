"""Measure the delivery of one of the papers' protocols with a clock (`checker/clock.py`).

Each direction of a link carries one message per hop, and links do not disturb each other. Handlers
take no time, nor does a publisher's link, the noticing of a failed link, or the reversal of the
tree after a merge. So the tree, from which moves are drawn, is the same for all protocols.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.checker.clock import ClockedScript, microseconds
from roamcheck.checker.delivery import PUBLISHERS, DeliveryCounts, Workload
from roamcheck.checker.papers.families.network import RunningBrokers
from roamcheck.checker.papers.families.runs import RunStep, is_timer
from roamcheck.checker.radio_loss import LossModel
from roamcheck.model.papers.radio import why_not_resent
from roamcheck.spec.messages import Frame
from roamcheck.spec.pubsub import Due

from .delivery import LossyRun
from .hunter import Hunter

TIMEOUT_HOPS = 3  # a round trip, and one hop to spare
# A timer that awaits a reply is put off while its link is busy, since the reply may be on its way.
# Steady traffic would starve the timer, so it is put off at most this often.
MAX_POSTPONEMENTS = 8
POSTPONEMENTS_AFTER_LOSS = 1
# Once a timer has left this many messages on a link, timers no longer fire freely. One that sends
# faster than its link carries would build a queue whose cost is quadratic.
LONG_BACKLOG = 200


class ClockedRun(LossyRun, ClockedScript):
    """The run of one seed at one loss rate, for a `TimedWorkload`."""

    def __init__(
        self, hunter: Hunter, workload: Workload, seed: int, loss: LossModel | float
    ) -> None:
        self.postponements: dict[RunStep, int] = {}  # those left to each timer that awaits a reply
        self.fired_at: dict[RunStep, int] = {}
        super().__init__(hunter, workload, seed, loss)

    def play(self) -> None:
        self.follow_script()
        self.add_time_measures()

    def counts(self) -> DeliveryCounts:
        return super().counts()._replace(delay=None)  # that column counts steps

    def is_at_rest(self) -> bool:
        return not (self.enabled or self.queue.times)

    def set_enabled(self, step: RunStep, condition: object) -> None:
        """Schedule or cancel a step. A timer's `condition` is None if the timer does not run."""
        action, u, v = step
        if is_timer(step):
            if condition is None:
                self.queue.cancel(step)
            elif step not in self.queue.times:
                self.start_timer(step)
            return
        RunningBrokers.set_enabled(self, step, condition)
        if not condition:
            self.queue.cancel(step)
        elif action in ("deliver", "acknowledge") and u not in PUBLISHERS and v not in PUBLISHERS:
            self.queue.schedule(step, self.now + self.hop)
        else:
            self.queue.schedule(step, self.now)

    def start_timer(self, step: RunStep) -> None:
        if step[:2] not in self.durations:  # it awaits a reply
            self.postponements[step] = MAX_POSTPONEMENTS
            duration = TIMEOUT_HOPS * self.hop
        else:
            duration = microseconds(self.durations[step[:2]])
            if not duration and self.fired_at.get(step) == self.now:  # else time would stand still
                duration = self.hop
        self.queue.schedule(step, self.now + duration, is_timer=True)

    def update_retransmissions(self, u: str, v: str) -> None:
        """Start the timer of an acknowledged link at a loss, even if the link is busy."""
        for sender, receiver in (u, v), (v, u):
            step = "timeout", sender, receiver
            is_link = sender in self.slots and step[1:] in self.layout.slot
            # Without the channels' slots, the link counts as empty.
            if is_link and not why_not_resent(self.layout, {sender: self.slots[sender]}, step[1:]):
                # The lost message has taken the timer's first hop.
                self.queue.schedule(step, self.now + (TIMEOUT_HOPS - 1) * self.hop)
            else:
                self.queue.cancel(step)

    def take_due(self, key: RunStep) -> None:
        action, u, v = key
        if action == "deliver":
            if not self.transmit(self.position, u, v):
                self.hasten_timers(u, v)
        elif action == "timeout":
            self.go_back(u, v)
        elif not is_timer(key):
            self.take(key)
        elif key[:2] in self.durations or not self.postpone(key):
            self.fired_at[key] = self.now
            self.take(key)
            if any(len(self.slots.get(end, ())) > LONG_BACKLOG for end in self.execution.ends):
                self.free_steps = 0

    def go_back(self, u: str, v: str) -> None:
        """Repeat the unacknowledged frames that u has sent to v, ahead of its unsent frames.

        The model's step appends all unacknowledged frames, since it waits for an empty link. Here
        each loss would then add a copy of the whole backlog to the link.
        """
        step = "deliver", u, v
        queue = self.slots.get((u, v), ())
        has_begun = self.queue.times.get(step, self.now) < self.now + self.hop
        begun, waiting = (queue[:1], queue[1:]) if has_begun else ((), queue)
        line = self.slots[u].line(v)
        acks = [each for each in waiting if type(each) is not Frame]
        unsent = [each for each in waiting if type(each) is Frame and each.number >= line.first]
        sent = line.unacknowledged[: len(line.unacknowledged) - len(unsent)]
        self.slots[u, v] = (*begun, *acks, *replace(line, unacknowledged=sent).frames(), *unsent)
        self.execution.call(u, "noted", Due(v, False))
        self.set_enabled(step, self.slots[u, v])
        self.length += 1

    def postpone(self, timer: RunStep) -> bool:
        """Put off a timer that awaits a reply if its link is busy, and return whether it was."""
        _, u, v = timer
        # As in a check, a frame that the link will repeat is still on its way.
        is_repeating = any(("timeout", *end) in self.queue.times for end in ((u, v), (v, u)))
        backlog = len(self.slots.get((u, v), ())) + len(self.slots.get((v, u), ()))
        if not is_repeating:
            if not (backlog and self.postponements[timer]):
                return False
            self.postponements[timer] -= 1
        self.queue.schedule(timer, self.now + (backlog + 1) * self.hop, is_timer=True)
        return True

    def hasten_timers(self, u: str, v: str) -> None:
        """After a loss between u and v, let their timers wait less for a reply on that link."""
        if not self.layout.framed:
            for timer in (*self.running.get(u, ()), *self.running.get(v, ())):
                if timer[2] in (u, v) and self.postponements.get(timer):
                    self.postponements[timer] = POSTPONEMENTS_AFTER_LOSS
