"""Add a note to a trace if a reply was sent on a different TCP connection than its request.

On real sockets, a reply usually goes to the socket of its request. But the model's `send` uses the
newest connection by default, so the counterexample may come from a modelling mistake.

Messages do not say what they answer, so this is guessed. A message sent back while a request is
being handled counts as its reply. A later message answers the oldest unanswered request.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.connection_events import connection_calls
from roamcheck.checker.counterexamples.traces.fates import CUT_OFF, DELIVERED
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.counterexamples.wording.paths import excerpt

MAX_NOTES = 3


class Exchange(NamedTuple):
    request: TrackedMessage
    reply: TrackedMessage


def stray_reply_notes(trace: Trace) -> list[str]:
    """Return a note on each node's first reply that did not use its request's connection."""
    presenter = trace.system.presenter
    notes: dict[str, str] = {}
    for request, reply in exchanges(trace, presenter.messages(trace)):
        if request.connection_name == reply.connection_name or reply.sender in notes:
            continue
        if is_directed(trace.steps[reply.sent_at - 1], reply):
            continue
        asked, answer = (excerpt(presenter.format_message(m.payload)) for m in (request, reply))
        earlier = "" if request.ended_at == reply.sent_at else f" in step {request.ended_at}"
        notes[reply.sender] = (
            f"in step {reply.sent_at}, {reply.sender} sends {answer} to {reply.receiver} on"
            f" connection {reply.connection_name}, its newest, but {asked} came on connection"
            f" {request.connection_name}{earlier}. To reply on the connection of a request, give"
            " `receive` the parameter `connection`, and send with connection=connection"
        )
    return [*notes.values()][:MAX_NOTES]


def is_directed(step: TraceStep, message: TrackedMessage) -> bool:
    """Return whether the sender named the message's connection itself."""
    return any(
        (node, event) == (message.sender, "directed") and arguments[0] == message.receiver
        for node, event, arguments in step.events
    )


def on_newest_connection(step: TraceStep, message: TrackedMessage) -> TrackedMessage:
    """Return `message` with the name of its sender's newest connection to the receiver.

    This is for a message that was lost before it was queued, and so has no connection.
    """
    pair = message.sender, message.receiver
    if (number := LinkSlots.of(step.model).newest(step.after, *pair)) is None:
        return message
    return replace(message, connection_name=step.names_after.name(*pair, number))


def exchanges(trace: Trace, messages: Sequence[TrackedMessage]) -> Iterator[Exchange]:
    """Yield each message that seems to be a reply, with its request."""
    sent: dict[int, list[TrackedMessage]] = defaultdict(list)
    received: dict[int | None, TrackedMessage] = {}
    for message in messages:
        if message.connection_name is None and message.fate == CUT_OFF and message.sent_at:
            message = on_newest_connection(trace.steps[message.sent_at - 1], message)
        if message.connection_name is not None:
            sent[message.sent_at].append(message)
            if message.fate == DELIVERED:
                received[message.ended_at] = message
    unanswered: list[TrackedMessage] = []
    replies: set[int] = set()  # by `id`, since equal messages may play different parts
    for step in trace.steps:
        if step.action == "crash":
            unanswered = [m for m in unanswered if m.receiver != step.arguments["who"]]
        arrival = received.get(step.number)
        # A message sent when a connection opens or ends is a greeting or a retry, not a reply.
        greeted = {end[:2] for event, end in connection_calls(step.events) if event != "receive"}
        for message in sent[step.number]:
            if (message.sender, message.receiver) in greeted:
                continue
            candidates = [arrival, *unanswered] if arrival else unanswered
            request = next((m for m in candidates if is_opposite(m, message)), None)
            if request is not None:
                unanswered = [m for m in unanswered if m is not request]
                replies.add(id(message))
                yield Exchange(request, message)
        # The arriving message becomes an open request, unless it is a reply or was just answered.
        is_answered = arrival and any(is_opposite(arrival, m) for m in sent[step.number])
        if arrival and not is_answered and id(arrival) not in replies:
            unanswered.append(arrival)


def is_opposite(a: TrackedMessage, b: TrackedMessage) -> bool:
    return (a.sender, a.receiver) == (b.receiver, b.sender)
