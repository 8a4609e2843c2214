"""Drive one random test run without simulated time, so that any message or timer may come next.

The slots here are those that hold pending work, such as channels.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from random import Random
from typing import Any

from roamcheck.checker.hunts.networks.execution.actions import Key, key_serving
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS
from roamcheck.checker.hunts.networks.pauses import heavy_tailed, most_periods
from roamcheck.checker.hunts.networks.runs import MESSAGE_FAULTS, ON_REST, REST, FastRun, GraphStep
from roamcheck.checker.hunts.networks.sparse.slots import is_channel
from roamcheck.model.compiler.budget import RENEW

from .driver import Driver
from .limits import Limits
from .rounds import Rounds
from .swarm import SwarmConfig
from .untimed_ending import UntimedEnding

SLOW_SPEED = 0.02  # a slow slot is served this often, relative to a normal slot
# Each walk draws its weight for timeouts from these. At 100, a message outlasts many retries.
WALK_TIMERS = (0.1, 0.5, 0.5, 0.9, 100)
RETRIES = 8  # scales the number of timeouts in a walk; each may start a flood of messages


class UntimedDriver(Driver):
    def __init__(
        self, running: RunningNetwork, swarm: SwarmConfig, rng: Random, limits: Limits
    ) -> None:
        super().__init__(running, swarm, rng, limits)
        self.work = Rounds(running)
        self.rule = UntimedEnding(self.work, limits.rounds)
        self.speeds: dict[Any, float] = {}  # each slot's speed, drawn on first use
        self.deferred_at = -1  # the latest `running.version` in which no awaited timer could fire

    def is_resting(self) -> bool:
        return self.work.is_resting()

    def is_deferred(self, timeout: Key) -> bool:
        return self.deferred_at == self.running.version

    def end_fairly(self) -> None:
        self.rule.settle(self.max_steps)

    def record(self) -> FastRun:
        run = super().record()
        needs_rounds = self.rule.is_prolonged or run.loop is not None
        return replace(
            run,
            rounds=run.rounds if needs_rounds else USUAL_ROUNDS,
            relapsing=tuple(sorted(self.rule.relapsing)),
            longest_pause=most_periods(run.steps) if self.running.timer_nodes else 0,
        )

    def follow(self, steps: Sequence[GraphStep]) -> None:
        for step in steps:
            if step.action == REST.action:
                self.work.drain(self.max_steps)
            elif step.action == ON_REST:
                self.rest(step.choices)
            elif step.action != RENEW and not self.is_over():  # `rest` takes the RENEW step
                self.running.take(step)

    def improvise(self, steps: Sequence[GraphStep]) -> None:
        self.swarm = replace(self.swarm, slow=self.rng.choice((0, 0.2, 0.4)))
        for step in steps:
            if step.is_move:
                self.advance(self.rng.choice((0, 0.3, 3, 30)))
                self.await_renewal()
                self.repeat(step)
        self.advance(0)

    def advance(self, pace: float, held: Collection[Any] = ()) -> None:
        """Take protocol steps until a move is drawn, with weight `pace`, or no work is left."""
        running = self.running
        timeouts = self.rng.randrange(1 + int(2 * self.swarm.timers * len(running.timer_nodes)))
        end = self.position_after(self.steps_per_wait)
        self.serve(end, pace, self.swarm.timers, timeouts, held)
        if len(running.steps) >= end:  # it may never rest, and the moves need steps too
            self.steps_per_wait = 4 * len(self.names)
            if self.swarm.waits_in_full:  # let large tables fill before the next move
                self.work.drain(self.max_steps // 2)

    def advance_unsettled(self) -> None:
        self.advance(0, held=self.running.actions.settles)

    def walk(self, steps: int) -> None:
        timed = len(self.running.timer_nodes)
        timeouts = heavy_tailed(self.rng, RETRIES + timed) if timed else 0
        self.serve(self.position_after(steps), 0, self.rng.choice(WALK_TIMERS), timeouts)

    def serve(
        self, end: int, pace: float, timer_share: float, timeouts: int, held: Collection[Any] = ()
    ) -> None:
        """Serve pending slots that are not `held`, and try to fire up to `timeouts` timers."""
        running = self.running
        random = self.rng.random
        stuck: set[Any] = set()  # the pending slots that cannot be served in this state
        while not running.has_ended and len(running.steps) < end:
            pending = running.pending()
            if not pending:
                running.catch_up()
                running.renew()
            elif held:
                pending = [slot for slot in pending if slot not in held]
            if timeouts and (not pending or random() < timer_share / len(pending)):
                timeouts -= 1
                key = self.proposer.offer("timeout", self.rng.choice(running.timer_nodes))
                if key and running.attempt(key):
                    stuck.clear()
            elif len(stuck) == len(pending):
                if not held:
                    self.work.rest()
                return
            elif (slot := self.pick(pending, stuck, pace)) is None:
                return
            elif self.strike(slot) or running.attempt(key_serving(slot)):
                stuck.clear()
            else:
                stuck.add(slot)

    def strike(self, slot: Any) -> bool:
        """Perhaps lose or duplicate the first message of a slot that is about to be served."""
        if not self.interference.is_active() or not is_channel(slot):
            return False
        running = self.running
        return self.interference.strike(
            slot,
            kind=lambda: running.kind_of(running.state[slot][0]),
            attempt=lambda fault: running.attempt((fault, slot, ""), (0,)),
        )

    def propose(self, action: str) -> Key | None:
        """Propose a move. If a fault needs a message in flight, first let a timer send one."""
        if action in (*MESSAGE_FAULTS, "early") and not self.running.pending():
            self.walk(1)
        return super().propose(action)

    def await_rest(self, end: int) -> None:
        running = self.running
        while not running.has_ended and len(running.steps) < end:
            if self.work.drain(end):
                fired = [key for key in [*running.awaited_timers()] if running.attempt(key)]
                if not fired:
                    return self.note_deferrals()

    def note_deferrals(self) -> None:
        """Record that no awaited timer can fire. Check the state if that makes it quiescent."""
        running = self.running
        if not running.is_cut_off and not running.has_ended:
            self.deferred_at = running.version
            if not running.layout.net.background and self.work.has_timers():
                running.judgement.watch(running.monitors.at_rest, running.state)

    def keep_waiting(self, end: int) -> None:
        self.rule.fire_timers(end, is_resting=False)  # `await_rest` fires no background timer
        self.await_rest(end)

    def periods(self, end: int) -> Iterator[bool]:
        """Fire the timers round by round, and yield True after each round.

        Some timers may be skipped throughout, like an expiry that is always restarted in time.
        """
        running = self.running
        share = self.rng.choice((1, 1, 0.5))
        fires = defaultdict[str, bool](lambda: self.rng.random() < share)
        while self.work.drain(end):
            before = running.version
            for name in running.timer_nodes:
                for timer in filter(fires.__getitem__, running.offered("timeout", name)):
                    if len(running.steps) < end and running.attempt(("timeout", (name,), timer)):
                        self.work.drain(end)
            if running.version == before:
                return
            yield True

    def pick(self, pending: list[Any], stuck: set[Any], pace: float) -> Any:
        """Return the slot to serve next, or None if a move comes first."""
        random = self.rng.random
        while (index := int(random() * (len(pending) + pace))) < len(pending):
            slot = pending[index]
            if (speed := self.speeds.get(slot)) is None:
                speed = self.speeds[slot] = SLOW_SPEED if random() < self.swarm.slow else 1
            if slot not in stuck and (speed == 1 or random() < speed):
                return slot
        return None
