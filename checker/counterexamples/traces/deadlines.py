"""Check whether an execution converges within the time that `converges_within` allows.

An `eventually_always` property must be true once that time has passed since the last *disturbance*.
A disturbance is a step whose timing the protocol does not control: a move, a fault, or a node
noticing a broken link. Some disturbances, such as that noticing, are certain to come. The deadline
does not apply while one of them is pending.

The time is summed along an execution, or along a state graph's longest paths. Storing it in each
state would multiply the states, and keep them from repeating.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import replace
from math import inf

from roamcheck.checker.counterexamples.wording.display import LATENESS
from roamcheck.model.compiler.durations import MICROSECONDS, format_microseconds
from roamcheck.model.compiler.step_times import is_disturbance as is_disturbance
from roamcheck.model.compiler.step_times import may_wait_uncounted
from roamcheck.model.interface import Disabled, Model, Property, State, Step, fire
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.violation import Violation

from .elapsed import seconds_taken
from .spaces import StateSpace


def awaits_disturbance(model: Model, state: State) -> bool:
    """Return whether a disturbance is certain to come, such as a node noticing a broken link."""
    owed = (step for step in model.steps if step.kind.is_fair and is_disturbance(step))
    try:
        return any(type(fire(model, step, state)) is not Disabled for step in owed)
    except HandlerError:
        return True


def undisturbed_after(model: Model, so_far: float, step: Step, before: State) -> float:
    """Return the microseconds since the last disturbance, once `step` has been taken.

    `so_far` is that time before the step. If the model rounds its durations, the result is an
    estimate, possibly infinite, which `in_real_time` must confirm.
    """
    if is_disturbance(step):
        return 0
    if may_wait_uncounted(model, before):
        return inf
    return so_far + round(seconds_taken(step, before) * MICROSECONDS)


def late_violations[S: Hashable](
    space: StateSpace[S], prop: Property, undisturbed: float, last: S
) -> list[Violation]:
    """Return the property's violations in state `last`, if its deadline has passed.

    `undisturbed` is the number of microseconds since the last disturbance.
    """
    if prop.deadline is None or undisturbed <= prop.deadline:
        return []
    return [] if awaits_disturbance(space.model, space.state(last)) else space.failing(prop, last)


def undisturbed_time[S: Hashable](
    space: StateSpace[S], steps: Sequence[int], states: Sequence[S]
) -> float:
    """Return the microseconds from an execution's last disturbance to its end."""
    model = space.model
    time = 0.0
    for index, before in zip(steps, states, strict=False):
        time = undisturbed_after(model, time, model.steps[index], space.state(before))
    return time


def with_lateness(violation: Violation, deadline: int, undisturbed: int) -> Violation:
    late = format_microseconds(undisturbed - deadline)
    text = f"{late} ({format_microseconds(undisturbed)} since the last disturbance)"
    return replace(violation, values=(*violation.values, (LATENESS, text)))
