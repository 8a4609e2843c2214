"""Links in no order: what is under way there is sorted, whatever came first."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, fields, is_dataclass
from enum import Enum
from typing import Any

from roamcheck.model.interface import Value
from roamcheck.spec.identity import SCALARS, SET, canonical, distinct, identity, index_of, memoize

ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+(?=>)")


@dataclass(frozen=True, slots=True)
class Gone:
    """Among the words that are added to a link in no order: this one is taken away."""

    word: Any


def in_any_order(value: Value, words: tuple[Any, ...]) -> Value:
    """How words are added to a link in no order: it does not matter which came first."""
    assert isinstance(value, tuple)
    there = [*value]
    for word in words:
        if isinstance(word, Gone):
            del there[index_of(there, word.word)]
        else:
            there.append(word)
    return tuple(sorted(there, key=sort_key))


def different(value: Any) -> tuple[Any, ...]:
    """The messages on a link, each once."""
    return distinct(value)


def once_each(adds: Callable[..., Value], value: Value, words: tuple[Any, ...]) -> Value:
    """Where what is under way arrives again and again, it is there once."""
    assert isinstance(value, tuple)
    return different(adds(value, words))


@memoize
def sort_key(value: Any) -> tuple[str, str]:
    """Order messages by `as_text`, since stored traces refer to that order, and then exactly."""
    return as_text(value), identity(value)


def as_text(value: Any, of_part: Callable[[Any], str] | None = None) -> str:
    """Return a text that is the same in every process, but does not tell all types apart.

    Stored traces depend on it. Use `identity` to compare values.
    """
    text = of_part or as_text
    if isinstance(value, frozenset):
        return f"{{{', '.join(sorted(map(text, value)))}}}"
    if isinstance(value, tuple):
        return f"({', '.join(map(text, value))})"
    if is_dataclass(type(value)):
        inside = ", ".join(text(getattr(value, field.name, None)) for field in fields(value))
        return f"{type(value).__name__}({inside})"
    if isinstance(value, Enum):
        return str(value)
    is_stable = type(value) in SCALARS or not (
        SET in identity(value) or ADDRESS.search(repr(value))
    )
    return repr(value) if is_stable else canonical(value).decode()


def in_words(value: Any) -> str:
    """As Python prints it; but what is in a set is in order, in every process."""
    own: Any = type(value).__str__
    return shown(value) if own is object.__str__ else str(value)


def shown(value: Any) -> str:
    """The same of what is inside something else."""
    kind = type(value)
    if kind is frozenset and value:
        return f"frozenset({{{', '.join(sorted(map(shown, value)))}}})"
    if kind is tuple:
        return f"({', '.join(map(shown, value))}{',' if len(value) == 1 else ''})"
    if is_dataclass(value) and hasattr(kind.__repr__, "__wrapped__"):  # nobody has written another
        named = [field.name for field in fields(value) if field.repr]
        inside = ", ".join(f"{name}={shown(getattr(value, name))}" for name in named)
        return f"{kind.__qualname__}({inside})"
    if isinstance(value, tuple) and getattr(kind.__repr__, "__module__", "") == "collections":
        pairs = zip(kind._fields, map(shown, value), strict=True)
        return f"{kind.__name__}({', '.join(map('='.join, pairs))})"
    return repr(value) if kind in SCALARS else ADDRESS.sub("", repr(value))
