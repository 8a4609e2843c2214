"""Drive one random test run with simulated time: alternate pauses with moves and faults.

The pauses are scaled to the protocol's own timers and latency. An occasional long pause lasts
many timer periods, so that entries expire.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from math import inf
from random import Random

from roamcheck.checker.hunts.networks.execution.actions import Key
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.pauses import (
    FEWEST_PERIODS,
    LONGEST_PAUSE,
    MOST_PERIODS,
    aged_share,
    any_scale,
    draw_periods,
    is_long,
)
from roamcheck.checker.hunts.networks.runs import (
    MESSAGE_FAULTS,
    Ending,
    FastRun,
    GraphStep,
    Shortfall,
    Timing,
)
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.common_clock import MARGIN
from roamcheck.nodes.warning_codes import CodedWarning

from .driver import Driver, Turns
from .event_loop import EventLoop
from .limits import Limits
from .schedules import Drawn, Scripted, is_narrow, rounded
from .swarm import SwarmConfig
from .timed_ending import TimedEnding

PAUSE_STEPS = 150  # the most steps per node in an ordinary pause
# Most runs make all allowed moves, since ending a run costs more than the moves do.
LEAST_EAGERNESS = 0.7
# If nodes read clocks, at most this fraction of pauses waits for something to expire.
CLOCK_PAUSES = 0.75
EXPIRY_SHARE = 1 / 2  # of the pauses of a run that reads clocks, those that end near an expiry
PROMPT_SHARE = 0.75  # of those, where the next messages hurry, to arrive before another expiry
IDLE_SHARE = 0.5  # the chance that an idle network then waits beyond `time_limit`
# The fraction of runs with clock drift. Most timer ranges are jitter, and need independent draws.
DRIFT_SHARE = 0.25
# Once two timers have drifted this many periods apart, they have met in every phase.
DRIFTED_PERIODS = 8
BURSTS = (1, 1, 1, 2, 4, 16)  # faults in a row; a route expires only after several losses


class TimedDriver(Driver):
    def __init__(
        self, running: RunningNetwork, swarm: SwarmConfig, rng: Random, limits: Limits
    ) -> None:
        swarm = replace(swarm, eagerness=max(swarm.eagerness, LEAST_EAGERNESS))
        super().__init__(running, swarm, rng, limits)
        self.steps_per_wait = min(self.steps_per_wait, PAUSE_STEPS * len(self.names))
        self.events = EventLoop(running, self.interference)
        self.timeline = self.events.timeline
        self.rule = TimedEnding(self.events, limits)
        self.schedule = self.events.agenda.schedule = Drawn(self.events.clock, rng)
        self.waits: dict[CodedWarning, bool] = {}  # by warning, whether the wait was completed
        self.pauses = 0  # the number of pauses so far; counted only with `swarm.waits_in_full`
        self.spare_steps = limits.steps // 2  # extra steps for floods; the run's end needs the rest

    def is_resting(self) -> bool:
        return self.events.is_resting()

    def is_deferred(self, timeout: Key) -> bool:
        _, (node,), _ = timeout
        return any(event[3] == timeout for event in self.events.agenda.held.get(node, ()))

    def end_fairly(self) -> None:
        self.rule.settle(self.max_steps)

    def record(self) -> FastRun:
        run = super().record()
        layout = self.running.layout
        monitors = self.running.monitors
        timeline = self.timeline
        move_times = self.events.move_times
        if timeline.has_stated_limit() and timeline.clock_wait_limit() and not monitors.needs_rest:
            has_waited = layout.now - move_times[-1] >= timeline.time_limit
            self.waits[Shortfall.END] = has_waited or not run.is_out_of_steps
        lasting = monitors.lasting
        has_converged = lasting and monitors.judgement.judged >= {*lasting} and not run.failures
        is_thinned = monitors.is_large and timeline.lapses.is_costly
        return replace(
            run,
            timing=self.timing(run.ending),
            clock_seed=layout.learned.clock_seed if layout.reads_clock() else 0,
            convergence=timeline.slowest / MICROSECONDS if has_converged else None,
            thinned=run.thinned | {prop.name for prop in lasting if is_thinned},
            longest_pause=max((later - time for time, later in pairwise(move_times)), default=0),
            waits=self.waits,
        )

    def timing(self, ending: Ending) -> Timing:
        now = self.running.layout.now
        lapses = self.timeline.lapses
        # After a long pause, do not call the run too brief for its longest timer. That timer may
        # have backed off during the pause, and been cancelled.
        is_too_brief = ending is Ending.BRIEF and not self.had_long_pause
        return Timing(
            fault_free_start=lapses.fault_free_time,
            end=now,
            held=now - lapses.good_time,
            span=self.rule.span_rounds * self.rule.round_time(),
            round=self.rule.round_time(),
            periods=frozenset(self.events.clock.durations),
            respites=lapses.respites,
            unawaited=self.events.clock.longest if is_too_brief else 0,
        )

    def draw_turns(self) -> Turns:
        """Return the moves that each budget allows. Also draw clock drift and detection delays."""
        turns = super().draw_turns()
        rng = self.rng
        if rng.random() < aged_share(len(self.names)) / 2:
            self.schedule.lateness = min(FEWEST_PERIODS * rng.paretovariate(1), MOST_PERIODS)
            self.schedule.puts_off_notices = True
        self.schedule.has_drift = rng.random() < DRIFT_SHARE
        return turns

    def walk(self, steps: int) -> None:
        """Serve up to `steps` events in their scheduled order, then perhaps let some time pass."""
        running = self.running
        self.events.run_until(inf, inf, self.position_after(steps))
        if self.rng.random() < 0.5:
            now = running.layout.now
            event = self.events.agenda.first(running.state)
            gap = self.schedule.gap() if event is None else event[0] - now
            wait = self.rng.choice((gap, rounded(self.rng.random() * gap, gap)))
            self.events.run_until(now + wait, -inf, self.max_steps)

    def advance_unsettled(self) -> None:
        running = self.running
        wait = self.schedule.crossing_time()
        end = running.layout.now + wait
        for _ in range(self.steps_per_wait):
            agenda = self.events.agenda
            agenda.redraw([key for key in agenda.unbounded if key[0] == "settle"], 2 * wait)
            before = len(running.steps)
            self.events.run_until(end, 0, self.position_after(1))
            if len(running.steps) == before:
                return

    def advance(self, pace: float) -> None:
        """Run for a random time, ignoring `pace`. Most moves should find the routing tables built.

        The exact probabilities are guesses.
        """
        running = self.running
        rng = self.rng
        limit = min(self.max_steps, len(running.steps) + self.steps_per_wait)
        time = running.layout.now
        if not time and rng.random() < 0.8:
            time = self.start_up_time()
        if rng.random() < 0.7:
            time += self.schedule.gap()
        self.await_time(time)
        if rng.random() < 0.5:  # the move falls amid whatever happens next
            steps = len(running.steps) + rng.randrange(2 * len(self.names))
            self.events.run_until(inf, inf, min(limit, steps))

    def start_up_time(self) -> int:
        """Draw a time by which the protocol has built its first tables."""
        return self.rng.randint(1, 3) * self.schedule.period() + self.events.clock.latency[1]

    def await_time(self, time: int) -> bool:
        """Run until `time`, and return False if the steps run out.

        A large flood can use up the steps. With `swarm.waits_in_full`, the run then gets spare
        steps for up to one round trip across the network, and returns whether those sufficed.
        """
        running = self.running
        end = self.position_after(self.steps_per_wait)
        self.events.run_until(time, self.rng.random(), end)
        if len(running.steps) < end or not self.swarm.waits_in_full:
            return len(running.steps) < end
        flood = min([2 * self.schedule.crossing_time(), *self.events.running_durations()])
        last = self.position_after(self.spare_steps)
        self.events.run_until(running.layout.now + flood, 0, last)
        taken = len(running.steps) - end
        self.spare_steps -= taken
        if not self.limits.is_stated:
            self.max_steps += taken
        return len(running.steps) < last

    def maybe_pause_long(self, moves: int) -> None:
        """Perhaps make a long pause before the next move.

        Nodes that read clocks may await a deadline without a timer, so they get pauses of any
        length.
        """
        super().maybe_pause_long(moves)
        running = self.running
        rng = self.rng
        if not self.events.clock.longest and is_long(rng, len(self.names), moves):
            # Without timers, only the number of steps can measure a long exchange.
            self.wait(inf, any_scale(rng, self.pause_steps))
        limit = self.timeline.clock_wait_limit()
        if not limit or self.is_over() or rng.random() >= min(CLOCK_PAUSES, 3 / (moves + 1)):
            return
        pause = rng.choice((limit, rng.randint(0, limit), any_scale(rng, limit)))
        self.wait(pause - pause % MARGIN, self.pause_steps)
        if self.timeline.may_idle() and rng.random() < IDLE_SHARE:
            pause = int(limit * (LONGEST_PAUSE / limit) ** rng.choice((1, rng.random())))
            self.events.run_until(
                running.layout.now + pause - pause % MICROSECONDS, 0, self.max_steps
            )

    def depends_on_elapsed_time(self) -> bool:
        return self.running.layout.reads_clock() or any(map(is_narrow, self.schedule.drifting))

    def wait(self, duration: float, steps: int) -> bool:
        """Let `duration` pass within at most `steps` steps, and return whether that succeeded."""
        running = self.running
        start = len(running.steps)
        end = self.position_after(steps)
        self.events.run_until(running.layout.now + duration, 0, end)
        self.count_pause(start, end)
        return len(running.steps) < end

    def pause(self, moves: int, rest_share: float) -> None:
        """Let the network work until the next move.

        If `swarm.waits_in_full`, the first pause lets the tables fill. If nodes read clocks, one
        pause also lasts for `time_limit`.
        """
        if self.swarm.waits_in_full:
            self.pauses += 1
            if self.pauses == 1 and not self.has_rest_move:  # `on_rest` has its own warm-up
                self.waits[Shortfall.FLOOD] = self.await_time(self.start_up_time())
            is_last = self.pauses >= moves
            is_chosen = is_last or not self.rng.randrange(1 + moves - self.pauses)
            if (
                is_chosen
                and self.timeline.clock_wait_limit()
                and Shortfall.EXPIRY not in self.waits
            ):
                self.await_expiry()
        if not self.pause_until_expiry():
            super().pause(moves, rest_share)

    def pause_until_expiry(self) -> bool:
        """Perhaps wait until within a latency of a possible expiry. Return whether the run did."""
        rng = self.rng
        if (
            self.has_rest_move
            or not self.timeline.clock_wait_limit()
            or rng.random() >= EXPIRY_SHARE
        ):
            return False
        latency = self.events.clock.latency[1]
        self.wait(2 * latency, self.pause_steps)  # the request that starts a lease, and its grant
        time = self.timeline.draw_expiry(rng) + rng.choice((0, 0, rng.randint(-latency, latency)))
        if time <= self.running.layout.now or self.is_over():
            return False
        self.wait(time - self.running.layout.now, self.pause_steps)
        self.await_renewal()
        if rng.random() < PROMPT_SHARE:
            self.schedule.prompt_until = self.running.layout.now + 2 * latency
        return True

    def await_expiry(self) -> None:
        """Wait for the model's `time_limit`, and record in `waits` whether the steps sufficed.

        If that limit is only the default, the wait gets fewer steps, and always counts as complete.
        """
        if self.timeline.has_stated_limit():
            steps = self.max_steps // 2 if self.limits.is_stated else self.max_steps
            layout = self.running.layout
            start = layout.now
            is_complete = self.wait(self.timeline.time_limit, steps)
            if not is_complete and (waited := layout.now - start):
                left = self.timeline.time_limit - waited
                if extra := self.limits.extra_steps(left, steps / waited):
                    is_complete = self.wait(left, extra)
            self.waits[Shortfall.EXPIRY] = is_complete
        else:
            self.wait(self.timeline.time_limit, self.pause_steps)
            self.waits[Shortfall.EXPIRY] = True

    def await_drift(self) -> None:
        """Perhaps pause while fast and slow timers drift apart, even in a run without moves."""
        rng = self.rng
        if self.schedule.drifting and rng.random() < aged_share(len(self.names)):
            low, high = rng.choice(sorted(self.schedule.drifting))
            periods = min(draw_periods(rng), DRIFTED_PERIODS * high // (high - low))
            self.wait(min(periods * high, LONGEST_PAUSE), self.pause_steps)

    def periods(self, end: int) -> Iterator[bool]:
        """Run one timer period at a time, and yield whether every timer has had its turn.

        The period is usually the shortest timer's, but sometimes the longest's, so that leases
        expire.
        """
        running = self.running
        pace = self.rng.choice((min, min, max))
        layout = running.layout
        latest = layout.now + LONGEST_PAUSE
        round_end = layout.now
        while not running.has_ended and len(running.steps) < end and layout.now < latest:
            if self.events.agenda.first(running.state) is None:
                return
            durations = self.events.running_durations() or [self.schedule.crossing_time() or 1]
            self.events.run_until(min(layout.now + pace(durations), latest), 0, end)
            is_round = layout.now > round_end
            if is_round:
                round_end = layout.now + max(self.events.running_durations(), default=0)
            yield is_round

    def propose(self, action: str) -> Key | None:
        """Propose a move. A message fault may target an empty channel, and wait for a message."""
        if action not in MESSAGE_FAULTS:
            return super().propose(action)
        busy = super().propose(action) if self.rng.random() < 0.5 else None
        return busy or (action, self.proposer.nodes_for("down", self.proposer.node()), "")

    def move(self, key: Key) -> bool:
        if key[0] not in MESSAGE_FAULTS:
            return super().move(key)
        running = self.running
        fault, channel, _ = key
        if not running.actions[key]:
            return False
        if fault == "lose" and running.layout.policy.is_fifo:
            position = self.rng.randrange(len(running.state[channel]) or 1)
            if position and self.events.lose_queued(channel, position):
                return True
        self.interference.add_to_channel(channel, fault, self.rng.choice(BURSTS))
        return True

    def stop_faults(self) -> None:
        super().stop_faults()
        self.await_detection()
        self.await_drift()

    def await_detection(self) -> None:
        """Run until the postponed work, such as noticing a failed link, is done.

        From now on, new work is no longer postponed.
        """
        if not self.schedule.lateness:
            return
        self.schedule.lateness = 0
        running = self.running
        agenda = self.events.agenda
        start = len(running.steps)
        end = self.position_after(self.pause_steps)
        late = {*agenda.unbounded.values()}
        while not running.has_ended and not late.isdisjoint(agenda.unbounded.values()):
            if len(running.steps) >= end:
                agenda.redraw([*agenda.unbounded])
                break
            self.events.run_until(inf, inf, len(running.steps) + 1)
        self.schedule.puts_off_notices = False
        self.count_pause(start, end)

    def follow(self, steps: Sequence[GraphStep]) -> None:
        self.events.agenda.schedule = Scripted(steps)
        for rank, step in enumerate(steps):
            if step.is_move:
                self.make(step, step.time, rank)

    def improvise(self, steps: Sequence[GraphStep]) -> None:
        for step in steps:
            if step.action in MESSAGE_FAULTS:  # its message may now arrive sooner
                self.make(step, step.time - self.events.clock.latency[1], 0)
            elif step.is_move:
                self.make(step, step.time, self.rng.random())

    def make(self, move: GraphStep, time: int, rank: float) -> None:
        self.events.run_until(time, rank, self.max_steps)
        if move.is_queued_loss and self.events.lose_queued(move.nodes, move.choices[0]):
            return
        if move.action in MESSAGE_FAULTS:
            self.interference.add_to_channel(move.nodes, move.action)
        else:
            self.repeat(move)

    def await_renewal(self) -> None:
        running = self.running
        if not running.moves_left():
            self.await_detection()
        for _ in range(self.steps_per_wait):
            if running.moves_left() or not running.wants_renewal() or self.is_over():
                return
            self.events.run_until(inf, inf, len(running.steps) + 1)

    def await_rest(self, end: int) -> None:
        running = self.running
        steps = end - len(running.steps)
        if self.events.agenda.unbounded:  # the scheduler chose this delay, not the protocol
            self.await_detection()
        for _ in range(steps):
            if self.is_over() or self.has_finished_work():
                return
            self.events.run_until(inf, inf, len(running.steps) + 1)
