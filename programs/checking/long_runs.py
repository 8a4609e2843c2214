"""Follow one execution of programs far beyond the depth of a search, on live objects.

A step of the search costs milliseconds, so the sample runs of `cycles.py` take too long to explain
a search that is still running. But an endless program nearly always has a timer that keeps it
going. So a run lets one program's timer fire whenever its turn comes, and freezes nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from types import FrameType
from typing import Any

from roamcheck.checker.core.diagnosis.deadline import Deadline
from roamcheck.checker.core.diagnosis.sizes import fault_of
from roamcheck.checker.core.live.networks import NetworkExecutor
from roamcheck.checker.core.traces.elapsed import is_tick
from roamcheck.checker.core.wording.changes import slot_runtime
from roamcheck.model.interface import Step
from roamcheck.nodes.timing import CLOCK, PATIENT_CLOCK
from roamcheck.programs.runtime.clock import Clock, Timer
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.frames import function_name, suspended_frames

STEPS_PER_ROUND = 32  # where no timer fires
MAX_WAIT = 300  # steps in a row in which only time passes


class LongRun:
    """An execution without faults. A *round* ends when a timer fires.

    The timers of `leader` go before those of other nodes and, if it is `hasty`, before messages.
    """

    def __init__(self, executor: NetworkExecutor, leader: str, is_hasty: bool) -> None:
        self.executor = executor
        self.leader = leader
        self.is_hasty = is_hasty
        self.state: Any = executor.start()
        slots = {name: executor.layout.slot[name] for name in executor.layout.nodes}
        self.slots = {n: i for n, i in slots.items() if slot_runtime(self.state[i]).has_event_loop}
        self.rounds = 0
        self.turns = count(1)
        self.last_turn: dict[int, int] = {}  # by step
        self.frames: set[FrameType] = set()  # of the tasks, when `advance` last began
        # What has happened since then.
        self.active: set[str] = set()  # the programs that have done more than wait
        self.fired: dict[tuple[str, str], Timer] = {}  # by program and place
        self.deliveries: dict[tuple[str, str], None] = {}  # sender and receiver

    def program(self, name: str) -> Any:
        return self.state[self.slots[name]].node.restore()

    def clock(self, name: str) -> Clock:
        clock: Clock = self.program(name)._loop.clock
        return clock

    def advance(self, rounds: int, deadline: Deadline) -> bool:
        """Go on until there have been so many rounds. Return False if the run ends sooner."""
        self.frames = {*self.task_frames()}
        self.active = set()
        self.fired = {}
        self.deliveries = {}
        steps = waits = 0
        while self.rounds < rounds:
            deadline.check()
            before = self.state
            timers = {name: [*self.clock(name).pending] for name in self.slots}
            if (step := self.take_step()) is None or waits > MAX_WAIT:
                return False
            arguments = dict(step.arguments)
            node = arguments.get("node", "")
            fired = [t for t in timers.get(node, ()) if t.deadline <= self.clock(node).now]
            if is_tick(step) or (step.action == "timeout" and timers.get(node) and not fired):
                waits += 1
                continue
            self.fired |= {(node, timer.place): timer for timer in fired}
            self.active |= {n for n, i in self.slots.items() if self.state[i] is not before[i]}
            if "from" in arguments and "to" in arguments:
                self.deliveries[arguments["from"], arguments["to"]] = None
            waits = 0
            steps += 1
            if fired or steps == STEPS_PER_ROUND:
                self.rounds += 1
                steps = 0
        return True

    def take_step(self) -> Step | None:
        executor = self.executor
        steps = executor.model.steps
        options = [i for i in executor.candidates(self.state) if not fault_of(steps[i])]
        for index in sorted(options, key=lambda i: (self.rank(i), self.last_turn.get(i, 0))):
            after = executor.take(self.state, index)
            if after is not None and executor.is_within_bounds(after):
                self.state = after
                self.last_turn[index] = next(self.turns)
                return steps[index]
        return None

    def rank(self, index: int) -> int:
        """The lowest goes first. Steps of one rank take turns."""
        step = self.executor.model.steps[index]
        if step.action != "timeout":
            return 4 if is_tick(step) else 1
        node = dict(step.arguments)["node"]
        if node in self.slots:
            timers = self.state[self.slots[node]].node.timers()
            if timers.keys() - {CLOCK, PATIENT_CLOCK}:  # such as a paused loop
                return 1
        if node != self.leader:
            return 3
        return 0 if self.is_hasty else 2

    def task_frames(self) -> Iterator[FrameType]:
        for name in self.slots:
            for task in COPIES.hold(self.program(name)).tasks.values():
                yield from suspended_frames(task.get_coro())

    def looping_function(self, timer: Timer) -> str | None:
        """Return the function that keeps setting a timer, rather than a helper that it calls."""
        lasting = {*map(function_name, self.frames.intersection(self.task_frames()))}
        functions = [*filter(lasting.__contains__, timer.functions), *timer.functions]
        return next(iter(functions), None)
