"""Run one long execution of asyncio programs, to find out why their search does not end.

The sample runs of `checker/core/diagnosis/cycles.py` try every step in every state. That is too
slow for programs, whose steps take milliseconds. But an endless program nearly always has a timer
that keeps it going. So a `LongRun` takes one step in each state, and favours one program's timers.

The run uses the model's steps, although calling ordinary objects would be faster. Only those steps
give each program its own globals. Direct calls would change the globals that the search starts
from.

A "timeout" step is anything that a program does without a message. It advances the clock to the
next timer (under the name `CLOCK` or `PATIENT_CLOCK`), resumes a paused event loop, or runs an
executor's job. `views` holds the data that the properties read of each node.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import count
from math import inf
from typing import Any, cast

from roamcheck.checker.core.diagnosis.deadline import Deadline
from roamcheck.checker.core.diagnosis.sizes import fault_of
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.model.classes.table import LocalState
from roamcheck.model.interface import Disabled, Model, Step, fire
from roamcheck.programs.live.ending import QUIET
from roamcheck.programs.runtime.frames import function_name
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.runtime.time.timeline import EPOCH
from roamcheck.programs.runtime.time.timers import Timer
from roamcheck.programs.timing import CLOCK, PATIENT_CLOCK
from roamcheck.programs.wording.steps import holds_program

from .loops import looping_function, task_frames
from .subjects import Subjects

STEPS_PER_ROUND = 16  # a round also ends after this many steps without a timer firing


class LongRun:
    """One execution without faults, divided into rounds that each end when a timer fires.

    The timers of `fastest` fire before other nodes' timers. If `timers_first`, they also fire
    before messages are delivered.
    """

    def __init__(self, model: Model, fastest: str, timers_first: bool, subjects: Subjects) -> None:
        """Begin at the first initial state. The run never takes a fault or an optional move."""
        self.model = model
        self.fastest = fastest
        self.timers_first = timers_first
        self.state: Any = model.initial_states[0]
        # The index of each program in a state tuple, by name. Other nodes are left out.
        self.slots = {
            spec.name: slot
            for slot, spec in enumerate(model.layout.slots)
            if holds_program(self.state[slot])
        }
        self.steps = [step for step in model.steps if not fault_of(step)]
        self.visited = {self.state}
        self.rounds = 0
        # Number the steps taken, so that the least recently taken step can go first.
        self.turns = count(1)
        self.last_turn: dict[int, int] = {}  # by the address of a step
        # What has happened since `advance` last began.
        self.active: set[str] = set()  # the programs that have done more than wait
        self.fired: dict[tuple[str, str], Timer] = {}  # by program and place
        self.deliveries: dict[tuple[str, str], None] = {}  # sender and receiver
        self.subjects = subjects
        self.views: dict[object, object] = {}  # what the properties last saw of each node
        self.last_fired: list[tuple[str, Timer]] = []  # the latest timers, with their program
        self.mattering: set[str] = set()  # the functions whose timers have changed a view
        # When each timer first changed data that the properties read, in nanoseconds, by program
        # and source line. If that data holds future times, such as the end of a lease, `ahead` is
        # the longest wait seen, also in nanoseconds.
        self.first_changes: dict[tuple[str, str], int] = {}
        self.ahead = 0
        self.watch_subjects(self.slots)

    def watch_subjects(self, changed: Iterable[str]) -> None:
        """Record what the properties now read. If that has changed, blame the last timers to fire.

        Those timers are the likely cause, since a timer waits until nothing else is pending (unless
        `timers_first`).
        """
        before = dict(self.views)
        for name in changed:
            view = self.subjects.view_of(self.program(name))
            self.views[name] = view.data
            self.ahead = max(self.ahead, view.ahead)
        for slot, projection in self.subjects.projections:
            if slot not in self.slots.values():  # such as a plain node, or the history
                value = self.state[slot]
                self.views[slot, projection] = projection(value) if projection else value
        for name, timer in self.last_fired if self.views != before else ():
            self.mattering.update(timer.functions)
            self.first_changes.setdefault((name, timer.place), timer.deadline - EPOCH)

    def matters(self, name: str, function: str) -> bool:
        """Return whether a property may depend on the timers that a function of a program sets."""
        frames = (f for f in task_frames(self.program(name)) if function_name(f) == function)
        is_writer = any(self.subjects.is_written_by(frame.f_code) for frame in frames)
        return is_writer or function in self.mattering

    def local_state(self, name: str) -> LocalState:
        """Return a program's present state. Of several that differ in dict order, take the
        first.
        """
        state: LocalState = self.state[self.slots[name]].node.variants[0]
        return state

    def program(self, name: str) -> Any:
        """Return a real object in the program's present state, which must only be read."""
        return self.local_state(name).peek()

    def clock(self, name: str) -> Clock:
        clock: Clock = self.program(name)._loop.clock
        return clock

    def advance(self, rounds: int, deadline: Deadline) -> bool:
        """Continue until the run has had `rounds` rounds. Return False if it ends sooner.

        Record the active programs, fired timers and deliveries, which explain what keeps the run
        going. Steps in which only time passes do not count, and too many of them in a row end the
        run.
        """
        self.active = set()
        self.fired = {}
        self.deliveries = {}
        steps = waits = 0
        table = self.state[self.slots[self.fastest]].node.merger.table
        while self.rounds < rounds:
            deadline.check()
            # The programs' states before the step, which still hold the timers that the step fires.
            states = {name: self.local_state(name) for name in self.slots}
            calls = table.calls
            step = self.take_step()
            deadline.calls += table.calls - calls
            if step is None or QUIET.is_reached(waits):
                return False
            arguments = dict(step.arguments)
            node = arguments.get("node", "")
            fired = next_timers(states[node]) if step.action == "timeout" and node in states else []
            if is_tick(step) or fired is None:
                waits += 1
                continue
            self.fired |= {(node, timer.place): timer for timer in fired}
            changed = [n for n, state in states.items() if state is not self.local_state(n)]
            self.active.update(changed)
            self.last_fired = [(node, timer) for timer in fired] or self.last_fired
            self.watch_subjects(changed)
            if "from" in arguments and "to" in arguments:
                self.deliveries[arguments["from"], arguments["to"]] = None
            waits = 0
            steps += 1
            # An endless exchange of messages has rounds too, although no timer fires.
            if fired or steps == STEPS_PER_ROUND:
                self.rounds += 1
                steps = 0
        return True

    def take_step(self) -> Step | None:
        """Take and return the first enabled step by `rank`, or return None if the run is over.

        A step that violates the model's constraints is skipped. The run is over if no step is
        enabled, or if a state repeats, which shows that nothing grows.
        """
        for step in sorted(self.steps, key=lambda s: (self.rank(s), self.last_turn.get(id(s), 0))):
            after = fire(self.model, step, self.state)
            if isinstance(after, Disabled) or not self.model.satisfies_constraints(after):
                continue
            if after in self.visited:
                return None
            self.visited.add(after)
            self.state = after
            self.last_turn[id(step)] = next(self.turns)
            return step
        return None

    def rank(self, step: Step) -> tuple[int, bool]:
        """Return a step's sort key. The lowest rank goes first, and steps of equal rank take turns.

        0. The timers of `fastest`, if `timers_first`.
        1. Steps that take no time: deliveries, jobs and resuming a loop.
        2. The timers of `fastest`, otherwise.
        3. The other nodes' timers.
        4. Steps that only let time pass.
        """
        arguments = dict(step.arguments)
        node = arguments.get("node", "")
        if is_tick(step):
            rank = 4
        elif step.action != "timeout" or (node in self.slots and is_busy(self.local_state(node))):
            rank = 1
        elif node != self.fastest:
            rank = 3
        else:
            rank = 0 if self.timers_first else 2
        # A step with the argument "way" is an alternative outcome of an action, such as pausing a
        # busy loop for another input. It sorts after the action's first outcome.
        return rank, "way" in arguments

    def looping_function(self, name: str, timer: Timer) -> str | None:
        return looping_function(self.program(name), timer.functions)


def is_busy(state: LocalState) -> bool:
    """Return whether a timeout may resume the loop or finish a job, instead of moving the clock."""
    return any(name not in (CLOCK, PATIENT_CLOCK) for name, _ in state.timers)


def next_timers(state: LocalState) -> list[Timer] | None:
    """Return the timers that the program's next "timeout" step fires.

    Return None if the step moves the clock but reaches no timer. Return [] if the loop has other
    work to do first, or has no timer.
    """
    if is_busy(state):
        return []
    clock: Clock = cast(Any, state.peek())._loop.clock
    if (first := clock.timers.next_timer()) is None:
        return []
    # Without a `latency`, the program's own `tick` limits how far one timeout moves its clock.
    if not clock.is_timed and first.deadline - clock.time.now > (clock.tick or inf):
        return None
    return [timer for timer in clock.timers.pending if timer.deadline == first.deadline]
