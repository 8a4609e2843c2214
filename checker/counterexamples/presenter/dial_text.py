"""Describe, for a trace, a node's requests to open a link (to *dial*) or to close one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from roamcheck.checker.counterexamples.traces.connection_events import connection_calls
from roamcheck.checker.counterexamples.traces.connection_names import ConnectionNames
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.queue_changes import multiset_difference
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange, display_value
from roamcheck.model.compiler.dialling import DIALLED, Dial, Request, sends_of
from roamcheck.nodes.interface import Close

DIAL_VERBS = {
    "link_down": "closes its link to",
    "opened": "connects to",
    "open_failed": "fails to connect to",
}


def dial_phrases(step: TraceStep, node: str) -> Iterator[str]:
    """Yield a phrase, such as "connects to b", for each link that `node` opens or closes."""
    slots = LinkSlots.of(step.model)
    held = [end.peer for end in slots.connections(step.before) if end.node == node]
    # Only the node that closes gets `link_down` in this step.
    closed = (end for event, end in connection_calls(step.events) if event == "link_down")
    unaware = {
        end[:2] for ends in step.presenter.opened_connections(step) for end in ends if end[2] < 0
    }
    # Each handler call is (node, handler, arguments), and its first argument is the peer.
    for name, event, arguments in step.events:
        if event == "link_up" and (node, name) in unaware:
            yield f"dials {name}, which accepts before {node} has the answer"
        if name != node or event not in DIAL_VERBS:
            continue
        peer = arguments[0]
        end = next(closed, None) if event == "link_down" else None
        if end is not None and held.count(peer) > 1:
            yield f"closes connection {step.names_before.name(*end)} to {peer}"
        elif event == "opened" and (peer, node) in unaware:
            yield f"connects to {peer}, which has yet to accept"
        else:
            yield f"{DIAL_VERBS[event]} {peer}"


def request_changes(step: TraceStep, slot: str, old: Any, new: Any) -> Iterator[SlotChange]:
    """Yield the requests to open or close a link that a step adds to a queue or removes from it.

    Each change has the raw text for JSON, and a readable text for display.
    """
    node = slot.removeprefix("links of ")

    def show(names: ConnectionNames, request: Request) -> str:
        return ", ".join(dial_text(names, node, dial) for dial in sends_of(request))

    removed, added = [*multiset_difference(old, new)], [*multiset_difference(new, old)]
    gone = [show(step.names_before, request) for request in removed]
    come = [show(step.names_after, request) for request in added]
    # Hide a request that was only rewritten internally, and reads the same before and after.
    unchanged = Counter(gone) & Counter(come)
    for sign, requests, texts in (("−", removed, gone), ("+", added, come)):
        skipped = unchanged.copy()
        for request, text in zip(requests, texts, strict=True):
            if skipped[text]:
                skipped[text] -= 1
            else:
                yield SlotChange(slot, f"{sign} {display_value(request)}", f"{sign} {text}")


def dial_text(names: ConnectionNames, node: str, dial: Dial) -> str:
    if not isinstance(dial, Close):
        return f"Open({dial.other})"
    if dial.connection in (None, DIALLED):
        return f"Close({dial.other})"
    return f"Close({dial.other}, connection {names.name(node, dial.other, dial.connection)})"
