"""Follow each message of a trace from its send to its fate, such as delivered or lost.

Pages, diagrams and `--json` show the result. States do not identify individual messages, so the
channels are compared before and after each step.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.wording.published import message_data, message_kind
from roamcheck.model.compiler.layout import Channel
from roamcheck.model.compiler.steps import DELIVER_TOGETHER
from roamcheck.model.interface import Model, State
from roamcheck.nodes.interface import method_of
from roamcheck.nodes.sends import DISCARDED, SENT_BACK, UNLINKED
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import is_same

from .fates import (
    CUT_OFF,
    DROPPED,
    FATE_TEXTS,
    HELD,
    IN_FLIGHT,
    LOST,
    RETURNED,
    ExecutedStep,
    Unsent,
    input_fate,
    is_crashed,
    is_handed_back,
    is_reported,
    unsent_at_start,
    unsent_messages,
)
from .links import LinkSlots, QueueKey
from .queue_changes import multiset_difference, queue_changes, renumbered_queues
lazy from .connection_names import ConnectionNames


def send_records(messages: Sequence[TrackedMessage], step: int) -> list[dict[str, Any]]:
    """Return the messages that a step sends, with their fates, as `replay --json` prints them.

    "ended" is the step in which a message left its channel, and "back" the step in which its sender
    got it back. Either is None if that never happened.
    """
    return [
        {
            "from": message.sender,
            "to": message.receiver,
            "message": message_data(message.payload)
            if message_kind(message.payload)
            else str(message.payload),
            "fate": message.fate.replace(" ", "-"),
            "ended": message.ended_at,
            "back": message.returned_at,
            **({"description": message.description} if message.description else {}),
            **connection_record(message),
        }
        for message in messages
        if message.sent_at == step
    ]


def connection_record(message: TrackedMessage) -> dict[str, int | None]:
    if message.connection is None:
        return {}
    # A receiver that never learns of the connection has no number for it.
    number = message.connection if message.connection >= 0 else None
    return {"connection": number, "connection_name": message.connection_name}


def sent_message(
    queue: QueueKey, payload: Any, step: int, names: ConnectionNames | None
) -> TrackedMessage:
    u, v, number = queue
    name = None if number is None or names is None else names.name(v, u, number)
    return TrackedMessage(u, v, payload, sent_at=step, connection=number, connection_name=name)


def unsent_message(unsent: Unsent, step: int) -> TrackedMessage:
    return TrackedMessage(
        unsent.sender,
        unsent.receiver,
        unsent.message,
        sent_at=step,
        ended_at=step,
        fate=unsent.fate,
        returned_at=step if unsent.fate == RETURNED else None,
        unsent=unsent,
    )


def track_messages(
    model: Model,
    initial: State,
    steps: Sequence[ExecutedStep],
    is_returnable: Callable[[TrackedMessage], bool],
) -> list[TrackedMessage]:
    """Return every message of an execution with its fate, in the order of sending.

    `is_returnable` says whether the sender gets a message back when its link goes down. That
    happens in the same step, unless the channel has a slot for pending returns.
    """
    slots = LinkSlots.of(model)
    names = None
    if slots.live:  # only a trace over tcp has connections to name
        names = ConnectionNames.initially(model, initial)
    messages = [
        sent_message(key, payload, 0, names)
        for key, payloads in slots.queues(initial).items()
        for payload in payloads
    ]
    in_flight = [*messages]
    messages += (unsent_message(each, 0) for each in unsent_at_start(model, initial))
    for executed in steps:
        consumed = consume_message(slots, executed, in_flight)
        if executed.error is not None:  # the channels are unchanged
            break
        for old, (_, _, number) in renumbered_queues(executed).items():
            for message in in_flight:
                if (message.sender, message.receiver, message.connection) == old:
                    message.connection = number
        sent = []
        now = executed.number
        for key, removed, added in queue_changes(slots, executed):
            u, v, number = key
            for payload in removed:
                candidates = [
                    m for m in in_flight if m.ended_at is None and m.matches(key, payload)
                ]
                # `number` is that of the tcp connection; None is a plain link.
                if number is None:
                    # Equal messages cannot be told apart, so take the oldest.
                    message = candidates[0]
                    message.fate = DROPPED
                    message.ended_at = now
                    is_queued = (u, v) in slots.returns.values()
                    if not is_queued and is_returnable(message) and not is_crashed(executed, u):
                        message.fate = RETURNED
                        message.returned_at = now
                else:  # a connection loses its newest messages
                    message = candidates[-1]
                    message.fate = CUT_OFF
                    message.ended_at = now
            for payload in added:
                names = executed.names_after if slots.live else None
                sent.append(sent_message(key, payload, now, names))
                # If the step queues the consumed message again, the link has duplicated it. The
                # exception is a resend by its sender.
                may_repeat = u != v and not is_reported(executed)
                if consumed and may_repeat and consumed.matches(key, payload):
                    sent[-1].sent_at = consumed.sent_at
        sent += (unsent_message(each, now) for each in unsent_messages(model, executed.events))
        messages += sent
        in_flight = [message for message in (*in_flight, *sent) if message.ended_at is None]
        track_returns(slots, executed, messages)
    held = slots.held(steps[-1].after if steps else initial)
    for message in in_flight:
        if (message.sender, message.receiver) in held:
            message.fate = HELD
    return messages


def track_returns(slots: LinkSlots, executed: ExecutedStep, messages: list[TrackedMessage]) -> None:
    """Update the fates of undelivered messages that are on their way back to their senders.

    They wait in the queues of `slots.returns`. A dropped message that enters such a queue becomes
    RETURNED, and `returned_at` is set when it leaves. If the sender has crashed or is reset by
    then, the message is dropped after all.
    """
    before: Any = executed.before
    after: Any = executed.after
    now = executed.number
    for slot, channel in slots.returns.items():
        for payload in multiset_difference(after[slot], before[slot]):
            for message in copies_of(payload, channel, messages):
                # The message was dropped or lost in this step, or `unsent_message` marked it as
                # returned too early.
                is_undelivered = message.fate in (DROPPED, LOST) or message.returned_at
                if message.ended_at == now and is_undelivered:
                    message.fate = RETURNED
                    message.returned_at = None
                    break
        for payload in multiset_difference(before[slot], after[slot]):
            for message in copies_of(payload, channel, messages):
                if message.fate == RETURNED and message.returned_at is None:
                    if is_handed_back(executed, slot, channel[0]):
                        message.returned_at = now
                    else:
                        message.fate = DROPPED
                        message.ended_at = now
                        message.unsent = None
                    break


def consume_message(
    slots: LinkSlots, executed: ExecutedStep, in_flight: Sequence[TrackedMessage]
) -> TrackedMessage | None:
    """Return the message that the step delivers or loses, and record its fate.

    It is the oldest match in `in_flight`. The result is None if the step takes nothing off a link.
    """
    if (key := slots.source_queue(executed.step, executed.before)) is None:
        return None
    inputs = [executed.consumed]
    if executed.step.action == DELIVER_TOGETHER:
        queue = slots.queues(executed.before)[key]
        taken = len(queue) - len(slots.queues(executed.after).get(key, ()))
        inputs = queue[: max(taken, 2)]  # a step that raises leaves the queue unchanged
    message = None
    for each in inputs:
        message = next((m for m in in_flight if m.ended_at is None and m.matches(key, each)), None)
        if message is not None:
            message.ended_at = executed.number
            message.fate = input_fate(executed)
            if is_reported(executed):
                message.returned_at = executed.number
    return message


def copies_of(
    payload: Any, channel: Channel, messages: list[TrackedMessage]
) -> Iterator[TrackedMessage]:
    """Yield the messages with this payload and channel, oldest first."""
    for message in messages:
        # A returned message may have lost its link-layer frame; `content` is without it.
        if (message.sender, message.receiver) == channel and (
            is_same(payload, message.payload) or is_same(payload, message.content)
        ):
            yield message


def sender_handles_returns(nodes: dict[str, Any]) -> Callable[[TrackedMessage], bool]:
    """Return a predicate that is true if a message's sender has a `returned` handler."""
    return lambda message: method_of(nodes[message.sender], "returned") is not None


class Decoded(NamedTuple):
    """A message decoded with the help of its context, such as a write that is part of a request."""

    text: str
    label: str  # for the arrow in a chart; what matters most comes first
    details: Sequence[tuple[str, str]]  # the whole message, as names and values


@record(slots=True)
class TrackedMessage:
    """A sent message and its fate. Steps count from 1; step 0 is the initial state."""

    sender: str
    receiver: str
    payload: Any
    sent_at: int
    ended_at: int | None = None
    fate: str = IN_FLIGHT
    returned_at: int | None = None  # the step in which the sender got it back
    description: str | None = None  # from `Network(describe=...)`
    connection: int | None = None  # the receiver's number for the tcp connection
    connection_name: int | None = None  # the trace's name for that connection
    unsent: Unsent | None = None  # why it never entered its channel

    @property
    def is_refused(self) -> bool:
        """Whether the message never entered its channel, since the link was down."""
        return self.unsent is not None and self.unsent.cause in (UNLINKED, SENT_BACK, DISCARDED)

    @property
    def fate_text(self) -> str:
        """The words for its fate, which follow the message in a sentence."""
        return FATE_TEXTS[self.fate] if self.unsent is None else self.unsent.text

    def matches(self, queue: QueueKey, payload: Any) -> bool:
        """Return whether this is `payload` in the queue (sender, receiver, connection number)."""
        return (self.sender, self.receiver, self.connection) == queue and is_same(
            self.payload, payload
        )

    @property
    def content(self) -> Any:
        """The payload, unwrapped if it is a frame of an acknowledged link."""
        return getattr(self.payload, "message", self.payload)
