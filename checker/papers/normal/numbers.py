"""Find and replace the sequence numbers and frame numbers in a state or message.

Type annotations, such as `SequenceNumber`, declare which fields hold them. Each number has an
*owner*: a subscriber for a sequence number, and one direction of a link for a frame number. The
owner is taken from the subscriber field of the enclosing record, or the key of the enclosing table
row. Failing that, it is taken from the enclosing node or channel. A number with no known owner is
left alone.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, is_dataclass
from types import NoneType, UnionType
from typing import Annotated, Any, NewType, Union, get_args, get_origin, get_type_hints

from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.spec.copying import replace
from roamcheck.spec.declared import Use
from roamcheck.spec.messages import Interface, SubscriberId
from roamcheck.spec.state import Broker, Publisher, Subscriber

End = tuple[str, str]  # the node that holds or sends a value, and its peer; "" if unknown
Owner = str | End  # a subscriber, or the sender and the receiver of a frame
Change = Callable[[Owner, Any], Any]
Walk = Callable[[Any, Change, str, End], Any]  # takes the arguments of `renumbered`
NOWHERE = ("", "")
SCALARS = (str, int, bool, float, bytes, NoneType)


def renumbered(value: Any, change: Change, subscriber: str = "", end: End = NOWHERE) -> Any:
    """Replace each declared number n by `change(owner, n)`. Unchanged parts keep their identity."""
    kind: Any = type(value)
    if kind is tuple or kind is frozenset:
        return rebuilt(value, [renumbered(item, change, subscriber, end) for item in value])
    walks = field_walks(kind)
    if not walks:
        return value
    if isinstance(value, Broker):
        end = value.me, ""
    elif isinstance(value, Subscriber | Publisher):
        subscriber = value.me
        end = value.me, value.broker if value.broker and value.attached else ""
    elif (name := owner_field(kind)) is not None:
        subscriber = getattr(value, name)
    changes = {}
    for name, walk in walks:
        old = getattr(value, name)
        if old != () and (new := walk(old, change, subscriber, end)) is not old:
            changes[name] = new
    return with_fields(value, changes)


@class_cache
def owner_field(kind: type) -> str | None:
    """Return the field of a record class that names the subscriber who owns its numbers, if any."""
    hints = declarations(kind)
    if "subscriber" in hints:
        return "subscriber"
    names = [name for name, hint in hints.items() if hint is SubscriberId]
    return names[0] if len(names) == 1 else None


def with_fields(record: Any, changes: dict[str, Any]) -> Any:
    if not changes:
        return record
    is_named_tuple = isinstance(record, tuple)
    return record._replace(**changes) if is_named_tuple else replace(record, **changes)


def rebuilt(old: Any, items: list[Any]) -> Any:
    for before, after in zip(old, items, strict=True):
        if before is not after:
            return type(old)(items)
    return old


@class_cache
def declarations(kind: type) -> dict[str, Any]:
    """Map the fields of a dataclass or named tuple to their annotations. Other classes give {}."""
    names = [f.name for f in fields(kind)] if is_dataclass(kind) else getattr(kind, "_fields", ())
    try:
        hints = get_type_hints(kind, include_extras=True) if names else {}
    except NameError:  # an annotation names something that is local to a function
        hints = {}
    return {name: hints.get(name, Any) for name in names}


def use_of(hint: Any) -> Use | None:
    uses = get_args(hint)[1:] if get_origin(hint) is Annotated else ()
    return next((use for use in uses if isinstance(use, Use)), None)


def plain_type(hint: Any) -> Any:
    return get_args(hint)[0] if get_origin(hint) is Annotated else hint


@class_cache
def field_walks(kind: type) -> list[tuple[str, Walk]]:
    walks = [(name, walk_of(hint)) for name, hint in declarations(kind).items()]
    return [(name, walk) for name, walk in walks if walk is not None]


def walk_of(hint: Any) -> Walk | None:
    """Return the function that renumbers a value of this type, or None if it has no numbers."""
    if (use := use_of(hint)) in NUMBER_WALKS:
        return NUMBER_WALKS[use]
    hint = plain_type(hint)
    if hint in SCALARS or isinstance(hint, NewType):
        return None
    members = get_args(hint)
    if get_origin(hint) is tuple and members:
        return items_walk(members[0]) if members[-1] is ... else row_walk(members)
    if get_origin(hint) is frozenset and members:
        return items_walk(members[0])
    if get_origin(hint) in (Union, UnionType):
        walks = {walk_of(member) for member in members} - {None}
        if len(walks) <= 1:
            return next(iter(walks), None)
    if isinstance(hint, type) and issubclass(hint, tuple) and is_flat(hint):
        return None  # skip tuples without numbers, such as a broker's many routing entries
    return renumbered


def is_flat(kind: type) -> bool:
    hints = declarations(kind).values()
    return bool(hints) and all(h in (*SCALARS, Interface) or isinstance(h, NewType) for h in hints)


def items_walk(hint: Any) -> Walk | None:
    if (walk := walk_of(hint)) is None:
        return None

    def walk_items(items: Any, change: Change, subscriber: str, end: End) -> Any:
        if type(items) not in (tuple, frozenset):  # nothing enforces an annotation
            return items
        return rebuilt(items, [walk(item, change, subscriber, end) for item in items])

    return walk_items


def row_walk(hints: tuple[Any, ...]) -> Walk | None:
    walks = [(column, walk) for column, hint in enumerate(hints) if (walk := walk_of(hint))]
    has_key = hints[0] in (SubscriberId, Interface, str)

    def walk_row(row: Any, change: Change, subscriber: str, end: End) -> Any:
        if type(row) is not tuple or len(row) != len(hints):
            return row
        if has_key:
            subscriber = row[0]
            end = end[0], row[0]
        items = [*row]
        for column, walk in walks:
            items[column] = walk(row[column], change, subscriber, end)
        return rebuilt(row, items)

    return walk_row if walks else None


def sequence_number(n: Any, change: Change, subscriber: str, end: End) -> Any:
    return change(subscriber, n) if type(n) is int else n


def outgoing_frame(n: Any, change: Change, subscriber: str, end: End) -> Any:
    return change(end, n) if type(n) is int and end[1] else n


def incoming_frame(n: Any, change: Change, subscriber: str, end: End) -> Any:
    return change((end[1], end[0]), n) if type(n) is int and end[1] else n


NUMBER_WALKS: dict[Use | None, Walk] = {
    Use.SEQUENCE_NUMBER: sequence_number,
    Use.OUTGOING_FRAME: outgoing_frame,
    Use.INCOMING_FRAME: incoming_frame,
}
