"""Name the messages, requests and jobs that are pending in a state, for sentences about delays.

An example is "server's answer to the dial of client".
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.model.compiler.dialling import sends_of
from roamcheck.nodes.interface import Close
from roamcheck.programs.segments import ANSWERS, Post, Segment

from .steps import logs_around, programs_in

MAX_QUOTED = 32  # characters; a longer message would bury the sentence, and the steps show it


class Pending(NamedTuple):
    action: str  # of the step that completes it
    node: str  # the sender, or the owner of a job
    peer: str  # the receiver, or that owner again
    name: str


def message_name(step: TraceStep, sender: str, receiver: str, message: object) -> str:
    """Return a noun phrase for a message. A TCP control segment is named by its purpose."""
    kind = message.kind if isinstance(message, Segment) else None
    if kind in ANSWERS:
        return f"{sender}'s answer to the dial of {receiver}"
    if kind == "confirm":
        return f"{sender}'s handshake with {receiver}"
    if kind in ("eof", "close notify", "close"):
        return f"{sender}'s close of its connection to {receiver}"
    texts = (
        step.presenter.format_message(message),
        step.presenter.message_title(message, sender, receiver),
    )
    name = next((text for text in texts if text and len(text) <= MAX_QUOTED), "a message")
    return f"{name} from {sender} to {receiver}"


def request_name(step: TraceStep, node: str, request: Any) -> str:
    """Name a close, a dial or a datagram that `node` has asked of the network."""
    if isinstance(request, Close):
        return message_name(step, node, request.other, Segment("close"))
    if isinstance(request, Post) and request.segment.kind != "connect":
        return message_name(step, node, request.other, request.segment)
    return f"{node}'s dial to {request.other}"


def job_name(node: str, function: str) -> str:
    return f"{node}'s job {function}"


def pending_before(step: TraceStep) -> Iterator[Pending]:
    """Yield what is pending before a step: each queue's first message, all requests and all
    jobs.
    """
    for (sender, receiver, _), queue in LinkSlots.of(step.model).queues(step.before).items():
        if queue:
            name = message_name(step, sender, receiver, queue[0])
            yield Pending("deliver", sender, receiver, name)
    slots = zip(step.model.layout.slots, step.before, strict=True)
    requests: dict[str, Any] = {spec.requester: queue for spec, queue in slots if spec.requester}
    logs = logs_around(step)[0]
    for node in programs_in(step.model, step.before, only_up=True):
        for entry in requests.get(node, ()):
            for request in sends_of(entry):
                yield Pending("relink", node, request.other, request_name(step, node, request))
        for function in logs[node].status.jobs:
            yield Pending("timeout", node, node, job_name(node, function))
