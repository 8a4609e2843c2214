"""Carry a trace over to a rebuilt model, so that it can be replayed there.

A check builds its model again when it learns more about the user's code. Builds may differ in the
numbering of steps, in the length of a clock tick, and in whether they merge states that differ
only in the order of a dict's keys.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from roamcheck.checker.counterexamples.traces.countdowns import layout_of, without_countdowns
from roamcheck.checker.counterexamples.traces.elapsed import is_tick, tick_seconds
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.verdicts.failures import summarize
from roamcheck.model.compiler.durations import MICROSECONDS, model_tick
from roamcheck.model.compiler.faults.ticks import Scale, scale_of
from roamcheck.model.interface import Model, State, Step
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import Snapshot

from .replay import Execution, next_tick


def path_in(model: Model, trace: Trace) -> Execution:
    """Return the trace's path in another build of its model, where indices may differ."""
    if is_rescaled(model, trace) and (path := path_by_times(model, trace)):
        return path
    trace = trace.unfolded
    # If the two builds merge different states, they number a handler's outcomes differently. Then
    # match steps by their effects.
    if merged_nodes(model.initial_states[0]) != merged_nodes(trace.vectors[0]):
        with suppress(StopIteration):
            return path_by_content(model, trace)
    return Execution(indices_in(model, (step.step for step in trace.steps)), trace.initial_index)


def is_rescaled(model: Model, trace: Trace) -> bool:
    """Return whether the model and the trace differ in time scale, and either rounds durations."""
    if model is trace.model or model_tick(model) is None:
        return False
    scale = model_scale(model)
    return scale != model_scale(trace.model) and (scale.is_widened or trace.is_widened)


def model_scale(model: Model) -> Scale:
    layout = layout_of(model)
    return scale_of(layout.net, layout.learned)


def path_by_times(model: Model, trace: Trace) -> Execution | None:
    """Return the trace's path in a model with another clock tick; None if there is no such path.

    Each step's time is rounded down to a tick, which keeps every delay within the model's rounded
    bounds.
    """
    presenter = trace.system.presenter
    tick = model_scale(model).tick
    # Equal messages may differ in age, so several states can match.
    paths: dict[State, tuple[int, ...]] = {model.initial_states[trace.initial_index]: ()}
    now = 0
    for step in trace.steps:
        time = round((step.time or 0) * MICROSECONDS) // tick
        expected = without_countdowns(trace.model, step.after).items()
        similar = [i for i, each in enumerate(model.steps) if each.action == step.action]
        found = {}
        for start, path in paths.items():
            state = start
            count = 0
            while count < time - now and (waited := next_tick(presenter, model, state)):
                state = waited.after
                count += 1
            prefix = path + (len(model.steps) - 1,) * count
            if is_tick(step.step):
                found[state] = prefix
                continue
            for index in similar:
                taken = execute_step(presenter, model, 0, index, state)
                if isinstance(taken, TraceStep) and bool(taken.error) == bool(step.error):
                    content = without_countdowns(model, taken.after)
                    if all(content.get(name) == value for name, value in expected):
                        found.setdefault(taken.after, (*prefix, index))
        paths = found
        now = time
    return next((Execution(path, trace.initial_index) for path in paths.values()), None)


def indices_in(model: Model, steps: Iterable[Step]) -> tuple[int, ...]:
    """Return the indices in `model` of steps from an earlier build. Raises KeyError."""
    indices = {(s.action, s.arguments): i for i, s in enumerate(model.steps)}
    return tuple(indices[s.action, s.arguments] for step in steps for s in refined(model, step))


def refined(model: Model, step: Step) -> list[Step]:
    """Return `[step]`, or for a tick, as many of `model`'s ticks as take the same time."""
    if not tick_seconds(step):
        return [step]
    # Search from the end for the model's tick, and repeat it to cover the same time.
    tick = next(filter(is_tick, reversed(model.steps)))
    return [tick] * round(tick_seconds(step) / tick_seconds(tick))


def position_in(model: Model, trace: Trace, position: int) -> int:
    """Return how many steps of `model` correspond to the trace's first `position` steps."""
    prefix = replace(trace, steps=trace.steps[:position], loop_start=None)
    if is_rescaled(model, trace) and (moved := path_by_times(model, prefix)):
        return len(moved.steps)
    path = (each for step in prefix.steps for each in (*step.ticks, step))
    return sum(len(refined(model, step.step)) for step in path)


def merged_nodes(state: State) -> list[bool]:
    """Return for each mutable node whether the order of its dicts' keys is ignored."""
    nodes = (value.node for value in state if isinstance(value, NodeState))
    return [node.is_merged for node in nodes if isinstance(node, Snapshot)]


def path_by_content(model: Model, trace: Trace) -> Execution:
    """Return the trace's path in `model`, matching steps by their effects instead of their labels.

    Labels are unreliable if the two builds merge different dict orders. Raises StopIteration if no
    step of `model` has the same effect as a step of the trace.
    """

    def content(state: State) -> list[object]:
        return [
            (v.node.paths(), v.links, v.up, v.clocks)
            if isinstance(v, NodeState) and isinstance(v.node, Snapshot)
            else v
            for v in state
        ]

    def effect(step: TraceStep) -> tuple[object, ...]:
        # The candidate steps have no elapsed time and no names, so the comparison omits both.
        headline = str(replace(step, time=None, elapsed=None, names=None, previous=None))
        return headline, step.error and summarize(step.error), content(step.after)

    start = content(trace.vectors[0])
    indices = []
    initial, state = next((i, s) for i, s in enumerate(model.initial_states) if content(s) == start)
    for recorded in trace.steps:
        candidates = (
            execute_step(recorded.presenter, model, recorded.number, index, state)
            for index, step in enumerate(model.steps)
            if step.action == recorded.action
        )
        expected = effect(recorded)
        taken = next(s for s in candidates if isinstance(s, TraceStep) and effect(s) == expected)
        indices.append(taken.index)
        state = taken.after
    return Execution(tuple(indices), initial)
