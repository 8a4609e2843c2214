"""Say if a counterexample needs one order of a set, or one outcome of a random draw.

Such a failure may never show when the user runs the same code, which makes it look spurious.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Any

from roamcheck.checker.support.facts import Fact
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.model.classes.choices import runs
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.compiler.steps import action_of
from roamcheck.model.interface import PropertyKind, State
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
MAX_SEARCHED = 50  # the states after another outcome, if the trace cannot go on from it


def choice_hints(trace: Trace) -> list[str]:
    """Return a row on the last step with another outcome, after which the trace does not fail."""
    # The verdict must print even if a step outside the trace raises. Its output is hidden.
    with (
        suppress(Exception),
        trace.system.imports(),
        HandlerOutput().diverted(runs_own_handlers=True),
    ):
        for step in reversed(trace.steps[-LAST_STEPS:]):
            # A cycle counts only if no draw can leave it, so luck cannot help within it.
            is_in_cycle = trace.loop_start is not None and step.number > trace.loop_start
            if is_in_cycle and step.presenter.choices(step):
                continue
            others = [each for each in outcomes(step, step.before) if each.index != step.index]
            rest = [s for each in trace.steps[step.number :] for s in (*each.ticks, each)]
            if others and (need := needed(step)) and not all(fails(trace, o, rest) for o in others):
                return [Fact("note", f"step {step.number} needs {need}")]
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
    """Return whether the property fails after `first` too.

    The actions of `rest` are tried first. If they cannot follow, any nearby failure counts.
    """
    ends = [first]
    for step in rest:
        states = {each.after: None for each in ends if each.error is None}
        ends = [done for state in states for done in outcomes(step, state)][:MAX_STATES]
    is_false = failure_test(trace)
    if ends:
        return any(map(is_false, ends))
    is_invariant = trace.error or (trace.prop and trace.prop.kind is PropertyKind.EVERY_STATE)
    reached = [first]
    seen = {first.after}
    for step in islice(reached, MAX_SEARCHED):  # the list grows
        indices = range(0 if step.error else len(step.model.steps))
        tried = (execute_step(step.presenter, step.model, 0, i, step.after) for i in indices)
        following = [each for each in tried if isinstance(each, TraceStep)]
        if is_false(step) and (is_invariant or not following):
            return True
        for each in following:
            if each.error or each.after not in seen:
                seen.add(each.after)
                reached.append(each)
    return all(map(is_false, reached))


def failure_test(trace: Trace) -> Callable[[TraceStep], bool]:
    """Return a test of whether a step ends as the trace does, perhaps at another node."""
    prop = trace.prop
    if trace.error or prop is None or trace.violation is None:
        return lambda step: step.error is not None
    false = false_predicates(trace.model, prop, trace.violation, trace.vectors, trace.loop_start)
    predicates = [predicate for predicate, _ in false]
    if prop.kind in (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT):
        predicates = [*prop.predicates]
    return lambda step: (
        not predicates or any(p.fails(tuple(step.after[s] for s in p.reads)) for p in predicates)
    )
