"""Decide when a test run with simulated time may stop, and whether it has passed.

Periodic timers can keep a run from becoming quiescent, and a growing sequence number can keep it
from repeating a state. So a run passes once its properties have held for long enough. A property
that stays false for too long is *suspected*: reported without proof.

In a *round*, every timer can fire. It lasts as long as the longest timer, or as a message takes to
cross the network if that is longer. A *span* is 8 rounds or more. It grows with the network, since
news may travel one hop per round.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace
from math import inf

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS
from roamcheck.checker.hunts.networks.pauses import RECOVERY_FACTOR
from roamcheck.checker.hunts.networks.runs import INCOMPLETE, Ending, GraphStep
from roamcheck.nodes.moments import PROPERTIES

from .event_loop import EventLoop
from .limits import Limits

SPAN_ROUNDS = 8  # an expiry usually takes three or four periods; this is twice that
NODES_PER_ROUND = 4  # a span gains one round per this many nodes
# The spans after which a false property is suspected. A distance vector that counts to 64, by one
# per round, needs fewer.
SUSPECT_SPANS = 16
# After this many steps, fewer rounds suffice for a suspicion. Otherwise a busy network would reach
# its step limit first, and report nothing.
SUSPECT_STEPS = 25_000  # a quarter of the usual step limit
# A run also passes once its properties have held for `HOLD_STEPS * rounds * nodes` steps. Time
# alone can be too slow: with an hour's lease, a span has 28,800 one-second beacons per node.
HOLD_STEPS = 300
# After `EAGER_COMPARISONS` distinct states, some counter is probably growing. The search for a
# cycle then compares only one state in `LAZY_COMPARISONS`.
EAGER_COMPARISONS = 24
LAZY_COMPARISONS = 8


class TimedEnding:
    def __init__(self, events: EventLoop, limits: Limits) -> None:
        running = events.running
        self.running = running
        self.monitors = running.monitors
        self.judgement = running.judgement
        self.layout = running.layout
        self.events = events
        self.agenda = events.agenda
        self.clock = events.clock
        self.timeline = events.timeline
        self.lapses = events.timeline.lapses

        self.limits = limits
        self.rounds = limits.rounds
        self.patience = limits.patience
        self.size = len(self.layout.nodes)
        self.span_rounds = SPAN_ROUNDS + self.size // NODES_PER_ROUND
        self.seen: dict[Hashable, int] = {}  # each compared state, and its step number
        self.chances = 0  # how often a state could have been compared

    def settle(self, max_steps: int) -> None:
        """Finish the run. Even at a limit, it may pass if its properties have long held."""
        self.run_to_end(max_steps)
        has_held = self.events.is_detected and self.has_held_for_long() and not self.owes_time()
        if self.judgement.ending in INCOMPLETE and has_held:
            self.judgement.judged.update(self.monitors.lasting)
            owes_response = self.monitors.responses.awaits_response(len(self.running.steps))
            if not self.monitors.needs_rest and not owes_response:
                self.monitors.note_settled()
                self.judgement.accept_as_held()

    def run_to_end(self, max_steps: int) -> None:
        """Run until no event is left, a state repeats, or the properties pass or are suspected."""
        running = self.running
        agenda = self.agenda
        agenda.schedule.note_end_of_faults()
        running.stop_faults()
        due = running.due_moves()
        anchor = None  # states are compared each time this step recurs
        anchor_time = -inf
        # If a property needs quiescence and the run never gets there, only a cycle decides it. So
        # the second half of the steps has no random times, which lets a state repeat.
        halfway = (len(running.steps) + max_steps) // 2
        usual_steps = max_steps
        while not self.judgement.ending:
            if len(running.steps) >= max_steps == usual_steps:
                max_steps += self.steps_to_time_limit()
            if len(running.steps) >= max_steps:
                break
            if self.monitors.needs_rest and len(running.steps) >= halfway:
                agenda.schedule.stop_drawing()
            running.is_cut_off = False
            if self.layout.acting is None:  # a crash may have interrupted the latest step
                due = running.due_moves()
            if due and any(map(running.attempt, due)):
                continue
            if running.is_cut_off:
                return self.timeline.give_up(Ending.CONSTRAINT)
            if (event := agenda.first(running.state)) is None:
                self.events.rest()
                if self.layout.learned.clock_readers >= PROPERTIES and not running.is_cut_off:
                    self.timeline.wait_at_end()
                return running.end_at_rest()
            time = event[0]
            if time > self.layout.now:
                if not agenda.unbounded:
                    self.events.is_detected = True
                    self.end_if_decided(compares=anchor_time == self.layout.now)
                    if running.has_ended:  # `watch_cycle` may have served the event
                        break
                self.timeline.wait_until(time)
            if event[3] == anchor or time - anchor_time > self.round_time():
                anchor = event[3]
                anchor_time = time
            self.events.serve(event)
        return self.timeline.give_up(Ending.STEP_LIMIT)  # no effect if the run has ended

    def steps_to_time_limit(self) -> int:
        """Return the extra steps with which a passing run can outlast a stated `time_limit`."""
        now = self.layout.now
        if not (now and self.owes_time()) or self.lapses.current or self.monitors.needs_rest:
            return 0
        end = self.lapses.good_time + self.timeline.clock_wait_limit() + self.round_time()
        return self.limits.extra_steps(end - now, len(self.running.steps) / now)

    def round_time(self) -> int:
        return max(self.clock.longest, self.clock.latency[1] * self.size)

    def end_if_decided(self, compares: bool) -> None:
        running = self.running
        now = self.layout.now
        if now < self.agenda.schedule.regular_from:
            self.seen.clear()
        elif compares and running.steps and running.steps[-1].time == now:
            self.look_for_cycle()
        if compares and self.patience is None and self.suspects(haste=2):
            self.agenda.schedule.stop_drawing()  # a cycle would turn the suspicion into a proof
        if running.has_ended or not (self.has_held() or self.suspects()):
            return
        self.timeline.judge()  # in a large network, the last check may be some steps old
        if running.has_ended:
            return
        if self.has_held():
            self.monitors.note_settled()
            running.end(Ending.HELD if self.has_held_for_long() else Ending.BRIEF)
        elif suspects := self.suspects():
            self.judgement.fail(*(replace(failure, is_suspected=True) for failure in suspects))

    def look_for_cycle(self) -> None:
        running = self.running
        if self.layout.reads_clock():  # equal nodes at different times are no cycle
            return
        if self.seen and next(iter(self.seen.values())) < self.events.repeatable_from:
            self.seen.clear()
        self.chances += 1
        if len(self.seen) < EAGER_COMPARISONS or not self.chances % LAZY_COMPARISONS:
            position = self.seen.setdefault(running.form(), len(running.steps))
            if position < len(running.steps):
                self.close_cycle(position)

    def has_held(self) -> bool:
        if self.lapses.current or not self.is_long_enough():
            return False
        return self.monitors.responses.may_end(len(self.running.steps))

    def is_long_enough(self) -> bool:
        lapses = self.lapses
        time = self.layout.now - lapses.good_time
        if self.patience is not None:
            return time >= self.patience.hold
        steps = len(self.running.steps) - lapses.good_position
        if self.monitors.needs_rest or self.owes_time():
            return False
        if steps >= HOLD_STEPS * self.rounds * self.size:
            return True
        rounds = SPAN_ROUNDS + self.rounds - USUAL_ROUNDS
        if not self.clock.longest or time < rounds * self.round_time():
            return False
        # Allow one more round after a deadline on a node's clock, so that a timer can notice it.
        return time >= self.timeline.clock_wait_limit() + self.round_time()

    def owes_time(self) -> bool:
        """Return whether the user has set a `time_limit` that has yet to pass."""
        if not self.timeline.has_stated_limit():
            return False
        return self.layout.now - self.lapses.good_time < self.timeline.clock_wait_limit()

    def suspects(self, haste: int = 1) -> list[Failure]:
        """Return a suspected failure for each property that has been unmet for too long.

        With `haste=2`, elapsed time and steps count double, which predicts upcoming suspicions.
        """
        lapses = self.lapses
        found = []
        time = lapses.good_time - lapses.fault_free_time
        steps = lapses.good_position - lapses.fault_free_position
        is_hasty = self.patience is not None and self.patience.spans is not None
        has_deadline = self.timeline.within < inf
        if (is_hasty or not has_deadline) and self.is_overdue(haste * time, haste * steps):
            found += lapses.after(lapses.good_position - 1)
        for prop in self.monitors.responses.properties:
            if prop.open:
                position, time = max(
                    prop.oldest(), (lapses.fault_free_position, lapses.fault_free_time)
                )
                waited = self.layout.now - time
                if self.is_overdue(haste * waited, haste * (len(self.running.steps) - position)):
                    lapses.respites[prop.name] = time - lapses.fault_free_time
                    found.append(prop.failure())
        return found

    def is_overdue(self, time: int, steps: int) -> bool:
        """Return whether a property that is unmet after `time` and `steps` should be suspected.

        Without timers there is no time scale, so `SUSPECT_STEPS` decides. Runs that shrink a
        failure may have a lower limit, in `self.patience`.
        """
        rounds = time // self.round_time()
        if self.patience is not None and self.patience.spans is not None:
            return rounds >= self.patience.spans * self.span_rounds
        if time < RECOVERY_FACTOR * self.lapses.fault_free_time:
            return False
        if time < RECOVERY_FACTOR * self.timeline.clock_wait_limit():
            return False
        if steps >= SUSPECT_STEPS:  # an expiry must have had time to pass through every node
            return rounds >= SPAN_ROUNDS + self.size
        return rounds >= SUSPECT_SPANS * self.span_rounds and bool(self.clock.longest)

    def close_cycle(self, position: int) -> None:
        running = self.running
        running.catch_up()
        self.timeline.judge()
        if not running.has_ended:
            self.judgement.failures += self.lapses.after(position)
            self.judgement.failures += self.monitors.endless_failures(position)
            self.judgement.loop = position if self.judgement.failures else None
            self.monitors.watch_cycle(running.go_round(position, self.serve_next))
            self.monitors.note_settled()
            running.end(Ending.CYCLE)

    def serve_next(self, _: GraphStep) -> None:
        self.events.run_until(inf, inf, len(self.running.steps) + 1)

    def has_held_for_long(self) -> bool:
        return self.layout.now - self.lapses.good_time >= SPAN_ROUNDS * self.round_time()
