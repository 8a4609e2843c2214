"""Describe, for a printed trace, how each step opens, uses or ends tcp connections.

Each node numbers its own end of a connection. The trace names the connection by one number for both
ends.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.connection_events import (
    End,
    connection_calls,
    learned_end,
)
from roamcheck.checker.counterexamples.traces.connection_names import ConnectionNames
from roamcheck.checker.counterexamples.traces.fates import is_detected
from roamcheck.checker.counterexamples.traces.links import ConnectionEnd, LinkSlots
from roamcheck.checker.counterexamples.traces.trace import Presenter, TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.model.interface import State

# The label in a sequence chart, by the handler that runs. An asyncio program's attempt to connect
# (a dial) arrives through `receive`.
LINK_LABELS = {"opened": "connect", "link_up": "accept", "link_down": "close", "receive": "dial"}


class LinkLine(NamedTuple):
    nodes: tuple[str, str]
    label: str
    is_up: bool = False


def live_names(names: ConnectionNames, step: TraceStep, state: State, a: str, b: str) -> set[int]:
    """Return the names of the live connections between two nodes, even if only one node knows."""
    ends = names.ends(LinkSlots.of(step.model), state)
    return {name for end, name in ends if end.is_live and {end.node, end.peer} == {a, b}}


def ended_text(step: TraceStep, a: str, b: str) -> str:
    """Name the one connection between two nodes that a disconnect ends."""
    before = live_names(step.names_before, step, step.before, a, b)
    ended = before - live_names(step.names_after, step, step.after, a, b)
    return f"connection {min(ended)}" if ended else "a connection"


def step_end(step: TraceStep) -> End | None:
    """Return the connection end at which a step delivers a message or notices a disconnect."""
    match step.action, step.arguments:
        case "notice", {"node": node, "of": peer, "connection": own}:
            return node, peer, int(own)
    match LinkSlots.of(step.model).source_queue(step.step, step.before):
        case sender, receiver, int(number):
            return receiver, sender, number
    return None


def connection_suffix(step: TraceStep, presenter: Presenter) -> str:
    """Name the tcp connection on which a step delivers, if there is one."""
    if (end := step_end(step)) is None:
        return ""
    ended = "ended " if presenter.is_late(step) else ""
    return f" on {ended}{step.names_before.text(*end)}"


def connection_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield the connections that a step opens, ends or closes."""
    slots = LinkSlots.of(step.model)
    before = step.names_before.ends(slots, step.before)
    after = step.names_after.ends(slots, step.after)

    def change(end: ConnectionEnd, name: int, verb: str, names: ConnectionNames) -> SlotChange:
        text = f"connection {name} to {end.peer} {verb}"
        return SlotChange(end.node, text, text + names.aside(end.node, end.peer, end.number))

    kept = {(end.node, end.number, name) for end, name in after}  # whether live or not
    # The headline of a "notice" step already says that the connection has ended.
    noticed = step_end(step) if step.action == "notice" else None
    for end, name in before:
        if (end.node, end.number, name) not in kept and end[:3] != noticed:
            yield change(end, name, "closes", step.names_before)
    known = {(end.node, name) for end, name in before}
    for end, name in after:
        if (end, name) in before:
            continue
        verb = "opens" if end.is_live else "ends unnoticed"
        if not end.is_live and (end.node, name) not in known:
            verb = "opens, but has already ended"
        yield change(end, name, verb, step.names_after)


def tcp_headline(step: TraceStep) -> str | None:
    """Return the sentence for a step that opens or ends a connection; None for any other."""
    match step.action, step.arguments:
        case "disconnect", {"a": a, "b": b}:
            if len(live_names(step.names_before, step, step.before, a, b)) > 1:
                return f"{ended_text(step, a, b)} between {a} and {b} breaks"
            return f"the connection between {a} and {b} breaks"
        case "connection timeout", {"a": a, "b": b}:
            if len(live_names(step.names_before, step, step.before, a, b)) > 1:
                return f"the connections between {a} and {b} time out"
            return f"the connection between {a} and {b} times out"
        case "learn", {"node": node, "of": peer} if learned := learned_end(step):
            name = step.names_after.name(*learned.end)
            if any(event == "opened" for event, _ in connection_calls(step.events)):
                return f"{node} learns that its dial to {peer} has made connection {name}"
            return f"{node} accepts connection {name} from {peer}"
        case "notice", {"node": node, "of": peer, "connection": number}:
            name = step.names_before.name(node, peer, int(number))
            aside = step.names_before.aside(node, peer, int(number))
            if not is_detected(step, node):
                return f"connection {name} to {peer} ends at {node}{aside}"
            return f"{node} detects that its connection {name} to {peer} has ended{aside}"
    return None


def link_line(step: TraceStep) -> LinkLine | None:
    """Return the line to draw in a sequence chart if the step connects or disconnects two nodes."""
    match step.action, step.arguments:
        case (("disconnect" | "connection timeout"), {"a": a, "b": b}):
            return LinkLine((a, b), step.action.removeprefix("connection "))
        # A node changes its own links. Draw a line only if it opens or closes just one connection.
        case (("relink" | "learn"), {"node": node}):
            calls = [*connection_calls(step.events)]
            # Prefer the node's own handler calls. If it has none yet, use the accepting peer's.
            own = [call for call in calls if call[1][0] == node] or calls
            if len(own) == 1:
                event, end = own[0]
                is_up = event != "link_down"
                names = step.names_after if is_up else step.names_before
                label = LINK_LABELS[event]
                if LinkSlots.of(step.model).ends:
                    label += f" #{names.name(*end)}"
                return LinkLine(end[:2], label, is_up)
    return None
