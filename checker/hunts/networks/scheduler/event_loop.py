"""One run on the clock: serve the agenda, watch the deadline, and decide when the run is over."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace
from functools import cached_property
from itertools import pairwise
from math import inf
from random import Random
from typing import Any

from roamcheck.checker.core.live.sparse_slots import SparseState
from roamcheck.checker.hunts.interface import Failure
from roamcheck.checker.hunts.networks.coverage.totals import Shortfall
from roamcheck.checker.hunts.networks.execution.actions import Key
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS
from roamcheck.checker.hunts.networks.monitors.convergence import (
    HOLD_STEPS,
    NODES_PER_ROUND,
    SPAN_ROUNDS,
    SUSPECT_SPANS,
    SUSPECT_STEPS,
    Lapses,
    Patience,
)
from roamcheck.checker.hunts.networks.monitors.properties import Part
from roamcheck.checker.hunts.networks.pauses import LONGEST_PAUSE, RECOVERY_FACTOR, any_scale
from roamcheck.checker.hunts.networks.runs import (
    MAX_STEPS,
    WAIT,
    Ending,
    FastRun,
    GraphStep,
    Timing,
)
from roamcheck.model.compiler.durations import MICROSECONDS, parse_time_limit
from roamcheck.model.compiler.faults.common_clock import MARGIN
from roamcheck.model.compiler.faults.time import next_wait
from roamcheck.model.network import TIME_LIMIT
from roamcheck.nodes.moments import PROPERTIES

from .agenda import Agenda, Event
from .interference import Interference

MAX_TIMED_STEPS = 100_000
MAX_STEPS_PER_NODE = 5_000  # in a larger network
# After so many different states, a number probably grows. Only one in so many is then compared.
EAGER_COMPARISONS = 24
LAZY_COMPARISONS = 8
LOOKS_AT_REST = 16  # in one wait, at the properties that read a clock


class TimedNetwork(RunningNetwork):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        layout = self.layout
        assert layout.clock is not None
        self.clock = layout.clock
        self.agenda = Agenda(self.clock)
        self.lapses = Lapses(self.lasting)
        self.size = len(layout.nodes)
        self.default_steps = max(MAX_TIMED_STEPS, MAX_STEPS_PER_NODE * self.size)
        if self.needs_rest:  # nothing else ends a run that never rests
            self.default_steps //= MAX_TIMED_STEPS // MAX_STEPS
        self.span_rounds = SPAN_ROUNDS + self.size // NODES_PER_ROUND
        self.patience: Patience | None = None
        within = layout.net.converges_within
        self.within = inf if within is None else round(within * MICROSECONDS)
        self.time_limit = parse_time_limit(layout.net.time_limit)
        # In a large network, a violation may be missed only if it lasts at most so long.
        self.brief_time = min(self.clock.latency[1], MICROSECONDS)
        self.judged_until = 0  # the time up to which the thinned properties are known
        self.disturbed = 0  # the time of the last disturbance
        self.move_times = [0]  # beginning with the start
        self.slowest = 0  # the longest after one that a property was false
        self.is_detected = False  # whether the nodes have noticed all moves so far
        self.ending: Ending | None = None
        self.interference = Interference(Random(0))
        self.seen: dict[Hashable, int] = {}  # the position of each state that was compared
        self.chances = 0  # to compare one

    def start(self) -> None:
        super().start()
        self.agenda.review(self.state, self.pending())
        self.judge()

    def record(self) -> FastRun:
        run = super().record()
        if self.has_stated_limit() and self.unseen_wait() and not self.needs_rest:
            waited = self.layout.now - self.move_times[-1]
            self.waits[Shortfall.END] = not self.is_out_of_steps or waited >= self.time_limit
        lapses = self.lapses
        has_converged = self.lasting and self.judged.issuperset(self.lasting) and not run.failures
        timing = Timing(
            ending=None if run.failures else self.ending,
            calm_start=lapses.calm_time,
            end=self.layout.now,
            held=self.layout.now - lapses.good_time,
            span=self.span_rounds * self.round_time(),
            round=self.round_time(),
            periods=frozenset(self.clock.durations),
            has_aged=self.has_aged,
            respites=lapses.respites,
        )
        thinned = {prop.name for prop in self.lasting if self.is_large and lapses.is_costly}
        return replace(
            run,
            timing=timing,
            clock_seed=self.layout.learned.clock_seed if self.layout.reads_clock() else 0,
            convergence=self.slowest / MICROSECONDS if has_converged else None,
            rounds=self.rounds,
            thinned=run.thinned | thinned,
        )

    def unseen_wait(self) -> int:
        """Return for how long a node may be waiting for its clock, which no timer would show."""
        return self.time_limit if self.layout.reads_clock() else 0

    def has_stated_limit(self) -> bool:
        return self.layout.net.time_limit != TIME_LIMIT

    def may_idle(self) -> bool:
        """Return whether days can pass without a step, and the model sets no limit to that."""
        if self.has_stated_limit() or (self.constraint and self.constraint.reads_clock):
            return False
        return self.agenda.first(self.state) is None

    def longest_pause(self) -> int:
        return max((later - time for time, later in pairwise(self.move_times)), default=0)

    def running_durations(self) -> list[int]:
        tags = (tag for name in self.timed for _, _, tag in self.state[name].clocks)
        return [duration for tag in tags if (duration := self.clock.windows[tag].duration)]

    # ---- steps -----------------------------------------------------------------------------------

    def take(self, step: GraphStep) -> bool:
        self.layout.now = step.time
        return step.action == WAIT or super().take(step)

    def triggers(self, key: Key) -> list[Any]:
        return [key[2]] if key[0] == "timeout" else super().triggers(key)

    def enter(self, state: SparseState, changed: set[Part]) -> None:
        step = self.steps[-1]
        acting = self.layout.acting
        agenda = self.agenda
        if step.choices:  # the same state may have another future
            self.seen.clear()
        if step.is_move or (agenda.unbounded and step[:3] in agenda.unbounded):
            self.disturb(step)
        if acting is None:
            agenda.review(state, self.actions.pending_work(state))
        else:
            if agenda.dormant:
                agenda.wake()
            if agenda.held:
                agenda.release(changed)
        super().enter(state, changed)
        if self.lasting:
            lapses = self.lapses
            lapses.unseen |= changed
            # A lapse that is known needs no second look before time passes.
            may_wait = lapses.is_costly and (self.is_large or lapses.current)
            if not may_wait or acting is None or len(self.steps) >= lapses.called_at + self.size:
                self.judge()

    def disturb(self, step: GraphStep) -> None:
        self.disturbed = step.time
        if step.is_move:
            self.move_times.append(step.time)
        # A protocol that keeps closing links by itself would otherwise never be judged.
        if step.is_move or not self.is_detected:
            self.is_detected = False
            self.lapses.restart(step.time, len(self.steps))
            self.seen.clear()

    def serve(self, event: Event) -> None:
        """Serve the first event of the agenda, whose time has come."""
        agenda = self.agenda
        agenda.pop()
        _, _, _, key, choices, window = event
        self.is_cut_off = False
        if not agenda.is_next_in_queue(event, self.state):
            agenda.hold(event)
        elif (self.interference.is_active() and self.strike(event)) or self.attempt(key, choices):
            # A duplicate stays in flight, and a request may take several steps.
            if self.layout.acting is None and agenda.is_pending(event, self.state):
                agenda.add(key, window)
        elif self.is_cut_off:  # time cannot pass without this step
            self.give_up()
        else:
            agenda.hold(event)

    def strike(self, event: Event) -> bool:
        """Perhaps lose or duplicate a message that is due."""
        _, _, _, (action, channel, ordinal), choices, window = event
        if action != "deliver":
            return False

        def kind() -> str:
            return self.kind_of(next(m for m in self.state[channel] if m.latest == window.tag))

        def attempt(fault: str) -> bool:
            # On a FIFO channel, the first way to lose a message is to lose the head.
            return self.attempt((fault, channel, ordinal), (0,) if fault == "lose" else choices)

        return self.interference.strike(channel, kind, attempt)

    def lose_queued(self, channel: tuple[str, ...], position: int) -> bool:
        """Lose a message behind the head of a FIFO channel, if its least latency has passed."""
        queue = self.state[channel]
        if position >= len(queue) or self.layout.policy.has_random_losses:
            return False
        is_ready = self.clock.windows[queue[position].latest].earliest <= self.layout.now
        return is_ready and self.attempt(("lose", channel, ""), (position,))

    def run_until(self, time: float, rank: float, max_steps: int) -> None:
        """Serve the events before this moment. At rest, time passes only if clocks are read."""
        while not self.has_ended and len(self.steps) < max_steps:
            event = self.agenda.first(self.state)
            if event is None:
                self.rest()
                if time < inf and self.layout.reads_clock():
                    self.wait_until(int(time), is_at_rest=True)
                return
            if event[0] > self.layout.now and self.wants_renewal():
                self.renew()
                if self.agenda.first(self.state) is not event:
                    continue
            if event[:2] >= (time, rank):
                self.wait_until(int(time))
                return
            self.wait_until(event[0])
            self.serve(event)

    def rest(self) -> None:
        """The model is quiescent only once its deferred items have counted down."""
        # A delivery that was tried and deferred has moved the clock, but has left no step.
        if (time := self.agenda.end_of_held()) > (self.steps[-1].time if self.steps else 0):
            self.wait_until(time)
            if not self.has_ended:
                self.steps.append(GraphStep(WAIT, time=self.layout.now))
        self.catch_up()
        if not self.has_ended:
            self.watch(self.at_rest, None)
            self.renew()

    def renew(self) -> None:
        if self.wants_renewal() and self.is_resting():
            super().renew()

    def is_resting(self) -> bool:
        if self.agenda.unbounded:
            return False
        slots = self.layout.pending(self.state)
        event = self.agenda.first(self.state)
        if slots and event is not None and event[0] <= self.layout.now:
            return False
        return not any(next_wait([self.clock.with_counters(n, self.state[n])]) for n in slots)

    # ---- the deadline ----------------------------------------------------------------------------

    def judge(self) -> None:
        if not self.has_ended:
            self.lapses.update(self.state, self.layout.now, len(self.steps))
            if self.lapses.current and not self.due_moves():
                self.count_lateness(self.layout.now)

    def wait_until(self, time: int, is_at_rest: bool = False) -> None:
        now = self.layout.now
        if time <= now:
            return
        if self.is_large and time - self.judged_until > self.brief_time:
            self.catch_up()
            if self.lapses.unseen:
                self.judge()
            if self.layout.learned.clock_readers < PROPERTIES:
                self.judged_until = time
        if self.layout.clock_guards and self.layout.learned.clock_readers >= PROPERTIES:
            for moment in self.moments_until(time, is_at_rest):
                if not self.has_ended:
                    self.look_at(moment, is_at_rest)
            return
        lapses = self.lapses
        is_late = time > self.disturbed + self.within
        if lapses.current and lapses.unseen and (is_late or not self.is_large):
            self.judge()
        if lapses.current and not self.has_ended:
            lapses.prolong(time, len(self.steps))
            if self.calm_from is not None or not self.due_moves():  # a calm run has tried them
                self.count_lateness(time)
        if not self.has_ended:
            self.agenda.move_to(time)

    @cached_property
    def moment_rng(self) -> Random:
        return Random(self.layout.learned.clock_seed)

    def moments_until(self, time: int, is_at_rest: bool) -> list[int]:
        """A property such as `not 0.2 < age < 0.8` may be false only between two events."""
        now = self.layout.now
        rng = self.moment_rng
        gap = time - now
        offsets = [rng.randrange(gap)] if gap > self.clock.latency[1] else []
        if is_at_rest:
            offsets += [any_scale(rng, gap) for _ in range(LOOKS_AT_REST)]
        moments = {time, self.disturbed + self.within + MARGIN}
        moments.update(now + offset - offset % MARGIN for offset in offsets)
        return sorted(int(moment) for moment in moments if now < moment <= time)

    def look_at(self, time: int, is_at_rest: bool) -> None:
        """Let time pass, and call the properties that read a clock."""
        before = self.layout.now
        self.agenda.move_to(time)
        if self.constraint and self.constraint.reads_clock and self.constraint.flag(self.state):
            self.agenda.move_to(before)
            self.last_cut_off = len(self.steps)
            self.give_up()
            return
        due = [*self.exact, *self.at_rest] if is_at_rest else [*self.exact]
        if is_at_rest or time - self.judged_until > self.brief_time:
            self.judged_until = time
            due += self.thinned
        self.watch([prop for prop in due if prop.reads_clock], None)
        awaited = self.awaited()
        if any(side.reads_clock for prop in self.followed for side in prop.sides):
            self.follow_obligations(None)
        if any(prop.reads_clock for prop in self.lasting):
            self.lapses.unseen.update(self.layout.nodes)
        self.judge()
        wait = GraphStep(WAIT, time=time)  # so that the trace has the state that was seen here
        if (self.has_ended or self.awaited() != awaited) and self.steps[-1:] != [wait]:
            self.steps.append(wait)

    def awaited(self) -> list[set[Any]]:
        return [{*self.lapses.current}, *({*prop.open} for prop in self.followed)]

    def wait_at_end(self) -> None:
        """At rest, a property that reads a clock may still turn false, or true at any time."""
        deadline = 0 if self.within == inf else int(self.within)
        self.wait_until(self.layout.now + self.time_limit + deadline, is_at_rest=True)
        if self.may_idle():
            self.wait_until(self.layout.now + LONGEST_PAUSE, is_at_rest=True)
        if self.has_ended:
            return
        lapses = self.lapses
        timed = {prop.name for prop in self.lasting if prop.reads_clock}
        for prop in self.leads_to:
            if prop.sides[-1].reads_clock:
                timed.add(prop.name)
                lapses.respites[prop.name] = self.layout.now - lapses.calm_time
        for failure in *lapses.current.values(), *self.unanswered(len(self.steps)):
            self.failures.append(replace(failure, is_suspected=failure.property in timed))
            self.has_ended = True

    def count_lateness(self, time: int) -> None:
        """Note that the current lapses last until this time, and end the run if that is late."""
        if self.agenda.unbounded:  # a disturbance is still to come
            return
        self.slowest = max(self.slowest, time - self.disturbed)
        deadline = self.disturbed + self.within
        if time > deadline:
            self.layout.now = max(self.layout.now, min(time, int(deadline) + MARGIN))
            self.steps.append(GraphStep(WAIT, time=self.layout.now))
            self.failures += self.lapses.current.values()
            self.has_ended = True

    # ---- the end ---------------------------------------------------------------------------------

    def settle(self, max_steps: int) -> None:
        """Go on until the run rests, repeats a state, has held for long, or is suspected."""
        agenda = self.agenda
        agenda.schedule.calm_down()
        self.calm_down()
        due = self.due_moves()
        anchor = None  # states are compared whenever this step has come round
        anchor_time = -inf
        # Without rest, only a cycle settles the properties that need it. It gets half of the steps.
        halfway = (len(self.steps) + max_steps) // 2
        while not self.has_ended and len(self.steps) < max_steps:
            if self.needs_rest and len(self.steps) >= halfway:
                agenda.schedule.stop_drawing()
            self.is_cut_off = False
            if self.layout.acting is None:  # a crash may have cut the latest step
                due = self.due_moves()
            if due and any(map(self.attempt, due)):
                continue
            if self.is_cut_off:
                return self.give_up()
            if (event := agenda.first(self.state)) is None:
                self.rest()
                if self.layout.learned.clock_readers >= PROPERTIES and not self.is_cut_off:
                    self.wait_at_end()
                self.ending = Ending.REST
                return self.stop()
            time = event[0]
            if time > self.layout.now:
                if not agenda.unbounded:
                    self.is_detected = True
                    self.end_if_decided(compares=anchor_time == self.layout.now)
                    if self.has_ended:  # `watch_cycle` may have served the event
                        break
                self.wait_until(time)
            if event[3] == anchor or time - anchor_time > self.round_time():
                anchor = event[3]
                anchor_time = time
            self.serve(event)
        if not self.has_ended:
            self.give_up()
            self.is_out_of_steps = not self.is_complete
        return None

    def round_time(self) -> int:
        return max(self.clock.longest, self.clock.latency[1] * self.size)

    def end_if_decided(self, compares: bool) -> None:
        now = self.layout.now
        if now < self.agenda.schedule.regular_from:
            self.seen.clear()
        elif compares and self.steps and self.steps[-1].time == now:
            self.look_for_cycle()
        if compares and self.patience is None and self.suspects(haste=2):
            self.agenda.schedule.stop_drawing()  # a cycle would turn the suspicion into a proof
        if self.has_ended or not (self.has_held() or self.suspects()):
            return
        self.judge()  # in a large network, the last call may be some steps old
        if self.has_ended:
            return
        if self.has_held():
            self.close_held()
        elif suspects := self.suspects():
            self.failures += [replace(failure, is_suspected=True) for failure in suspects]
            self.has_ended = True

    def look_for_cycle(self) -> None:
        if self.layout.reads_clock():  # equal nodes at different times are no cycle
            return
        self.chances += 1
        if len(self.seen) < EAGER_COMPARISONS or not self.chances % LAZY_COMPARISONS:
            position = self.seen.setdefault(self.form(), len(self.steps))
            if position < len(self.steps):
                self.close_cycle(position)

    def has_held(self) -> bool:
        return not self.lapses.current and self.is_long_enough() and self.may_end()

    def is_long_enough(self) -> bool:
        lapses = self.lapses
        time = self.layout.now - lapses.good_time
        if self.patience is not None:
            return time >= self.patience.hold
        steps = len(self.steps) - lapses.good_position
        if self.needs_rest or self.owes_time():
            return False
        if steps >= HOLD_STEPS * self.rounds * self.size:
            return True
        rounds = SPAN_ROUNDS + self.rounds - USUAL_ROUNDS
        if not self.clock.longest or time < rounds * self.round_time():
            return False
        return time >= self.unseen_wait() + self.round_time()  # a timer has to notice the expiry

    def owes_time(self) -> bool:
        """The default `time_limit` gives way if it takes too many steps; the user's does not."""
        if not self.has_stated_limit():
            return False
        return self.layout.now - self.lapses.good_time < self.unseen_wait()

    def suspects(self, haste: int = 1) -> list[Failure]:
        """Return the properties that would be overdue after `haste` times their present wait."""
        lapses = self.lapses
        found = []
        time = lapses.good_time - lapses.calm_time
        steps = lapses.good_position - lapses.calm_position
        is_hasty = self.patience is not None and self.patience.spans is not None
        if (is_hasty or self.within == inf) and self.is_overdue(haste * time, haste * steps):
            found += lapses.after(lapses.good_position - 1)
        for prop in self.leads_to:
            if prop.open:
                position, time = max(prop.oldest(), (lapses.calm_position, lapses.calm_time))
                waited = self.layout.now - time
                if self.is_overdue(haste * waited, haste * (len(self.steps) - position)):
                    lapses.respites[prop.name] = time - lapses.calm_time
                    found.append(prop.failure())
        return found

    def is_overdue(self, time: int, steps: int) -> bool:
        """Without timers, a protocol has no pace of its own, so only its steps count."""
        rounds = time // self.round_time()
        if self.patience is not None and self.patience.spans is not None:
            return rounds >= self.patience.spans * self.span_rounds
        if time < RECOVERY_FACTOR * self.lapses.calm_time:
            return False
        if time < RECOVERY_FACTOR * self.unseen_wait():
            return False
        if steps >= SUSPECT_STEPS:  # an expiry must have had time to pass through every node
            return rounds >= SPAN_ROUNDS + self.size
        return rounds >= SUSPECT_SPANS * self.span_rounds and bool(self.clock.longest)

    def close_cycle(self, position: int) -> None:
        self.catch_up()
        self.judge()
        if not self.has_ended:
            self.failures += self.lapses.after(position) + self.endless_failures(position)
            self.loop = position if self.failures else None
            self.ending = Ending.CYCLE
            self.watch_cycle(position, lambda _: self.run_until(inf, inf, len(self.steps) + 1))
            self.close_settled()

    def has_held_for_long(self) -> bool:
        return self.layout.now - self.lapses.good_time >= SPAN_ROUNDS * self.round_time()

    def close_held(self) -> None:
        self.ending = Ending.HELD if self.has_held_for_long() else Ending.BRIEF
        self.close_settled()

    def give_up(self) -> None:
        """End at a bound. A long run may have held for long enough by then."""
        self.judge()
        has_held = self.is_detected and self.has_held_for_long() and not self.owes_time()
        if has_held and not self.needs_rest and not self.awaits_response():
            self.close_held()
            return
        if has_held:
            self.judged.update(self.lasting)
        self.close()
        self.is_complete = bool(self.failures)
