"""Tell what one step of a trace does with a message, such as deliver, lose or return it.

`tracking.py` follows each message to its fate through a whole trace.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, Protocol

from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.execution import Event
from roamcheck.model.interface import Model, State, Step
from roamcheck.nodes.interface import NodeState, method_of
from roamcheck.nodes.runtime import runtime_of
from roamcheck.nodes.sends import BOUNCED, DISCARDED, SENT_BACK, UNLINKED, UNRECEIVED
from roamcheck.nodes.snapshot import node_class
from roamcheck.nodes.values.identity import identity

from .links import DELIVERIES as DELIVERIES
from .links import LinkSlots, Transition
lazy from .connection_names import ConnectionNames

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
UNSENT_FATES = {  # the fate of a send that enters no channel, by the event that it records
    UNLINKED: DROPPED,
    DISCARDED: DROPPED,
    UNRECEIVED: LOST,
    SENT_BACK: RETURNED,
    BOUNCED: RETURNED,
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


class Unsent(NamedTuple):
    """A send that enters no channel, so that no state shows it."""

    sender: str
    receiver: str
    message: Any
    cause: str  # one of UNSENT_EVENTS
    fate: str

    @property
    def text(self) -> str:
        """A phrase such as "is sent but lost: b is down". JSON stores the phrase for DISCARDED."""
        if self.fate == CUT_OFF:
            return "is sent but cut off: the connection has ended"
        outcome = {DROPPED: "dropped", LOST: "lost", RETURNED: "returned to its sender"}[self.fate]
        down = self.receiver if self.cause in (UNRECEIVED, BOUNCED) else "the link"
        return f"is sent but {outcome}: {down} is down"


def unsent_messages(model: Model, events: Iterable[Event]) -> Iterator[Unsent]:
    """Yield the sends among the events of a step that enter no channel, in order."""
    for node, event, arguments in events:
        if event in UNSENT_FATES:
            is_cut_off = event == DISCARDED and LinkSlots.of(model).live  # empty without tcp
            fate = CUT_OFF if is_cut_off else UNSENT_FATES[event]
            yield Unsent(node, arguments[0], payload(arguments[1]), event, fate)


def unsent_at_start(model: Model, initial: State) -> Iterator[Unsent]:
    """Yield the sends of the nodes' `start` that enter no channel."""
    events = model.start_events.get(identity(initial), ()) if model.start_events else ()
    return unsent_messages(model, events)


def is_crashed(executed: ExecutedStep, node: str) -> bool:
    """Return whether a node is down before a step."""
    labels = [spec.name for spec in executed.model.layout.slots]
    state = executed.before[labels.index(node)]
    return isinstance(state, NodeState) and not state.up


def is_handed_back(executed: ExecutedStep, slot: int, sender: str) -> bool:
    """Return whether the step passes a message from `slot` to its sender's `returned` handler."""
    return executed.step.footprint.takes == slot and not is_crashed(executed, sender)


def input_fate(executed: ExecutedStep) -> str:
    """Return what becomes of the message that a step consumes."""
    step = executed.step
    before = executed.before
    if LinkSlots.of(executed.model).is_blocked_delivery(step, before):
        return BLOCKED
    return LOST if step.action == "lose" or is_delivery_to_crashed_node(step, before) else DELIVERED


def is_reported(executed: ExecutedStep) -> bool:
    """Return whether a step drops an arriving message and calls the sender's `returned`."""
    if executed.step.action not in DELIVERIES or input_fate(executed) == DELIVERED:
        return False
    return any(event == "returned" for _, event, _ in executed.events)


def is_detected(executed: ExecutedStep, node: str) -> bool:
    """Return whether the node's code would be told if this step ended one of its links."""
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
