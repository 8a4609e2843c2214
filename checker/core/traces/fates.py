"""A message's *fate*: delivered, lost, returned, dropped or in flight.

This module reads one step. `tracking.py` follows each message through a trace.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Protocol

from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.interface import State, Step
from roamcheck.nodes.interface import NodeState, method_of
from roamcheck.nodes.runtime import runtime_of
from roamcheck.nodes.snapshot import node_class

from .links import DELIVERIES as DELIVERIES
from .links import LinkSlots, Transition

if TYPE_CHECKING:
    from .connection_names import ConnectionNames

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


def discarded_sends(slots: LinkSlots, executed: ExecutedStep) -> Iterator[tuple[str, str, Any]]:
    """Yield (sender, receiver, message) for the sends that a dead link keeps out of the state."""
    # Only tcp (`live`) and timed mode discard sends.
    if slots.live or model_tick(executed.model):
        for node, event, arguments in executed.events:
            if event == "discarded":
                # The event's arguments are the receiver and the message.
                yield node, arguments[0], payload(arguments[1])


def input_fate(executed: ExecutedStep) -> str:
    """Return what becomes of the message that a step consumes."""
    step = executed.step
    before = executed.before
    if LinkSlots.of(executed.model).is_blocked_delivery(step, before):
        return BLOCKED
    return LOST if step.action == "lose" or is_delivery_to_crashed_node(step, before) else DELIVERED


def is_reported(executed: ExecutedStep) -> bool:
    """Return whether a step drops a message on arrival, and its sender's `returned` gets it."""
    if executed.step.action not in DELIVERIES or input_fate(executed) == DELIVERED:
        return False
    return any(event == "returned" for _, event, _ in executed.events)


def is_detected(executed: ExecutedStep, node: str) -> bool:
    """Return whether the node's code learns of it if this step ends one of its links."""
    labels = [spec.name for spec in executed.model.layout.slots]
    state: Any = executed.before[labels.index(node)]
    has_handler = method_of(state.node, "link_down") is not None
    has_sockets = runtime_of(node_class(state.node)).reports_disconnects
    return bool(state.up) and (has_handler or has_sockets)


def is_delivery_to_crashed_node(step: Step, before: State) -> bool:
    if step.action not in DELIVERIES:
        return False
    receiver = before[step.footprint.reads[0]]  # a delivery reads its receiver first
    return isinstance(receiver, NodeState) and not receiver.up
