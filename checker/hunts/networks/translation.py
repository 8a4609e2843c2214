"""Follow a run with `fire` on the compiled model.

A step of a run may stand for several compiled steps: one for each outcome, message or equal move.
So the run is executed again, and the compiled steps whose states look most alike are tried first.
That only orders the search. Whoever gets an execution lets `fire` show the violation.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from random import Random
from typing import Any

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.moves import move_label
from roamcheck.model.compiler.network_layout import slot_label
from roamcheck.model.interface import Disabled, Model, State, fire
from roamcheck.model.network import Inject, action_of
from roamcheck.model.text import stable_repr
from roamcheck.nodes.errors import HandlerError, ReplayMismatch
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import is_snapshot, unpack

from .actions import MOVE_MAKERS
from .network import Launcher
from .runs import REST, FastRun, GraphStep

Label = tuple[str, ...]  # an action, and the values of the arguments that say where it happens
Look = dict[str, str]  # by label, the text of each slot that is not empty
VARIANT_ARGUMENTS = ("way", "which", "move", "message")
DETOURS = 500  # the steps that are tried beyond one for each step of the run
CYCLES = 3  # the bits of timer resets may need a cycle to settle, and two to repeat


def executions(
    system: NetworkSystem, model: Model, run: FastRun
) -> Iterator[tuple[Execution, int | None]]:
    """Yield the ways in which the model follows a run, each with the steps before its loop.

    Raises ReplayMismatch if there is none.
    """
    if [step.action for step in model.steps] == ["start"]:  # a node has raised in `start`
        yield Execution((0,)), None
        return
    steps = [step for step in run.steps if step != REST]
    looks = looks_of(system, run, steps)
    if run.loop is None:
        raises = run.failure is not None and run.failure.property == NO_EXCEPTION
        for execution, _ in Follower(model, steps, looks, raises).paths():
            yield execution, None
        return
    first = sum(step != REST for step in run.steps[: run.loop])
    cycle, cycle_looks = steps[first:], looks[first + 1 :]
    is_closed = False
    for repeats in range(CYCLES):
        follower = Follower(model, steps + cycle * repeats, looks + cycle_looks * repeats, False)
        for execution, states in follower.paths():
            for loop in range(first, len(states) - 1, len(cycle)):
                if states[loop] == states[-1]:
                    is_closed = True
                    yield execution, loop
    if not is_closed:
        raise ReplayMismatch("the cycle does not return to its first state", len(steps))


def looks_of(system: NetworkSystem, run: FastRun, steps: Sequence[GraphStep]) -> list[Look]:
    """Return the first state of a run, and the one after each step."""
    running = Launcher(system).start(system.network, run.graph, Random(0), run.start_choices)
    texts = Texts()

    def look() -> Look:
        return {slot_label(name): texts.of(value) for name, value in running.state.items()}

    with running.guarding():
        looks = [look()]
        for step in steps:
            running.take(step)
            looks.append(look())
    return looks


class Texts:
    """Gives equal values of a slot the same text, whether their nodes are live or frozen."""

    def __init__(self) -> None:
        self.known: dict[int, tuple[object, str]] = {}  # the value keeps its address in use

    def of(self, value: Any) -> str:
        if id(value) not in self.known:
            self.known[id(value)] = value, self.describe(value)
        return self.known[id(value)][1]

    @staticmethod
    def describe(value: Any) -> str:
        if type(value) is tuple:
            return stable_repr([*map(unpack, value)]) if value else ""
        if not isinstance(value, NodeState):
            return stable_repr(value) if value else ""
        node = value.node
        if is_snapshot(node):
            node = getattr(node.restore(), "__dict__", None)
        return stable_repr((node, value.links, value.up))


class Follower:
    """A depth-first search for the compiled steps. With `raises`, the last one must raise."""

    def __init__(
        self, model: Model, steps: Sequence[GraphStep], looks: Sequence[Look], raises: bool
    ) -> None:
        self.model = model
        self.steps = steps
        self.looks = looks
        self.raises = raises
        self.texts = Texts()
        self.by_label: dict[Label, list[int]] = {}
        for index, step in enumerate(model.steps):
            places = [value for name, value in step.arguments if name not in VARIANT_ARGUMENTS]
            if step.action == "walk":  # the names tell a link that opens from one that closes
                places += [name for name, _ in step.arguments if name not in VARIANT_ARGUMENTS]
            self.by_label.setdefault((step.action, *places), []).append(index)

    def paths(self) -> Iterator[tuple[Execution, list[State]]]:
        """Yield each execution with its states. Raises ReplayMismatch if there is none."""
        indices: list[int] = []  # of the initial state, and then of each step
        states: list[State] = []
        untried = [self.best_last([*enumerate(self.model.initial_states)], 0)]
        visited: set[tuple[int, State]] = set()
        furthest = 0
        is_followed = False
        while untried and len(visited) <= len(self.steps) + DETOURS:
            if not untried[-1]:
                untried.pop()
                continue
            done = len(untried) - 1
            index, state = untried[-1].pop()
            if (done, state) in visited:
                continue
            visited.add((done, state))
            indices[done:] = [index]
            states[done:] = [state]
            furthest = max(furthest, done)
            if done < len(self.steps):
                untried.append(self.best_last([*self.successors(done, state)], done + 1))
            else:
                is_followed = True
                yield Execution(tuple(indices[1:]), indices[0]), [*states]
        if not is_followed:
            step = self.steps[furthest]
            text = f"{step.action}({', '.join(step.nodes)})"
            raise ReplayMismatch(f"step {furthest + 1}, {text}, cannot fire", furthest)

    def successors(self, done: int, state: State) -> Iterator[tuple[int, State]]:
        must_raise = self.raises and done == len(self.steps) - 1
        for label in labels_of(self.steps[done]):
            for index in self.by_label.get(label, ()):
                try:
                    after = fire(self.model, self.model.steps[index], state)
                except HandlerError:
                    if must_raise:
                        yield index, state
                else:
                    if not must_raise and not isinstance(after, Disabled):
                        yield index, after

    def best_last(self, options: list[tuple[int, State]], done: int) -> list[tuple[int, State]]:
        look = self.looks[done]

        def likeness(option: tuple[int, State]) -> int:
            slots = zip(self.model.layout.slots, option[1], strict=True)
            return sum(self.texts.of(value) == look.get(slot.name, "") for slot, value in slots)

        return sorted(options, key=likeness, reverse=True)[::-1] if len(options) > 1 else options


def labels_of(step: GraphStep) -> list[Label]:
    """Return the labels that the compiled steps for a step of a run may have."""
    nodes = step.nodes
    if step.action in MOVE_MAKERS:
        action, arguments = move_label(MOVE_MAKERS[step.action](*nodes))
        names = [name for name, _ in arguments if action == "walk"]
        return [(action, *nodes, *names)]
    match step.action:
        case "inject":
            return [(action_of(Inject("", None)), *nodes)]
        case "call":
            return [(step.detail,)]
        case "return":
            return [("return", *reversed(nodes))]
        case "repeat":
            return [("deliver again later", *nodes)]
        case "fail":
            return [("crash", *nodes, "crashes")]
        case "recover":
            return [("restart", *nodes, "crashes")]
        case "cut":
            return [("disconnect", *ends, "disconnects") for ends in (nodes, nodes[::-1])]
    return [(step.action, *nodes)]
