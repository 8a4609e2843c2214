"""Recover which handlers of a node ran in a step of a trace, and with which arguments.

A trace's explanations need these calls to run the handlers again.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from roamcheck.model.classes.calls import NodeFailure
from roamcheck.model.classes.choices import runs, runs_between
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.classes.table import Derivation
from roamcheck.model.compiler.execution import CUT
from roamcheck.nodes.class_node import has_handler
from roamcheck.nodes.outcomes import HandlerCall

from .fates import unsent_messages
from .links import LinkSlots
from .queue_changes import queue_changes
from .trace import TraceStep


def derivations(step: TraceStep, start: MergedSnapshot, end: MergedSnapshot) -> list[Derivation]:
    """Return the node's handler calls in a step, each with its prior state and its choices.

    `start` and `end` are the node before and after the step.
    """
    state = start.variants[0]
    if isinstance(step.error, NodeFailure):
        call = step.error.source
        if not isinstance(call, HandlerCall) or call.name != start.name:
            return []
        failures = (run for run in runs(start, state, call) if isinstance(run.result, NodeFailure))
        place = step.error.place
        return [run.derivation for run in failures if getattr(run.result, "place", "") == place][:1]
    if end.has_failed or any(event[:2] == (start.name, "restart") for event in step.events):
        return []
    ways = runs_between(state, handler_calls(step, end), end, sent_by(step, start.name))
    return [run.derivation for calls, _ in ways[:1] for run in calls]


def time_of(node: MergedSnapshot, slots: Sequence[Any]) -> Any:
    return next((value.time for value in slots if getattr(value, "node", None) is node), None)


def handler_calls(step: TraceStep, node: MergedSnapshot) -> list[HandlerCall]:
    calls: list[HandlerCall] = []
    connection = 0
    for name, event, arguments in step.events:
        if name == node.name and event == "connection":  # belongs to the next event
            (connection,) = arguments
        elif name == node.name and event == CUT:
            calls[-1].cut = arguments[1]
        elif name == node.name:
            if event != "reset_timer" and has_handler(node.kind, event):
                time = time_of(node, step.after)
                calls.append(HandlerCall(name, event, arguments, connection, time=time))
            connection = 0
    return calls


def sent_by(step: TraceStep, name: str) -> list[tuple[str, Any]]:
    """Return the (receiver, message) pairs that a node is seen to send in the step."""
    changes = queue_changes(LinkSlots.of(step.model), step)
    sent = [(v, message) for (u, v, _), _, added in changes if u == name for message in added]
    unsent = unsent_messages(step.model, step.events)
    sent += ((each.receiver, each.message) for each in unsent if each.sender == name)
    # Synchronous messages and notes to monitors are never queued. Find them among the step's later
    # events.
    for to, event, arguments in step.events[1:]:
        if event == "noted" or (event == "receive" and arguments[0] == name):
            sent.append((to, arguments[-1]))
    return sent
