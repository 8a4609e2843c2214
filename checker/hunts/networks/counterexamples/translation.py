"""Translate a failing random run into steps of the compiled model, so that it can be replayed.

One step of the run may match several compiled steps, for example one for each outcome of a handler.
A depth-first search chooses among them. It executes the original run again alongside, and first
tries the step whose resulting state is most like the original's. A wrong choice cannot give a false
report, since the caller checks the violation on the compiled model.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import accumulate, chain
from random import Random
from typing import Any

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.hunts.networks.execution.actions import MOVE_MAKERS
from roamcheck.checker.hunts.networks.execution.launcher import Launcher
from roamcheck.checker.hunts.networks.runs import (
    CRASH_IN_HANDLER,
    ON_REST,
    ONE_WAY,
    REST,
    WAIT,
    FastRun,
    GraphStep,
)
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.budget import AT_REST, BUDGET_ACTIONS
from roamcheck.model.compiler.channels import Broadcast, Ended, Timed
from roamcheck.model.compiler.faults.common_clock import FINE_DELAYS, longest_wait, time_passed
from roamcheck.model.compiler.faults.partitions import BUDGETED
from roamcheck.model.compiler.faults.time import next_wait
from roamcheck.model.compiler.layout import LANE
from roamcheck.model.compiler.moves import move_label
from roamcheck.model.compiler.network_layout import slot_label
from roamcheck.model.compiler.steps import CUTTING
from roamcheck.model.interface import Disabled, Model, State, Step, fire
from roamcheck.model.network import Inject, action_of
from roamcheck.model.support.text import stable_repr
from roamcheck.nodes.errors import HandlerError, ReplayMismatch
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import RebuildWith
from roamcheck.nodes.snapshot import is_snapshot, unpack

Label = tuple[str, ...]  # an action, and the values of the arguments that say where it happens
Look = dict[str, str]  # a state, as the text of each non-empty slot by the slot's label
# The compiled steps for one step of a run, beginning with any waits, and the state after them.
Way = tuple[tuple[int, ...], State]
# These arguments are ignored when steps are matched. "connection" is among them so that the step
# for connection 0 is tried. Only that step reveals that the model needs more connections.
VARIANT_ARGUMENTS = ("way", "which", "move", "message", "connection")
DETOURS = 500  # how many states the search may visit beyond one for each step of the run
# The most times that a run's final cycle is replayed. The compiled state also has flags for timer
# resets, which may need one iteration to settle and two more to repeat.
CYCLES = 3


def executions(
    system: NetworkSystem, model: Model, run: FastRun
) -> Iterator[tuple[Execution, int | None]]:
    """Yield each compiled execution that matches the run, with the start of its cycle or None.

    Raises ReplayMismatch if no execution matches.
    """
    if [step.action for step in model.steps] == ["start"]:  # a node has raised in `start`
        yield Execution((0,)), None
        return
    steps = [step for step in run.steps if step != REST]
    if run.loop is None:
        raises = run.failure is not None and run.failure.property == NO_EXCEPTION
        for path in Follower(model, steps, Looks(system, run, steps), raises).paths():
            yield execution_of(path), None
        return
    first = sum(step != REST for step in run.steps[: run.loop])
    cycle = steps[first:]
    is_closed = False
    for repeats in range(CYCLES if run.timing is None else 1):
        unrolled = steps + cycle * repeats
        for path in Follower(model, unrolled, Looks(system, run, unrolled), False).paths():
            lengths = [*accumulate((len(indices) for indices, _ in path[1:]), initial=0)]
            for loop in range(first, len(path) - 1, len(cycle)):
                if path[loop][1] == path[-1][1]:
                    is_closed = True
                    yield execution_of(path), lengths[loop]
    if not is_closed:
        raise ReplayMismatch("the cycle does not return to its first state", len(steps))


def execution_of(path: Sequence[Way]) -> Execution:
    initial, *steps = chain.from_iterable(indices for indices, _ in path)
    return Execution(tuple(steps), initial)


class Looks(dict[int, Look]):
    """Maps n to the run's state after n steps. The run is executed again lazily, up to step n."""

    def __init__(self, system: NetworkSystem, run: FastRun, steps: Sequence[GraphStep]) -> None:
        launcher = Launcher(system).like(run)
        launcher.selected = (NO_EXCEPTION,)  # another property would only end it early
        self.running = launcher.start(system.network, run.graph, Random(0), run.start_choices)
        self.steps = steps
        self.done = 0
        self.texts = Texts()

    def __missing__(self, done: int) -> Look:
        if done < self.done:  # the search has backtracked, and the run cannot be rewound
            return {}
        running = self.running
        with running.guarding():
            for step in self.steps[self.done : done]:
                running.take(step)
            self[done] = {slot_label(name): self.texts.of(value) for name, value in running.slots()}
        self.done = done
        return self[done]


class Texts:
    """Turns slot values into comparable text, which is the same for a node and its snapshot."""

    def __init__(self) -> None:
        self.known: dict[int, tuple[object, str]] = {}  # holds each value, so its id is not reused

    def of(self, value: Any) -> str:
        if id(value) not in self.known:
            self.known[id(value)] = value, self.describe(value)
        return self.known[id(value)][1]

    @staticmethod
    def describe(value: Any) -> str:
        if type(value) is tuple:
            return stable_repr([*map(unpacked, value)]) if value else ""
        if not isinstance(value, NodeState):
            return stable_repr(value) if value else ""
        node = value.node
        if is_snapshot(node):
            node = getattr(node.restore(), "__dict__", None)
        timers = [clock for clock in value.clocks if len(clock) > 1]  # omit the timer-reset flags
        return stable_repr((node, value.links, value.up, timers))


def unpacked(item: Any) -> Any:
    if type(item) is Ended:
        return item.number, [*map(unpacked, item.messages)]
    if type(item) is Timed:
        return unpacked(item.item), item.earliest, item.latest
    return Broadcast(unpack(item.message)) if type(item) is Broadcast else unpack(item)


class Follower:
    """A depth-first search for the compiled steps. With `raises`, the last one must raise."""

    def __init__(
        self, model: Model, steps: Sequence[GraphStep], looks: Looks, raises: bool
    ) -> None:
        self.model = model
        self.steps = steps
        self.looks = looks
        self.raises = raises
        self.texts = Texts()
        waits = [(k, longest_wait(step)) for k, step in enumerate(model.steps) if is_tick(step)]
        self.waits = waits[::-1]  # the longest first
        self.by_label: dict[Label, list[int]] = {}
        for index, step in enumerate(model.steps):
            for label in compiled_labels(step):
                self.by_label.setdefault(label, []).append(index)

    def paths(self) -> Iterator[list[Way]]:
        """Yield each execution, from its initial state on. Raises ReplayMismatch if none exists."""
        path: list[Way] = []
        starts: list[Way] = [((k,), state) for k, state in enumerate(self.model.initial_states)]
        untried = [self.sorted_by_likeness(starts, 0)]
        visited: set[tuple[int, State]] = set()
        furthest = 0
        is_followed = False
        while untried and len(visited) <= len(self.steps) + DETOURS:
            if not untried[-1]:
                untried.pop()
                continue
            done = len(untried) - 1
            indices, state = untried[-1].pop()
            if (done, state) in visited:
                continue
            visited.add((done, state))
            path[done:] = [(indices, state)]
            furthest = max(furthest, done)
            if done < len(self.steps):
                untried.append(self.sorted_by_likeness([*self.successors(done, state)], done + 1))
            else:
                is_followed = True
                yield [*path]
        if not is_followed:
            step = self.steps[furthest]
            text = f"{step.action}({', '.join(step.nodes)})"
            raise ReplayMismatch(f"step {furthest + 1}, {text}, cannot fire", furthest)

    def wait(self, state: State, left: int) -> Way | None:
        """Return the ticks that let `left` microseconds pass, or None if a deadline comes first."""
        indices = []
        while left:
            deadline = next_wait(state)
            lengths = ((k, time_passed(deadline, longest)) for k, longest in self.waits)
            if (fitting := next((each for each in lengths if 0 < each[1] <= left), None)) is None:
                raise RebuildWith(FINE_DELAYS)
            index, length = fitting
            after = fire(self.model, self.model.steps[index], state)
            if isinstance(after, Disabled):
                return None
            state = after
            indices.append(index)
            left -= length
        return tuple(indices), state

    def successors(self, done: int, state: State) -> Iterator[Way]:
        step = self.steps[done]
        waited = self.wait(state, step.time - (self.steps[done - 1].time if done else 0))
        if waited is None:
            return
        if step.action == WAIT:
            yield waited
            return
        waits, state = waited
        must_raise = self.raises and done == len(self.steps) - 1
        for label in labels_of(step):
            for index in self.by_label.get(label, ()):
                try:
                    after = fire(self.model, self.model.steps[index], state)
                except HandlerError:
                    if must_raise:
                        yield (*waits, index), state
                else:
                    if not must_raise and not isinstance(after, Disabled):
                        yield (*waits, index), after

    def sorted_by_likeness(self, options: list[Way], done: int) -> list[Way]:
        if len(options) < 2:
            return options
        look = self.looks[done]

        def likeness(option: Way) -> int:
            slots = zip(self.model.layout.slots, option[1], strict=True)
            return sum(self.texts.of(value) == look.get(slot.name, "") for slot, value in slots)

        return sorted(options, key=likeness, reverse=True)[::-1]


def compiled_labels(step: Step) -> list[Label]:
    arguments = [each for each in step.arguments if each[0] not in VARIANT_ARGUMENTS]
    places = [value for name, value in arguments if (name, value) != CUTTING]
    if AT_REST in arguments:
        return [] if CUTTING in arguments else [(ON_REST,)]
    if step.partial_move and step.kind.is_node_step:  # a run omits the arguments of `settles`
        return [(step.action,)]
    if step.action == "walk":  # the names tell a link that opens from one that closes
        places += [name for name, value in arguments if (name, value) != CUTTING]
    if step.action == "partition" and BUDGETED in arguments:
        a, b, one_way, _ = places
        return (
            [("split", a, ONE_WAY)] if one_way == "True" else [("split", a, ""), ("split", b, "")]
        )
    if step.action == "partition":
        return [("partition",)]
    return [(CRASH_IN_HANDLER + step.action if CUTTING in arguments else step.action, *places)]


def labels_of(step: GraphStep) -> list[Label]:
    """Return the labels that the compiled steps for a step of a run may have."""
    nodes = step.nodes
    if step.action.startswith(CRASH_IN_HANDLER):
        whole = labels_of(step._replace(action=step.action.removeprefix(CRASH_IN_HANDLER)))
        return [(CRASH_IN_HANDLER + action, *places) for action, *places in whole]
    if step.action.startswith(LANE):
        return [("deliver", *nodes, step.action.removeprefix(LANE))]
    if step.action in MOVE_MAKERS:
        action, arguments = move_label(MOVE_MAKERS[step.action](*nodes))
        names = [name for name, _ in arguments if action == "walk"]
        return [(action, *nodes, *names)]
    match step.action:
        case "inject":
            return [(action_of(Inject("", None)), *nodes)]
        case "call":
            return [(step.detail, *nodes)]
        case "return":
            return [("return", *reversed(nodes))]
        case "repeat":
            return [(BUDGET_ACTIONS["duplicates"], *nodes)]
        case "fail":
            return [("crash", *nodes, "crashes")]
        case "recover":
            return [("restart", *nodes, "crashes")]
        case "early":
            return [(BUDGET_ACTIONS["early_timeouts"], *nodes)]
        case "settle":
            return [(step.detail.rpartition(" ")[0],)]
        case "split":
            return [("split", ",".join(sorted({*nodes})), step.detail)]
        case "mend":
            return [("heal", "partitions")]
        case "block":
            return [("partition",)]
        case "read":
            return [("deliver ended", *nodes)]
        case "end":
            return [("notice", *reversed(nodes))]
        case "learn":
            return [("learn", *reversed(nodes))]
        case "stall":
            return [("connection timeout", *ends) for ends in (nodes, nodes[::-1])]
        case "cut":
            return [("disconnect", *ends, "disconnects") for ends in (nodes, nodes[::-1])]
    return [(step.action, *nodes)]
