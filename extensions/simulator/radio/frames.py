"""The link-layer frames of the radio simulation, their sizes, and the hop counts of events."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import fields, is_dataclass, replace
from functools import lru_cache
from typing import Any, NamedTuple

from roamcheck.model.papers.encoding import is_omitted
from roamcheck.spec.aodv import Packet
from roamcheck.spec.heartbeats import Heartbeat
from roamcheck.spec.messages import Ack, Pub, PubFor, Rep

from .parameters import RadioParameters

EVENT_CARRIERS = Pub, PubFor, Rep, Packet
DEFAULT_PARAMETERS = RadioParameters()


class Beacon(NamedTuple):
    """A broadcast heartbeat, with its sender's next hop and neighbours."""

    beat: Heartbeat
    hop: str | None
    neighbours: tuple[str, ...]


class Data(NamedTuple):
    """A protocol message with its link-layer header."""

    message: Any
    sequence: int  # increases with each message of the sender
    link_epoch: float  # when the link was opened


class DataAck(NamedTuple):
    """The acknowledgement of a `Data` frame."""

    sequence: int


class EventCopy(str):
    """An event's name, with the number of hops that this copy has travelled.

    It compares equal to the plain name, so a protocol passes the count on without noticing it.
    """

    hops = 0


def after_hop(message: Any) -> Any:
    """Return a copy of an event-carrying message, with the event's hop count increased by one."""
    event = EventCopy(message.event)
    event.hops = getattr(message.event, "hops", 0) + 1
    if isinstance(message, Packet):
        return message._replace(event=event)
    return replace(message, event=event)


def frame_size(payload: Any, world: RadioParameters, carriers: Collection[type] = ()) -> int:
    """Return the size in bytes of the frame that carries `payload`.

    `world` gives the sizes of a field, an event and the headers. A bundled protocol's event message
    counts as the event plus one field per recipient. `carriers` are a modified protocol's own
    classes of event message. All their fields count.
    """
    if not isinstance(payload, Data):
        return count_fields(payload) * world.field + world.overhead
    message = payload.message
    is_own_carrier = type(message) in carriers and type(message) not in EVENT_CARRIERS
    if is_own_carrier:
        return world.payload + (count_fields(message) - 1) * world.field + world.overhead
    if not isinstance(message, EVENT_CARRIERS):
        # The two extra fields are the sequence number and link epoch of `Data`.
        return (count_fields(message) + 2) * world.field + world.overhead
    names = message.targets if isinstance(message, PubFor) else getattr(message, "matched", ())
    return world.payload + len(names) * world.field + world.overhead


@lru_cache(10_000)
def count_fields(payload: Any) -> int:
    """Return the number of scalar values in `payload`, recursively."""
    if isinstance(payload, tuple | frozenset):
        return sum(map(count_fields, payload))
    if is_dataclass(payload):
        names = [field.name for field in fields(payload) if not is_omitted(payload, field.name)]
        return sum(count_fields(getattr(payload, name)) for name in names)
    return 1


def message_size(message: Any, events: int) -> int:
    """Return the bytes of a message that carries `events` events, with the default parameters."""
    world = DEFAULT_PARAMETERS
    payload = DataAck(0) if isinstance(message, Ack) else Data(message, 0, 0.0)
    if not events:
        return frame_size(payload, world)
    # `frame_size` counts only one event in full, and each further event as a scalar.
    return frame_size(payload, world, [type(message)]) + (events - 1) * (
        world.payload - world.field
    )
