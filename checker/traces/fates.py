"""Track each message of a trace to its fate: delivered, lost, returned, dropped or in flight.

States do not identify individual messages, so the channels are compared before and after each step.
Pages, diagrams and `--json` all use the result.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from roamcheck.model.encoding import to_data
from roamcheck.model.interface import Model, State, Step
from roamcheck.spec.identity import identity, index_of, is_same
from roamcheck.spec.messages import KINDS
from roamcheck.spec.node import NodeState, method_of
from roamcheck.spec.state import Broker, Publisher, Subscriber

Channel = tuple[str, str]
NODE_TYPES = (NodeState, Broker, Subscriber, Publisher)
DELIVERED, LOST, RETURNED, DROPPED, IN_FLIGHT = "taken", "lost", "returned", "gone", "under way"
FATE_TEXTS = {  # each completes "PUB e1 from b1 to b2 …"
    DELIVERED: "arrived",
    LOST: "was lost",
    RETURNED: "was returned to its sender",
    DROPPED: "is dropped with the link",
    IN_FLIGHT: "is still in flight",
}
DELIVERIES = ("deliver", "deliver again later")


@dataclass(slots=True)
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

    @property
    def content(self) -> Any:
        """The payload, unwrapped if it is a frame of an acknowledged link."""
        return getattr(self.payload, "message", self.payload)


class ExecutedStep(Protocol):
    """The part of a `TraceStep` that is needed to follow messages."""

    @property
    def number(self) -> int: ...

    @property
    def step(self) -> Step: ...

    @property
    def consumed(self) -> Any: ...

    @property
    def error(self) -> Exception | None: ...

    @property
    def before(self) -> State:
        """The state before the step."""

    @property
    def after(self) -> State:
        """The state after the step."""


def send_records(messages: Sequence[TrackedMessage], step: int) -> list[dict[str, Any]]:
    """Return the messages that a step sends, with their fates, as `replay --json` prints them."""
    return [
        {
            "from": message.sender,
            "to": message.receiver,
            "message": to_data(message.payload)
            if type(message.payload) in KINDS
            else str(message.payload),
            "fate": message.fate.replace(" ", "-"),
            "ended": message.ended_at,
            "back": message.returned_at,
            **({"description": message.description} if message.description else {}),
        }
        for message in messages
        if message.sent_at == step
    ]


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
    channels_by_key, return_slots = channel_slots(model, initial)
    in_flight: dict[Channel, list[TrackedMessage]] = defaultdict(list)
    messages: list[TrackedMessage] = []

    def send(channel: Channel, payload: Any, number: int) -> None:
        message = TrackedMessage(*channel, payload, number)
        in_flight[channel].append(message)
        messages.append(message)

    for slot, channel in channels_by_key.items():
        for payload in slot_messages(initial[slot]):
            send(channel, payload, 0)
    for executed in steps:
        consumed = consume_message(executed, in_flight)
        if executed.error is not None:  # the channels are unchanged
            break
        for slot, channel in channels_by_key.items():
            before, after = (
                slot_messages(executed.before[slot]),
                slot_messages(executed.after[slot]),
            )
            if consumed is not None and channel == (consumed.sender, consumed.receiver):
                del before[index_of(before, consumed.payload)]
            if is_same(before, after):
                continue
            for payload in multiset_difference(before, after):
                message = next(m for m in in_flight[channel] if is_same(m.payload, payload))
                in_flight[channel] = [other for other in in_flight[channel] if other is not message]
                message.ended_at, message.fate = executed.number, DROPPED
                if channel not in return_slots.values() and is_returnable(message):
                    message.fate, message.returned_at = RETURNED, executed.number
            for payload in multiset_difference(after, before):
                same_channel = (
                    consumed is not None
                    and channel == (consumed.sender, consumed.receiver) != channel[::-1]
                )
                repeated = (
                    same_channel and consumed is not None and is_same(consumed.payload, payload)
                )
                send(
                    channel,
                    payload,
                    consumed.sent_at if repeated and consumed is not None else executed.number,
                )
        for slot, channel in return_slots.items():
            before, after = (
                slot_messages(executed.before[slot]),
                slot_messages(executed.after[slot]),
            )
            for payload in multiset_difference(after, before):  # the return is now pending
                for message in first_unreturned(messages, channel, payload, DROPPED):
                    message.fate = RETURNED
            for payload in multiset_difference(before, after):  # the sender gets it back
                for message in first_unreturned(messages, channel, payload, RETURNED):
                    message.returned_at = executed.number
    return messages


def channel_slots(model: Model, initial: State) -> tuple[dict[int, Channel], dict[int, Channel]]:
    """Return two maps from a position in the state vector to its (sender, receiver) pair.

    The first covers messages in flight, the second undelivered ones going back to their sender.
    """
    named = zip(model.layout.slots, initial, strict=True)
    nodes = [spec.name for spec, value in named if isinstance(value, NODE_TYPES)]
    channels_by_key = {f"{u}→{v}": (u, v) for u in nodes for v in nodes}
    names = {spec.name: slot for slot, spec in enumerate(model.layout.slots)}
    forward = {names[name]: channel for name, channel in channels_by_key.items() if name in names}
    returns = {
        names[f"{prefix} {name}"]: channel
        for prefix in ("returned", "back")
        for name, channel in channels_by_key.items()
        if f"{prefix} {name}" in names
    }
    return forward, returns


def slot_messages(value: Any) -> list[Any]:
    """Return a mutable copy of the messages in a channel slot."""
    return list(value)


def multiset_difference(items: Sequence[Any], subtracted: Sequence[Any]) -> Iterator[Any]:
    """Yield `items` minus `subtracted`, counting duplicates and keeping the order."""
    surplus = Counter(map(identity, items)) - Counter(map(identity, subtracted))
    for payload in items:
        if surplus[identity(payload)]:
            surplus[identity(payload)] -= 1
            yield payload


def consume_message(
    executed: ExecutedStep, in_flight: dict[Channel, list[TrackedMessage]]
) -> TrackedMessage | None:
    """Remove and return the message that the step delivers or loses, and record its fate."""
    arguments = dict(executed.step.arguments)
    if executed.consumed is None or executed.step.action not in (*DELIVERIES, "lose"):
        return None
    channel = arguments["from"], arguments["to"]
    message = next((m for m in in_flight[channel] if is_same(m.payload, executed.consumed)), None)
    if message is not None:
        in_flight[channel] = [other for other in in_flight[channel] if other is not message]
        message.ended_at = executed.number
        lost = executed.step.action == "lose" or is_delivery_to_crashed_node(
            executed.step, executed.before
        )
        message.fate = LOST if lost else DELIVERED
    return message


def first_unreturned(
    messages: list[TrackedMessage], channel: Channel, payload: Any, fate: str
) -> Iterator[TrackedMessage]:
    """Yield the first message with this channel, payload and fate that its sender has not got
    back.
    """
    for message in messages:
        same = (message.sender, message.receiver) == channel
        same &= is_same(payload, message.payload) or is_same(payload, message.content)
        if same and message.fate == fate and message.returned_at is None:
            yield message
            return


def sender_handles_returns(nodes: dict[str, Any]) -> Callable[[TrackedMessage], bool]:
    """Return a predicate that is true if a message's sender has a `returned` handler."""
    return lambda message: method_of(nodes[message.sender], "returned") is not None


def is_delivery_to_crashed_node(step: Step, before: State) -> bool:
    if step.action not in DELIVERIES:
        return False
    receiver = before[step.footprint.reads[0]]  # a delivery reads its receiver first
    return isinstance(receiver, NodeState) and not receiver.up
