"""Start a scenario from a given state, which the user has written or has reached by hand.

A `Start` has the slots that differ from the scenario's own first state, as JSON. So it can be
hashed and stored in a trace, and can be read without the classes of its variant. Decoding builds
only the records that the model's states and messages declare.

Such a state may be unreachable. `ScenarioLayout.start` turns off the shortcuts that assume
otherwise. The bounds on links and client positions (`bounds.py`) stay valid, since only moves can
change the links.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from typing import Any, NewType, get_args, get_origin

from roamcheck.model.interface import State
from roamcheck.model.papers.build import slot_label
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable
from roamcheck.nodes.values.identity import PLAIN
from roamcheck.spec import rest
from roamcheck.spec.copying import replace
from roamcheck.spec.fields import field_hints
from roamcheck.spec.filters import NAME
from roamcheck.spec.messages import KINDS, LOST, NOBODY, Ack, EventId, Frame, Message, unwrapped
from roamcheck.spec.own import own_fields
from roamcheck.spec.state import Broker, Subscriber

from .variants.records import STORABLE

Start = tuple[tuple[str, str], ...]  # (a slot's label, its value as JSON)
# The fields of a node that must agree with the network.
LINKS = ("me", "neighbours", "subscribers", "publishers", "unreached", "broker", "attached")
# The fields that are searched by bisection, or compared as sets.
SORTED = ("routing", "timestamps", "queues", "directions", "came", "greeted", "wants")


# ---- writing -------------------------------------------------------------------------------------


def with_written(layout: ScenarioLayout, state: State, written: Mapping[str, Any]) -> State:
    """Return `state` with the keywords of `State.replace` applied. Raises UsageError."""
    slots = dict(zip(layout.names, state, strict=True))
    for name, value in written.items():
        if name == "in_flight":
            slots |= written_channels(layout, slots, value)
        elif name in layout.nodes:
            slots[name] = written_node(layout, slots[name], value)
        else:
            raise UsageError(f"replace takes {', '.join([*layout.nodes, 'in_flight'])}, not {name}")
    return tuple(slots.values())


def written_node(layout: ScenarioLayout, old: Any, new: Any) -> Any:
    """Validate and return the local state `new`, which replaces `old`. Raises UsageError."""
    if type(new) is not type(old):
        raise UsageError(
            f"{old.me} must be of class {type(old).__name__}, not {type(new).__name__}; change a"
            f" copy of state.nodes[{old.me!r}]"
        )
    hints = dict(record_fields(type(old)))
    for field in fields(old):
        where = f"{old.me}.{field.name}"
        value = getattr(new, field.name)
        if value is getattr(old, field.name) or field.name in dict(own_fields(old)):
            continue
        if not fits(layout, value, hints[field.name]):
            raise misfit(where, value, f"a {field.type}")
        if field.name in LINKS and value != getattr(old, field.name):
            raise UsageError(f"{where} cannot be written; take a move to change a link")
        if field.name in SORTED and [*value] != sorted(value):
            raise UsageError(f"{where} must be sorted")
    # No step could retransmit such a frame, so the network would never become quiescent.
    node = layout.wrap_node(old.me, new)
    peers = dict(new.all_lines()) if isinstance(new, Broker) else [new.broker]
    for peer in peers if layout.framed else ():
        if node.line(peer).unacknowledged and not node.framed(peer):
            raise UsageError(f"{old.me} has frames for {peer}, but no acknowledged link to it")
    if not isinstance(new, Subscriber):
        return new
    # Keep the checker's record of rests, without which fewer events would be owed. A written
    # filter counts as one that the subscriber has just added or dropped.
    new = replace(new, **{name: getattr(old, name) for name in rest.REST_FIELDS})
    for f in sorted({*old.wants} ^ {*new.wants}):
        new = rest.before_change(new, f, layout.rules)
    unasked = {*new.wants} - {*new.asked}
    return replace(new, asked=tuple(sorted({*new.asked, *unasked}))) if unasked else new


def written_channels(
    layout: ScenarioLayout, slots: Mapping[Any, Any], in_flight: Any
) -> dict[Any, tuple[Any, ...]]:
    """Validate `in_flight`, and return the contents of every channel. Raises UsageError."""
    queues: dict[Any, tuple[Any, ...]] = dict.fromkeys(layout.channels, ())
    for item in in_flight if isinstance(in_flight, Iterable) else [in_flight]:
        match item:
            case (str(u), str(v), message):
                pass
            case _:
                raise UsageError(f"in_flight lists (sender, receiver, message), not {item!r}")
        # A link that was closed gracefully may still hold messages.
        if (u, v) not in queues or not (slots[u, v] or layout.wrap_node(u, slots[u]).linked(v)):
            why = ", since client links are instant" if (u, v) in layout.policy.synchronous else ""
            raise UsageError(f"in_flight: no link queues messages from {u} to {v}{why}")
        if message not in slots[u, v] and not fits(layout, message, Message):
            raise misfit(f"a message from {u} to {v}", message, "one of the protocol's messages")
        kinds = layout.acts.handlers if v in layout.broker else (*KINDS, *own_messages(layout))
        is_handled = isinstance(message, Ack) or type(unwrapped(message)) in kinds
        if not is_handled or (isinstance(message, Frame | Ack) and not layout.framed):
            raise UsageError(f"in_flight: {v} has no handler for {message!r}")
        queues[u, v] += (message,)
    return queues


def misfit(where: str, value: object, expected: str) -> UsageError:
    return UsageError(
        f"{where} cannot be {value!r}; write {expected}, with tuples for lists, no negative"
        " numbers, and only the scenario's events"
    )


def own_messages(layout: ScenarioLayout) -> list[type]:
    handled = (*layout.protocol.handlers, *layout.protocol.subscriber_handlers)
    return [cls for cls in handled if cls not in KINDS]


def fits(layout: ScenarioLayout, value: Any, hint: Any) -> bool:
    """Return whether a value has the type `hint`, and a trace could store it in a message.

    A variant's own messages are not inspected, since nothing else enforces their annotations.
    """
    members = get_args(hint)
    if hint is Any or (hint == Message and type(value) in own_messages(layout)):
        return True
    if get_origin(hint) is tuple:
        if type(value) is not tuple:
            return False
        hints = members[:1] * len(value) if members[-1] is ... else members
        pairs = zip(value, hints, strict=False)
        return len(value) == len(hints) and all(fits(layout, *pair) for pair in pairs)
    if members:  # a union
        return any(fits(layout, value, member) for member in members)
    if hint is EventId:
        return type(value) is str and value in layout.rules.matching
    if isinstance(hint, NewType):
        return type(value) is str and (value in (NOBODY, LOST) or bool(NAME.fullmatch(value)))
    if type(value) is not hint or (hint is int and not 0 <= value < 2**63):
        return False
    return all(fits(layout, getattr(value, name), part) for name, part in record_fields(hint))


# ---- storing -------------------------------------------------------------------------------------


def record_fields(cls: Any) -> tuple[tuple[str, Any], ...]:
    """Return the name and annotation of each field of a dataclass or NamedTuple, or else ()."""
    if hasattr(cls, "_fields"):  # one from `collections.namedtuple` has no annotations
        return tuple((name, dict(field_hints(cls)).get(name, Any)) for name in cls._fields)
    return field_hints(cls) if hasattr(cls, "__dataclass_fields__") else ()


def class_name(cls: type) -> str:
    """Return a class's name in a `Start`. A variant's class may be named like a bundled one."""
    is_bundled = cls.__module__.startswith("roamcheck.")
    return cls.__name__ if is_bundled else f"own.{cls.__name__}"


def declared_classes(layout: ScenarioLayout, first: State) -> dict[str, Any]:
    """Return by name the records and enums that the model's states and messages may contain."""
    classes: dict[str, Any] = {}
    hints: list[Any] = [*map(type, first), *KINDS, *own_messages(layout)]
    for hint in hints:  # the list grows during the loop
        hints += get_args(hint)
        if not isinstance(hint, type) or class_name(hint) in classes:
            continue
        if is_dataclass(hint) or hasattr(hint, "_fields") or issubclass(hint, Enum):
            classes[class_name(hint)] = hint
            hints += [part for _, part in record_fields(hint)]
    return classes


def encode(value: Any, classes: Mapping[str, Any], where: str) -> Any:
    """Return a value as JSON: a tuple as a list, and any other container as {class: content}."""
    cls = type(value)
    if cls in PLAIN:
        return value
    if cls in (tuple, frozenset):
        items = [encode(item, classes, where) for item in value]
        return items if cls is tuple else {"frozenset": sorted(items, key=json.dumps)}
    if classes.get(class_name(cls)) is not cls:
        raise UsageError(f"{where} holds a {cls.__name__}; {STORABLE} that an annotation names")
    if isinstance(value, Enum):
        return {class_name(cls): value.name}
    names = (name for name, _ in record_fields(cls))
    return {class_name(cls): {n: encode(getattr(value, n), classes, f"{where}.{n}") for n in names}}


def decode(data: Any, classes: Mapping[str, Any]) -> Any:
    """Invert `encode`. Malformed data may raise any exception."""
    if type(data) in PLAIN:
        return data
    if isinstance(data, list):
        return tuple([decode(item, classes) for item in data])
    ((name, content),) = data.items()
    if name == "frozenset":
        return frozenset(decode(content, classes))
    if issubclass(classes[name], Enum):
        return classes[name][content]
    return classes[name](**{key: decode(part, classes) for key, part in content.items()})


def as_start(layout: ScenarioLayout, first: State, state: State) -> Start:
    """Return how `state` differs from the scenario's `first` state. Raises UsageError."""
    classes = declared_classes(layout, first)
    start = []
    for name, old, new in zip(layout.names, first, state, strict=True):
        label = slot_label(layout, name)
        before, after = (json.dumps(encode(value, classes, label)) for value in (old, new))
        if after != before:
            start.append((label, after))
    return tuple(start)


def with_start(start: Start, layout: ScenarioLayout, first: State) -> State:
    """Return the scenario's `first` state with the slots of `start`. Raises UsageError."""
    slots = {slot_label(layout, name): old for name, old in zip(layout.names, first, strict=True)}
    classes = declared_classes(layout, first)
    for label, text in start:
        try:
            value = decode(json.loads(text), classes)
            is_valid = type(value) is type(slots[label])
        except Exception:  # the text may come from a file, and a constructor may raise anything
            is_valid = False
        # A trace's digest of its first state covers all else, but omits some fields of nodes and
        # messages. A variant may keep values of its own in those.
        if is_valid and not layout.is_variant and (label in layout.nodes or type(value) is tuple):
            hint = type(value) if label in layout.nodes else tuple[Message, ...]
            is_valid = fits(layout, value, hint)
        if not is_valid:
            raise UsageError(f"the given first state does not fit the model, in {printable(label)}")
        slots[label] = value
    return tuple(slots.values())
