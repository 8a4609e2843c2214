"""A message's *fate*: delivered, lost, returned, dropped or in flight.

This module reads one step. `tracking.py` follows each message through a trace.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Any, Protocol

from roamcheck.model.compiler.faults.ticks import model_tick
from roamcheck.model.interface import State, Step
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.records import record
from roamcheck.nodes.values.identity import identity, index_of, is_same

from .connection_names import ConnectionNames
from .links import DELIVERIES as DELIVERIES
from .links import LinkSlots, QueueKey, Transition

# The values appear in `replay --json`.
DELIVERED = "taken"
LOST = "lost"
RETURNED = "returned"
DROPPED = "gone"
IN_FLIGHT = "under way"
BLOCKED = "blocked"
HELD = "held"
CUT_OFF = "cut off"
FATE_TEXTS = {  # each completes "PUB e1 from b1 to b2 …"
    DELIVERED: "arrived",
    LOST: "was lost",
    RETURNED: "was returned to its sender",
    DROPPED: "is dropped with the link",
    IN_FLIGHT: "is still in flight",
    BLOCKED: "is dropped by the partition",
    HELD: "is held by the partition",
    CUT_OFF: "is cut off with its connection",
}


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
    connection: int | None = None  # the receiver's number for it, over tcp
    connection_name: int | None = None  # the trace's name for that connection

    def matches(self, queue: QueueKey, payload: Any) -> bool:
        """Return whether this is `payload` in the queue (sender, receiver, connection number)."""
        return (self.sender, self.receiver, self.connection) == queue and is_same(
            self.payload, payload
        )

    @property
    def content(self) -> Any:
        """The payload, unwrapped if it is a frame of an acknowledged link."""
        return getattr(self.payload, "message", self.payload)


class ExecutedStep(Transition, Protocol):
    """The part of a `TraceStep` that is needed to follow messages."""

    @property
    def number(self) -> int: ...

    @property
    def consumed(self) -> Any: ...

    @property
    def error(self) -> Exception | None: ...

    @property
    def names_after(self) -> ConnectionNames: ...


def queue_changes(
    slots: LinkSlots, executed: ExecutedStep
) -> Iterator[tuple[QueueKey, list[Any], list[Any]]]:
    """Yield each queue with the messages that a step removes, other than its input, and adds.

    The items are (queue, removed, added). A queue is (sender, receiver, tcp connection number or
    None). The input is the message that the step delivers or loses.
    """
    before, after = slots.queues(executed.before), slots.queues(executed.after)
    renumbered = renumbered_queues(executed)
    before = {renumbered.get(key, key): messages for key, messages in before.items()}
    source = slots.source_queue(executed.step, executed.before)
    for key in after | before:
        old, new = before.get(key, []), after.get(key, [])
        if key == source and identity(executed.consumed) in map(identity, old):
            del old[index_of(old, executed.consumed)]
        common = sum(takewhile(bool, map(is_same, old, new)))  # the length of the common prefix
        old, new = old[common:], new[common:]
        yield key, [*multiset_difference(old, new)], [*multiset_difference(new, old)]


def renumbered_queues(executed: ExecutedStep) -> dict[QueueKey, QueueKey]:
    """Return the new key of the queue whose receiver learns of its connection in this step."""
    if executed.step.action != "learn":
        return {}
    from .connection_events import learned_end

    if (learned := learned_end(executed)) is None:
        return {}
    node, peer, number = learned.end
    return {(peer, node, learned.provisional[2]): (peer, node, number)}


def discarded_sends(slots: LinkSlots, executed: ExecutedStep) -> Iterator[tuple[str, str, Any]]:
    """Yield (sender, receiver, message) for the sends that a dead link keeps out of the state."""
    # Only tcp (`live`) and timed mode discard sends.
    if slots.live or model_tick(executed.model):
        for node, event, arguments in executed.events:
            if event == "discarded":
                # The event's arguments are the receiver and the message.
                yield node, arguments[0], arguments[1]


def multiset_difference(items: Sequence[Any], subtracted: Sequence[Any]) -> Iterator[Any]:
    """Yield `items` minus `subtracted`, counting duplicates and keeping the order."""
    surplus = Counter(map(identity, items)) - Counter(map(identity, subtracted))
    for payload in items:
        if surplus[identity(payload)]:
            surplus[identity(payload)] -= 1
            yield payload


def input_fate(executed: ExecutedStep) -> str:
    """Return what becomes of the message that a step consumes."""
    step = executed.step
    before = executed.before
    if LinkSlots.of(executed.model).is_blocked_delivery(step, before):
        return BLOCKED
    return LOST if step.action == "lose" or is_delivery_to_crashed_node(step, before) else DELIVERED


def is_delivery_to_crashed_node(step: Step, before: State) -> bool:
    if step.action not in DELIVERIES:
        return False
    receiver = before[step.footprint.reads[0]]  # a delivery reads its receiver first
    return isinstance(receiver, NodeState) and not receiver.up
