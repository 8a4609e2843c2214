"""Find the identifiers (broker, filter, event, ...) in a message by its type annotations."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import is_dataclass
from functools import cache
from typing import Any, NewType, get_args, get_origin, get_type_hints

IdType = NewType  # BrokerId, FilterId, …


def identifiers(value: Any) -> Iterator[tuple[tuple[IdType, ...], str]]:
    """Yield each identifier in a dataclass or NamedTuple, as (allowed ID types, identifier)."""
    record_type: Any = type(value)
    for field, hint in field_hints(record_type):
        yield from field_identifiers(getattr(value, field), hint)


def field_identifiers(value: Any, hint: Any) -> Iterator[tuple[tuple[IdType, ...], str]]:
    """Yield the identifiers in a field whose annotation is `hint`."""
    id_types, item_type = parse_hint(hint)
    if id_types:
        yield id_types, value
    elif item_type is not None:
        for part in value:
            yield from field_identifiers(part, item_type)
    elif is_dataclass(type(value)) or hasattr(value, "_fields"):
        yield from identifiers(value)


@cache
def parse_hint(hint: Any) -> tuple[tuple[IdType, ...], Any]:
    """Return the ID types that an annotation allows and, for a tuple, its item type."""
    members = (hint,) if isinstance(hint, NewType) else get_args(hint)
    if get_origin(hint) is tuple:
        return (), members[0]
    return (members if all(isinstance(member, NewType) for member in members) else ()), None


@cache
def field_hints(record_type: Any) -> tuple[tuple[str, Any], ...]:
    """Return the (name, annotation) pair of each field."""
    return tuple(get_type_hints(record_type).items())
