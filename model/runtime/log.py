"""What nodes do in a step, as one line of a log for each: `roamcheck-log/1` (docs/guides/run.md).

Whoever runs nodes writes these lines, and whoever holds a log against the model expects them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass
from typing import Any, Final, NamedTuple

from roamcheck.model.compiler.channels import as_text
from roamcheck.model.compiler.execution import Event
from roamcheck.model.compiler.layout import Name, Places
from roamcheck.model.encoding import field_to_data, message_from_data, to_data
from roamcheck.model.pubsub.world import World
from roamcheck.spec.errors import ModelError
from roamcheck.spec.pubsub import BrokerNode, Wish

from .codec import Words, network_definitions

DO: Final[Mapping[str, tuple[str, ...]]] = {  # what a line may say, and what it names
    "take": ("from", "message"),
    "returned": ("from", "message"),
    "joined": ("by",),
    "left": ("by",),
    "attach": ("to",),
    "open_failed": ("to",),
    "detach": (),
    "migrate": ("to",),
    "publish": ("event",),
    "subscribe": ("filter",),
    "unsubscribe": ("filter",),
    "timeout": ("to",),
    "crash": ("memory",),
    "restart": (),
    "end": (),
}
RAISED = "x-roamcheck-raised"  # a remark with the traceback of a handler that raised
BY_THE_WAY = ("noted", "sent", "arrived")  # ghosts and witnesses
# what a node cannot know, or keeps for the model alone
GHOSTS = ("me", "owed", "unwanted", "unreached", "line", "lines")

Encode = Callable[[Any], Any]


def actor_of(action: str, arguments: Sequence[tuple[str, str]]) -> str:
    """The node that makes a move."""
    given = dict(arguments)
    return given["to"] if action == "hear" else next(iter(given.values()), "")


def line_of(
    me: str, heard: Iterable[Event], place: Any, moves: str, encode: Encode
) -> dict[str, Any] | None:
    """The line of a node in a step in which all this happens; None if nothing happens to it.

    `moves` is the move that the node makes, if the step is one.
    """
    last = {event: given for who, event, given in heard if who == me and event not in BY_THE_WAY}
    if not last:
        return None
    match last:
        case {"opened": (to, _)}:
            return {"do": "migrate" if isinstance(place, BrokerNode) else "attach", "to": to}
        case {"open_failed": (to,)}:
            return {"do": "open_failed", "to": to}
        case {"receive": (None, Wish(do, of))}:
            return {"do": do, "filter": of}
        case {"receive": (None, message)} if moves == "publish":
            return {"do": "publish", "event": message}
        case {"receive": (sender, message)}:
            return {"do": "take", "from": sender, "message": encode(message)}
        case {"returned": (other, message)} if len(last) == 1:
            return {"do": "returned", "from": other, "message": encode(message)}
        case {"timeout": (name,)}:
            return {"do": "timeout", "to": name}
        case {"link_up": (other,)}:
            return {"do": "joined", "by": other}
        case {"restart": ()}:
            return {"do": "crash", "memory": "volatile"} if moves == "crash" else {"do": "restart"}
        case {"link_down": _} if moves == "crash":
            return {"do": "crash", "memory": "durable"}
        case {"link_down": (other,)}:
            return {"do": "detach"} if moves else {"do": "left", "by": other}
    return {"do": "restart"}  # start() alone


class Terms(NamedTuple):
    """How a log names messages, and what is different in a node."""

    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]
    changes: Callable[[Any, Any], dict[str, Any]]  # of a node before and after
    field: Callable[[Any, str], Any]  # of a node, by name


@dataclass(frozen=True, slots=True)
class NodeConfig:
    """What a node's process needs to know about the network."""

    of: Places
    initial: Sequence[Mapping[Name, Any]]  # the possible initial states
    terms: Terms
    keeps_log: bool = True
    format_error: Callable[[BaseException], str] = repr  # for an exception in a handler


def terms_of(of: Places) -> Terms:
    """Those of a scenario, or of a network of one's own."""
    if isinstance(of, World):
        return Terms(
            to_data,
            message_from_data,
            lambda before, after: changes(before.own, after.own, field_to_data),
            lambda node, name: field_to_data(node.own, name),
        )
    words = Words(network_definitions(of))

    def field(node: Any, name: str) -> Any:
        try:
            return words.encode(getattr(node, name))
        except ModelError:  # fields are only compared, never decoded
            return {"$text": as_text(getattr(node, name))}

    return Terms(
        words.encode,
        words.decode,
        lambda before, after: changes(before.node, after.node, field),
        lambda place, name: field(place.node, name),
    )


def changes(before: Any, after: Any, encode: Callable[[Any, str], Any]) -> dict[str, Any]:
    """The fields of a local state that are different, as far as the node knows them."""
    if before is after or not is_dataclass(after):
        return {}
    return {
        field.name: encode(after, field.name)
        for field in fields(after)
        if field.compare
        and field.name not in GHOSTS
        and getattr(after, field.name) != getattr(before, field.name)
    }
