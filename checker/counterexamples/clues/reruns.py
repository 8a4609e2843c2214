"""Run a counterexample again, but let one lost message arrive, to see whether its loss matters.

That change leads to states that the real model cannot reach, which must not enter a search's
caches. So these runs use a second build of the model, with all checks for side effects on. Their
budget counts steps and lines, not time, so every machine gets the same results.

A model numbers the outcomes of an action, as in "lose the second message". One more message shifts
those numbers, and the run might then pass only because it has lost another message. So a changed
run repeats each step by its message, timer or choices, and is given up where it cannot.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache, cached_property
from types import FrameType
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.spaces import ReferenceSpace
from roamcheck.checker.counterexamples.traces.trace import TraceStep, live_node
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.steps import action_of
from roamcheck.model.interface import Disabled, Model, Property, PropertyKind, State, StepKey, fire
from roamcheck.nodes.errors import Interruption
from roamcheck.nodes.support.tracers import Tracing
from roamcheck.nodes.values.identity import ExactTuple, is_same

from .investigation import Investigation
from .reads import Read
from .values import differ, size_of, value_at
lazy from ..traces.lassos import has_unmet_premise

# The total cost that all runs may have. Trying a disabled step costs 1.
BUDGET = 100_000
STEP_COST = 25
PARTS_PER_COST = 4  # a step costs 1 extra per this many values in the largest node
MAX_DELIVERIES = 6  # only the last few lost messages are tried
MAX_SETTLING = 200  # a run must end or loop within this many steps after the trace's end
MAX_LINES = 20_000  # of the code under test, in one step


class Inconclusive(Exception):
    """A run cannot go on, so it shows nothing."""


class EndlessStep(Interruption):
    """Aborts a step that runs too many lines. A user's `except Exception` does not catch it."""


class Run(NamedTuple):
    states: list[State]
    loop: int | None  # the run repeats `states[loop:]` forever; None if it was cut off

    @property
    def has_ended(self) -> bool:
        return self.loop == len(self.states) - 1


class Replica:
    """A second build of a trace's model, on which the trace's schedule runs with changes.

    `reads` are the data that the violated property has read.
    """

    def __init__(
        self, case: Investigation, reads: Sequence[Read], model: Model, layout: NodeLayout
    ) -> None:
        self.case = case
        self.reads = reads
        self.model = model
        self.layout = layout
        self.space = ReferenceSpace(model)
        self.budget = BUDGET
        self.lines = 0
        self.deliveries = 0
        self.error: Exception | None = None  # the last that a handler has raised
        trace = case.trace
        size = max(size_of(case.node(name, trace.length)) for name in case.names)
        self.step_cost = STEP_COST + size // PARTS_PER_COST
        if (trace.length - 2) * self.step_cost >= BUDGET:  # the replay alone would spend it
            raise Inconclusive
        indices = {(step.action, step.arguments): k for k, step in enumerate(model.steps)}
        steps = trace.unfolded.steps
        self.schedule = [indices[each.step.action, each.step.arguments] for each in steps]
        # By step number, the position in `states`. A step may include clock ticks before it.
        self.positions = [0]
        for step in trace.steps:
            self.positions.append(self.positions[-1] + len(step.ticks) + 1)
        self.actions: dict[StepKey, list[int]] = {}  # the indices of each action's steps
        for index, each in enumerate(model.steps):
            self.actions.setdefault(action_of(each), []).append(index)
        self.recorded = cache(
            lambda k: self.wording(self.execute(self.schedule[k], self.states[k]))
        )
        kinds = [step.kind for step in model.steps]
        self.node_steps = [k for k, kind in enumerate(kinds) if kind.is_node_step]
        fair_steps = [k for k, kind in enumerate(kinds) if kind.is_fair]
        self.settling_steps = self.node_steps if self.space.has_move_budget else fair_steps
        self.states: list[State] = [model.initial_states[trace.initial_index]]
        self.inputs: list[Any] = []  # by position, the message or timer that the step takes
        with self.limited():
            for position, index in enumerate(self.schedule, 1):
                if position == len(steps) and trace.steps[-1].error:
                    self.inputs.append(trace.steps[-1].consumed)
                elif self.take(index, self.states):
                    self.inputs.append(case.presenter.message(model.steps[index], self.states[-2]))
                else:
                    raise Inconclusive

    # ---- steps -----------------------------------------------------------------------------------

    @contextmanager
    def limited(self) -> Iterator[None]:
        """Limit the lines that user code runs in the block. Turn any failure into Inconclusive."""
        try:
            # `imports` raises the barrier, so that a forbidden call ends only this run.
            with self.case.trace.system.imports(), Tracing(self.count_lines):
                yield
        except (Exception, EndlessStep) as error:
            raise Inconclusive from error

    def count_lines(self, frame: FrameType, event: str, argument: Any) -> Any:
        if event == "call" and self.case.source_of(frame) is None:
            return None
        self.lines += 1
        if self.lines > MAX_LINES:
            raise EndlessStep
        return self.count_lines

    def take(self, index: int, states: list[State], must_change: bool = False) -> bool:
        """Append the successor of the last state, and return whether the step was enabled."""
        if self.budget <= 0:
            raise Inconclusive
        self.lines = 0
        try:
            after = fire(self.model, self.model.steps[index], states[-1])
        except Exception as error:
            self.error = error
            raise
        finally:
            self.budget -= 1 + self.lines // 10
        if isinstance(after, Disabled) or (must_change and after == states[-1]):
            return False
        self.budget -= self.step_cost
        states.append(after)
        return True

    def execute(self, index: int, state: State) -> TraceStep | Disabled:
        self.lines = 0
        self.budget -= 1
        return execute_step(self.case.presenter, self.model, 0, index, state)

    def repeat(self, position: int, states: list[State]) -> bool:
        """Take the step that stands for the trace's step at `position`, if any is enabled."""
        index = self.schedule[position]
        step = self.model.steps[index]
        state = states[-1]
        slots = [slot for slot in (*step.footprint.reads, step.footprint.takes) if slot is not None]
        if all(state[slot] == self.states[position][slot] for slot in slots):
            return self.take(index, states)
        executed = (self.execute(each, state) for each in self.actions[action_of(step)])
        enabled = [each for each in executed if not isinstance(each, Disabled)]
        if errors := [each.error for each in enabled if each.error]:
            self.error = errors[0]
            raise Inconclusive
        same = [each for each in enabled if is_same(each.consumed, self.inputs[position])]
        if same and (len(same) > 1 or not step.kind.is_node_step):
            # Several outcomes are possible, or the step is a fault that must be the same one.
            same = [each for each in same if self.wording(each) == self.recorded(position)]
            if not same:
                raise Inconclusive
        if same:
            return self.take(min(same, key=lambda each: each.index != index).index, states)
        return step.kind.is_node_step and self.deliver_instead(position, enabled, states)

    def wording(self, step: TraceStep | Disabled) -> object:
        """Return what a trace says of a step: its sentence, and what its handlers chose."""
        if isinstance(step, Disabled):
            raise Inconclusive
        return self.case.presenter.sentence(step), self.case.presenter.choices(step)

    def deliver_instead(
        self, position: int, enabled: Sequence[TraceStep], states: list[State]
    ) -> bool:
        """Deliver another message, since the trace's is not next. Return whether one was delivered.

        The other message is either ahead of the trace's in the queue, or was sent in its place.
        """
        step = self.model.steps[self.schedule[position]]
        links = LinkSlots.of(self.model)
        queue = links.source_queue(step, states[-1])
        if queue is None:  # not a delivery: another timer must not fire in place of the trace's
            return False
        waiting = links.queues(states[-1]).get(queue, [])
        is_behind = any(is_same(each, self.inputs[position]) for each in waiting)
        # A message that the trace takes later waits for that step, or else a race could turn.
        later = [
            message
            for index, message in zip(self.schedule[position:], self.inputs[position:], strict=True)
            if self.model.steps[index].arguments[:2] == step.arguments[:2]
        ]
        others = [e for e in enabled if is_behind or not any(is_same(e.consumed, m) for m in later)]
        if len(others) > 1:
            raise Inconclusive
        if not others or not self.take(others[0].index, states):
            return False
        return self.repeat(position, states) if is_behind else True

    def finish(self, states: list[State], position: int) -> Run:
        """Take the trace's remaining steps from `position`, and go on until the run ends or loops.

        A node's step is skipped if it is disabled. But every move and fault must happen, since a
        run that avoids them shows nothing.
        """
        for current in range(position, len(self.schedule)):
            self.follow(current, states)
        return self.settle(states, self.settling_steps)

    def follow(self, position: int, states: list[State]) -> None:
        """Repeat the trace's step at `position`. Only a node's step may be skipped."""
        while not self.repeat(position, states) and self.schedule[position] not in self.node_steps:
            # This move or fault is disabled. Let the nodes run, since the changed run may have
            # extra messages to deliver first.
            if self.is_too_long(states) or not self.take_each(self.node_steps, states):
                raise Inconclusive

    def is_too_long(self, states: list[State]) -> bool:
        return len(states) > len(self.schedule) + MAX_SETTLING

    def settle(self, states: list[State], indices: Sequence[int]) -> Run:
        """Take these steps in turn, until the run ends or loops."""
        starts: dict[State, int] = {}  # where each iteration over the steps began
        while (state := states[-1]) not in starts:
            if self.is_too_long(states):
                return Run(states, None)
            starts[state] = len(states) - 1
            self.take_each(indices, states)
        # Give up if a bound of the model blocked a step that fairness requires. The loop is then
        # unfair.
        held_back = (k for each in states[starts[state] :] for k in self.space.pruned(each))
        if not {*indices}.isdisjoint(held_back):
            raise Inconclusive
        return Run(states, starts[state])

    def take_each(self, indices: Sequence[int], states: list[State]) -> int:
        return sum(self.take(index, states, must_change=True) for index in indices)

    @cached_property
    def control(self) -> Run | None:
        """The run without a change; None if the trace ends in an exception.

        Raises Inconclusive unless the run fails, as the trace does.
        """
        if self.case.trace.steps[-1].error:
            return None
        with self.limited():
            run = self.finish([*self.states], len(self.schedule))
        if self.passes(run):
            raise Inconclusive
        return run

    def with_delivery(self, message: TrackedMessage) -> Run:
        """Return the run in which a lost message arrives, in the step that has lost it."""
        position = self.positions[message.ended_at or 0]
        states = self.states[: position + 1]
        layout = self.layout
        names = layout.names
        with self.limited():
            values = {
                name: layout.wrap_node(name, v) for name, v in zip(names, states[-1], strict=True)
            }
            execution = layout.begin_step(values)
            sender, to = message.sender, message.receiver
            branch, *_ = execution.call_branching(
                to, "receive", sender, message.payload, connection=execution.connection(to, sender)
            )
            outcome = branch.outcome()
            after = [layout.unwrap_node(outcome.values[name]) for name in names]
            for name, items in outcome.appended.items():
                slot = layout.slot[name]
                after[slot] = self.model.layout.slots[slot].append(after[slot], (*items,))
            return self.finish([*states, ExactTuple(after)], position)

    # ---- judging ---------------------------------------------------------------------------------

    def has_bearing(self, message: TrackedMessage) -> bool | None:
        """Return whether delivering a lost message removes the violation or changes `reads`.

        None means unknown.
        """
        self.deliveries += 1
        if self.deliveries > MAX_DELIVERIES:
            return False
        with suppress(Inconclusive):
            control = self.control
            run = self.with_delivery(message)
            if self.passes(run) or differ(self.read_in(run), self.read_in(control)):
                return True
            return None if run.loop is None else False
        return None

    def read_in(self, run: Run | None) -> list[object]:
        nodes = self.case.presenter.nodes(self.model, run.states[-1]) if run else {}
        return [value_at(live_node(nodes[name]), path) for name, path in self.reads if nodes]

    def passes(self, run: Run, only_alike: bool = False) -> bool:
        """Return whether a run is known to satisfy the violated property. Raises Inconclusive.

        With `only_alike`, ignore violations that differ from the trace's, as in their subscriber.
        """
        properties = (p for p in self.model.properties if p.name == self.case.trace.property)
        with self.limited():
            return all(self.judge(run, prop, only_alike) for prop in properties)

    def judge(self, run: Run, prop: Property, only_alike: bool) -> bool:
        def fails(state: State) -> bool:
            self.lines = 0
            self.budget -= len(prop.predicates)
            failing = (p for p in prop.predicates if p.fails(tuple(state[k] for k in p.reads)))
            return any(not only_alike or self.case.fails_alike(p, state) for p in failing)

        states = run.states
        if prop.kind is PropertyKind.EVERY_STATE:
            return not any(map(fails, reversed(states)))
        if run.loop is None or prop.deadline is not None:
            return False
        holds_finally = prop.kind is not PropertyKind.LEADS_TO and not any(
            map(fails, states[run.loop :])
        )
        match prop.kind:
            case PropertyKind.QUIESCENT:
                # A run that is never quiescent would pass vacuously, so it must have ended.
                return run.has_ended and not any(
                    fails(state) and self.space.is_quiescent(state) for state in reversed(states)
                )
            case PropertyKind.EVENTUALLY_ALWAYS:
                return holds_finally and (run.has_ended or prop.traps is None)
            case PropertyKind.LEADS_TO:
                return not has_unmet_premise(self.space, prop, states, run.loop)
            case PropertyKind.RUN:
                return holds_finally and run.has_ended
            case PropertyKind.TERMINATION:
                is_over = run.has_ended and self.space.is_terminal(states[-1])
                return is_over or (bool(prop.predicates) and holds_finally)
        return False  # the other kinds are about optional steps, which these runs do not take


def with_replica(
    case: Investigation, reads: Sequence[Read], use: Callable[[Replica], object]
) -> bool:
    """Call `use` with a `Replica`, if the trace replays. Return whether the results are valid.

    They are invalid if a changed run has written to a global. That write is undone.
    """
    if not case.can_rerun or not case.trace.steps:
        return False
    builder = case.trace.system.builder()
    is_valid = False

    def run(model: Model, layout: NodeLayout) -> None:
        nonlocal is_valid
        try:
            use(Replica(case, reads, model, layout))
            is_valid = True
        finally:
            for guards in builder.all_guards():
                is_valid &= not guards.undo_changes()
        # Leave by an exception, to skip the builder's final checks, which only a verdict needs.
        raise Inconclusive

    with suppress(Exception):
        builder.with_layout(run)
    return is_valid
