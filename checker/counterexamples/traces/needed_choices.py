"""Say if a counterexample needs one order of a set, or one outcome of a random draw.

Such a failure may never show when the user runs the same code, which makes it look spurious.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from roamcheck.checker.support.facts import Fact
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.model.classes.choices import runs
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.compiler.steps import action_of
from roamcheck.model.interface import State
from roamcheck.nodes.handlers import MAY_BRANCH
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.snapshot import unpack
from roamcheck.nodes.values.identity import is_same

from .execution import execute_step
from .reasons import false_predicates
from .step_calls import time_of
from .trace import Trace, TraceStep

LAST_STEPS = 30  # earlier choices are not examined
MAX_STATES = 20  # that are followed side by side


def choice_hints(trace: Trace) -> list[str]:
    """Return a row on the last step with another outcome, after which the trace does not fail."""
    # The verdict must print even if a step outside the trace raises. Its output is hidden.
    with (
        suppress(Exception),
        trace.system.imports(),
        HandlerOutput().diverted(runs_own_handlers=True),
    ):
        for step in reversed(trace.steps[-LAST_STEPS:]):
            others = [each for each in outcomes(step, step.before) if each.index != step.index]
            rest = [s for each in trace.steps[step.number :] for s in (*each.ticks, each)]
            if others and (need := needed(step)) and not all(fails(trace, o, rest) for o in others):
                return [Fact("hint", f"step {step.number} needs {need}")]
    return []


def outcomes(step: TraceStep, state: State) -> Iterator[TraceStep]:
    """Yield each outcome in `state` of the action that `step` takes, with the same first call."""
    for index, each in enumerate(step.model.steps):
        if action_of(each) == action_of(step.step):
            done = execute_step(step.presenter, step.model, 0, index, state)
            if isinstance(done, TraceStep) and (
                state is not step.before or is_same(first_call(done), first_call(step))
            ):
                yield done


def first_call(step: TraceStep) -> tuple[Any, ...]:
    """Return the node, the handler and the arguments with which a step begins."""
    if isinstance(call := getattr(step.error, "source", None), HandlerCall):
        return call.name, call.event, tuple(call.arguments)
    return next(iter(step.events), ())


def needed(step: TraceStep) -> str | None:
    """Return in words what gives a step several outcomes, unless its code lists them."""
    if choices := step.presenter.choices(step):
        return f"one draw: {choices[0].slot} {choices[0].description}"
    name, event, arguments = first_call(step) or ("", "", ())
    if event not in MAY_BRANCH or "cut" in step.arguments:  # the network itself has several ways
        return None
    node: Any = step.presenter.nodes(step.model, step.before)[name]
    call = HandlerCall(name, event, arguments, time=time_of(node, step.before))
    if any(who != name and handler == "receive" for who, handler, _ in step.events):
        return None  # the receiver on a synchronous link may be the one that has chosen
    if isinstance(node, MergedSnapshot):
        if any(run.choices for run in runs(node, node.variants[0], call)):
            return None
    elif isinstance(call.bind(getattr(node, event))(*map(unpack, arguments)), Iterator):
        return None
    return f"one order of a set that {name}.{event} reads; Python may use any order"


def fails(trace: Trace, first: TraceStep, rest: list[TraceStep]) -> bool:
    """Return whether the actions of `rest` can follow `first`, and end as the trace does."""
    ends = [first]
    for step in rest:
        states = {each.after: None for each in ends if each.error is None}
        ends = [done for state in states for done in outcomes(step, state)][:MAX_STATES]
    if trace.error or trace.prop is None or trace.violation is None:
        return any(each.error for each in ends)
    false = false_predicates(
        trace.model, trace.prop, trace.violation, trace.vectors, trace.loop_start
    )
    predicates = [predicate for predicate, _ in false]
    return any(
        not predicates or any(p.fails(tuple(end.after[s] for s in p.reads)) for p in predicates)
        for end in ends
    )
