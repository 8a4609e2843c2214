"""Unordered channels, stored as sorted tuples so that equal multisets are equal states."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from roamcheck.model.interface import Value
from roamcheck.spec.identity import (
    distinct,
    identity,
    index_of,
    memoize,
)

from .text import digest_text


@dataclass(frozen=True, slots=True)
class Removal:
    """Appended to an unordered channel to remove one copy of `message`."""

    message: Any


def append_unordered(value: Value, items: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return an unordered channel after adding messages and applying removals."""
    assert isinstance(value, tuple)
    messages = [*value]
    for item in items:
        if isinstance(item, Removal):
            del messages[index_of(messages, item.message)]
        else:
            messages.append(item)
    return tuple(sorted(messages, key=sort_key))


def append_distinct(
    append: Callable[..., tuple[Any, ...]], value: Value, items: tuple[Any, ...]
) -> Value:
    """Append and drop repeats: with unlimited duplication, one copy of a message is enough."""
    assert isinstance(value, tuple)
    return distinct(append(value, items))


@memoize
def sort_key(value: Any) -> tuple[str, str]:
    """Order messages by `digest_text`, since stored traces refer to that order, then exactly."""
    return digest_text(value), identity(value)
