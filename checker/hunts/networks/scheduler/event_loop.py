"""Advance a random run with simulated time, by firing timers and delivering messages in order.

The `Agenda` holds the future events.
"""

from __future__ import annotations

from math import inf

from roamcheck.checker.hunts.networks.execution.actions import Key
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.monitors.properties import Part
from roamcheck.checker.hunts.networks.runs import WAIT, Ending, GraphStep
from roamcheck.model.compiler.faults.time import next_wait

from .agenda import Agenda, Event
from .interference import Interference
from .timeline import Timeline

# For each action that tells a node of a disconnect (link or TCP), the peer's index in `nodes`.
PEER_INDEX = {"notice": 1, "end": 0}


class EventLoop:
    def __init__(self, running: RunningNetwork, interference: Interference) -> None:
        assert running.layout.clock is not None
        self.running = running
        self.layout = running.layout
        self.judgement = running.judgement
        self.clock = running.layout.clock
        self.interference = interference
        self.agenda = Agenda(self.clock)
        self.timeline = Timeline(running, self.agenda)
        self.move_times = [0]  # the time of each move, after a 0 for the start
        self.is_detected = False  # whether the nodes have noticed all moves so far
        self.late_notices: set[int] = set()  # the serials of notices that `later_notice` has seen
        # The step count after the latest disturbance or random choice. A cycle cannot begin
        # earlier.
        self.repeatable_from = 0
        self.draws: dict[Key, int] = {}  # for each step with choices, its latest position
        running.listener = self.note_step
        self.agenda.review(running.state, running.pending())
        self.timeline.judge()

    def note_step(self, changed: set[Part], visible: set[Part]) -> None:
        """Update the agenda and the timeline after any step, including the driver's moves."""
        running = self.running
        step = running.steps[-1]
        agenda = self.agenda
        if step.choices:
            self.repeatable_from = len(running.steps)
        if step.is_move or (agenda.unbounded and step[:3] in agenda.unbounded):
            self.note_disturbance(step)
        if self.layout.acting is None:
            agenda.review(running.state, running.pending())
        else:
            if agenda.dormant:
                agenda.wake()
            if agenda.held:
                agenda.release(changed)
        if running.monitors.lasting:
            self.timeline.note_step(visible)
        if step.choices and running.has_draws and self.judgement.unproved is None:
            self.note_draw(step)

    def note_draw(self, step: GraphStep) -> None:
        """Ask for a search for a trap if a step draws again while a liveness property is unmet.

        Random delays keep a state from repeating, so this stands in for a cycle. It is no reason
        for a suspicion: the run's ending reports a property that stays unmet.
        """
        position = len(self.running.steps)
        earlier = self.draws.setdefault(step[:3], position)
        failures = (
            *self.timeline.lapses.after(earlier),
            *self.running.monitors.endless_failures(earlier),
        )
        if earlier < position and failures:
            self.running.note_unproved(failures, is_suspicious=False)
        self.draws[step[:3]] = position

    def note_disturbance(self, step: GraphStep) -> None:
        self.timeline.disturbed = step.time
        if step.is_move:
            self.move_times.append(step.time)
        # Restart the wait for convergence after a move, and until all moves have been noticed.
        # Later disconnects do not restart it, or a protocol that keeps closing links would never be
        # judged.
        if step.is_move or not self.is_detected:
            self.is_detected = False
            self.timeline.lapses.restart(step.time, len(self.running.steps))
            self.repeatable_from = len(self.running.steps)

    def running_durations(self, node: str | None = None) -> list[int]:
        """Return the durations of the running timers of `node`, or of all nodes."""
        tags = (
            tag
            for name in self.running.timer_nodes
            if node in (None, name)
            for _, _, tag in self.running.state[name].clocks
        )
        return [duration for tag in tags if (duration := self.clock.windows[tag].duration)]

    def run_until(self, time: float, rank: float, max_steps: int) -> None:
        """Serve the events before (`time`, `rank`), and advance the clock to `time`.

        If no event is left, the clock advances only if the model reads it.
        """
        running = self.running
        while not self.judgement.ending and len(running.steps) < max_steps:
            event = self.agenda.first(running.state)
            if event is None:
                self.rest()
                if time < inf and self.layout.reads_clock():
                    self.timeline.wait_until(int(time), is_at_rest=True)
                return
            if event[0] > self.layout.now and running.wants_renewal():
                self.renew()
                if self.agenda.first(running.state) is not event:
                    continue
            if event[:2] >= (time, rank):
                self.timeline.wait_until(int(time))
                return
            self.timeline.wait_until(event[0])
            self.serve(event)

    def serve(self, event: Event) -> None:
        """Serve the first event of the agenda, whose time has come."""
        running = self.running
        agenda = self.agenda
        agenda.pop()
        _, _, _, key, choices, window = event
        running.is_cut_off = False
        if not window.tag and key[0] in PEER_INDEX and (time := self.later_notice(event)):
            agenda.put_off(event, time)
        elif not agenda.is_next_in_queue(event, running.state):
            agenda.hold(event)
        elif (self.interference.is_active() and self.strike(event)) or running.attempt(
            key, choices
        ):
            # Reschedule the event if it is still pending: a duplicate stays in flight, and a
            # request may take several steps.
            if self.layout.acting is None and agenda.is_pending(event, running.state):
                agenda.add(key, window)
        elif running.is_cut_off:  # time cannot pass without this step
            self.timeline.give_up(Ending.CONSTRAINT)
        else:
            agenda.hold(event)

    def later_notice(self, event: Event) -> int | None:
        """Return the time to which to postpone a node's notice of a disconnect, or None.

        A notice is postponed at most once, and only if the peer already knows.
        """
        _, _, serial, (action, ends, _), _, window = event
        if any(key[:2] == (action, ends[::-1]) for key in self.agenda.unbounded):
            return None
        # Postpone only once: a peer timer that backs off could justify delays forever.
        if serial in self.late_notices:
            return None
        peer = ends[PEER_INDEX[action]]
        self.late_notices.add(serial)
        return self.agenda.schedule.later_notice(window, self.running_durations(peer))

    def strike(self, event: Event) -> bool:
        """Perhaps lose or duplicate a message that is due."""
        running = self.running
        _, _, _, (action, channel, ordinal), choices, window = event
        if action != "deliver":
            return False

        def kind() -> str:
            return running.kind_of(
                next(m for m in running.state[channel] if m.latest == window.tag)
            )

        def attempt(fault: str) -> bool:
            # On a FIFO channel, choice 0 of "lose" drops the message at the head.
            return running.attempt((fault, channel, ordinal), (0,) if fault == "lose" else choices)

        return self.interference.strike(channel, kind, attempt)

    def lose_queued(self, channel: tuple[str, ...], position: int) -> bool:
        """Lose a message behind the head of a FIFO channel, if its least latency has passed."""
        queue = self.running.state[channel]
        if position >= len(queue) or self.layout.policy.has_random_losses:
            return False
        is_ready = self.clock.windows[queue[position].latest].earliest <= self.layout.now
        return is_ready and self.running.attempt(("lose", channel, ""), (position,))

    def rest(self) -> None:
        """Advance the clock to the last deadline of any deferred message, then check quiescence.

        This is where the `when_quiescent` properties are called.
        """
        running = self.running
        # A deferred delivery advances the clock but records no step. So record a WAIT step, which
        # gives the trace the same time.
        if (time := self.agenda.end_of_held()) > (running.steps[-1].time if running.steps else 0):
            self.timeline.wait_until(time)
            if not running.has_ended:
                running.steps.append(GraphStep(WAIT, time=self.layout.now))
        running.catch_up()
        if not running.has_ended:
            self.judgement.watch(running.monitors.at_rest, running.state)
            self.renew()

    def renew(self) -> None:
        if self.running.wants_renewal() and self.is_resting():
            self.running.renew()

    def is_resting(self) -> bool:
        running = self.running
        if self.agenda.unbounded:
            return False
        slots = running.state.pending()
        event = self.agenda.first(running.state)
        if slots and event is not None and event[0] <= self.layout.now:
            return False
        return not any(next_wait([self.clock.with_counters(n, running.state[n])]) for n in slots)
