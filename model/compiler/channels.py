"""Unordered channels, stored as sorted tuples so that equal multisets are equal states."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, fields, is_dataclass
from enum import Enum
from typing import Any

from roamcheck.model.interface import Value
from roamcheck.spec.identity import (
    SCALARS,
    SERIALIZATION_TAGS,
    SET,
    canonical,
    distinct,
    identity,
    index_of,
    memoize,
)

ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+(?=>)")


@dataclass(frozen=True, slots=True)
class Removal:
    """Appended to an unordered channel to remove one copy of `message`."""

    message: Any


def append_unordered(value: Value, items: tuple[Any, ...]) -> Value:
    """Return an unordered channel after adding messages and applying removals."""
    assert isinstance(value, tuple)
    messages = [*value]
    for item in items:
        if isinstance(item, Removal):
            del messages[index_of(messages, item.message)]
        else:
            messages.append(item)
    return tuple(sorted(messages, key=sort_key))


def distinct_messages(value: Any) -> tuple[Any, ...]:
    return distinct(value)


def append_distinct(append: Callable[..., Value], value: Value, items: tuple[Any, ...]) -> Value:
    """Append and drop repeats: with unlimited duplication, one copy of a message is enough."""
    assert isinstance(value, tuple)
    return distinct_messages(append(value, items))


@memoize
def sort_key(value: Any) -> tuple[str, str]:
    """Order messages by `digest_text`, since stored traces refer to that order, then exactly."""
    return digest_text(value), identity(value)


def digest_text(value: Any, format_part: Callable[[Any], str] | None = None) -> str:
    """Return a text that is the same in every process, but does not tell all types apart.

    Stored traces depend on it. Use `identity` to compare values.
    """
    text = format_part or digest_text
    if isinstance(value, frozenset):
        return f"{{{', '.join(sorted(map(text, value)))}}}"
    if isinstance(value, tuple):
        return f"({', '.join(map(text, value))})"
    if is_dataclass(type(value)):
        inside = ", ".join(text(getattr(value, field.name, None)) for field in fields(value))
        return f"{SERIALIZATION_TAGS.get(type(value), type(value).__name__)}({inside})"
    if isinstance(value, Enum):
        return str(value)
    is_stable = type(value) in SCALARS or not (
        SET in identity(value) or ADDRESS.search(repr(value))
    )
    return repr(value) if is_stable else canonical(value).decode()


def stable_str(value: Any) -> str:
    """Return `str(value)` with sets sorted, so that it is the same in every process."""
    str_method: Any = type(value).__str__
    return stable_repr(value) if str_method is object.__str__ else str(value)


def stable_repr(value: Any) -> str:
    """Return `repr(value)` with sets sorted and memory addresses removed."""
    kind = type(value)
    if kind is frozenset and value:
        return f"frozenset({{{', '.join(sorted(map(stable_repr, value)))}}})"
    if kind is tuple:
        return f"({', '.join(map(stable_repr, value))}{',' if len(value) == 1 else ''})"
    if is_dataclass(value) and hasattr(kind.__repr__, "__wrapped__"):  # the generated repr
        names = [field.name for field in fields(value) if field.repr]
        inside = ", ".join(f"{name}={stable_repr(getattr(value, name))}" for name in names)
        return f"{kind.__qualname__}({inside})"
    if isinstance(value, tuple) and getattr(kind.__repr__, "__module__", "") == "collections":
        pairs = zip(kind._fields, map(stable_repr, value), strict=True)
        return f"{kind.__name__}({', '.join(map('='.join, pairs))})"
    return repr(value) if kind in SCALARS else ADDRESS.sub("", repr(value))
