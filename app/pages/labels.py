"""Format a user's messages and node states as short labels and tables for a trace's HTML page."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import fields, is_dataclass

from roamcheck.checker.counterexamples.presenter.export import is_plain_data
from roamcheck.checker.counterexamples.wording.readable import (
    has_own_repr,
    node_attributes,
    readable,
)
from roamcheck.checker.support.text import truncate
from roamcheck.nodes.snapshot import Packet, Snapshot

from .view import Table

MAX_LABEL = 34  # characters on an arrow
MAX_CELL = 2_000  # the most characters shown for one attribute of a mutable node
MAX_NAME = 18  # characters in an arrow's shortest label


def named_fields(value: object) -> dict[str, object]:
    """Return the fields of a dataclass or NamedTuple by name; {} for any other value."""
    if is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name, None) for field in fields(value)}
    if isinstance(value, tuple):
        return dict(zip(getattr(value, "_fields", ()), value, strict=False))
    return {}


def shorten_enums(text: str) -> str:
    """Replace each `<Colour.RED: 1>` in a repr with `Colour.RED`."""
    return re.sub(r"<(\w+\.\w+): [^<>]*>", r"\1", text)


def compact(value: object) -> str:
    """Format a value, without quotes around the strings in containers."""
    if type(value) is tuple:
        return f"({', '.join(map(compact, value))})"
    if isinstance(value, frozenset | set):
        return f"{{{', '.join(sorted(map(compact, value)))}}}"
    # A `Packet` is a frozen copy of a mutable message. Unquote the identifiers in its text.
    if isinstance(value, Packet):
        return re.sub(r"(?<!\w)'([^\W\d]\w*)'", r"\1", readable(value))
    return shorten_enums(readable(value)) or "''"


def field_table(value: object) -> Table:
    """Return a row for each field of a value, with a line for each item of a collection."""

    def lines(content: object) -> list[str]:
        if isinstance(content, frozenset | set):
            return sorted(map(compact, content))
        return [*map(compact, content)] if type(content) is tuple else [compact(content)]

    # A `Snapshot` is a frozen copy of a mutable node. Each attribute gets a row.
    if isinstance(value, Snapshot):
        return [(path, [truncate(text, MAX_CELL)]) for path, text in node_attributes(value).items()]
    # A value without fields gets a single row with an empty name.
    contents = named_fields(as_data(value)) or {"": value}
    return [(name, lines(content)) for name, content in contents.items()]


def as_data(message: object) -> object:
    """Return the dataclass or NamedTuple inside a `Packet` (a frozen copy of a message).

    Return `message` unchanged if it holds anything but plain data, or has its own `__repr__`.
    """
    data = message.unpack() if isinstance(message, Packet) else None
    is_record = named_fields(data) and not has_own_repr(type(data))
    return data if is_record and is_plain_data(data) else message


def text_labels(text: str) -> tuple[str, ...]:
    """Return the long and the short label of a message without fields."""
    return truncate(text, MAX_LABEL), truncate(text, MAX_NAME)


def message_labels(messages: Sequence[object]) -> list[tuple[str, ...]]:
    """Return the alternative labels of each message, longest first.

    Shorter labels omit whole fields, starting with those that vary least among these messages.
    """
    messages = [*map(as_data, messages)]
    texts = [{name: compact(value) for name, value in named_fields(m).items()} for m in messages]
    # By (message type, field name), the distinct values of that field.
    variants: dict[tuple[type, str], set[str]] = defaultdict(set)
    for message, field_texts in zip(messages, texts, strict=True):
        for name, text in field_texts.items():
            variants[type(message), name].add(text)

    def alternatives(message: object, field_texts: dict[str, str]) -> tuple[str, ...]:
        """Return one message's labels, longest first. The shortest is the name of its type."""
        if not field_texts or has_own_repr(type(message)):
            # No named fields: show the items of a plain tuple, or else the whole message.
            items = message if type(message) is tuple and message else (message,)
            return text_labels(" ".join(map(compact, items)))
        kind = type(message)
        labels = []
        ranked = sorted(field_texts, key=lambda name: -len(variants[kind, name]))
        for count in range(len(ranked), 0, -1):
            kept = [
                f"{name}={text}" for name, text in field_texts.items() if name in ranked[:count]
            ]
            if count < len(ranked):
                kept.append("…")
            labels.append(f"{kind.__name__}({', '.join(kept)})")
        fitting = (label for label in labels if len(label) <= MAX_LABEL)
        return (*fitting, truncate(kind.__name__, MAX_NAME))

    return [*map(alternatives, messages, texts)]
