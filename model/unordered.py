"""Links in no order: what is under way there is sorted, whatever came first."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, fields, is_dataclass
from enum import Enum
from functools import cache
from typing import Any

from .interface import Value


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
            there.remove(word.word)
        else:
            there.append(word)
    return tuple(sorted(there, key=as_text))


def different(value: Any) -> tuple[Any, ...]:
    """The messages on a link, each once."""
    return tuple(dict.fromkeys(value))


def once_each(adds: Callable[..., Value], value: Value, words: tuple[Any, ...]) -> Value:
    """Where what is under way arrives again and again, it is there once."""
    assert isinstance(value, tuple)
    return different(adds(value, words))


@cache
def as_text(value: Any) -> str:
    """The same text for equal values in every process."""
    if isinstance(value, frozenset):
        return f"{{{', '.join(sorted(map(as_text, value)))}}}"
    if isinstance(value, tuple):
        return f"({', '.join(map(as_text, value))})"
    if is_dataclass(value):
        inside = ", ".join(as_text(getattr(value, field.name)) for field in fields(value))
        return f"{type(value).__name__}({inside})"
    return str(value) if isinstance(value, Enum) else repr(value)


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
    return repr(value)
