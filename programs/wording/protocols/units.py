"""What the decoders read and yield."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from enum import Enum, auto
from typing import NamedTuple

BARE_WORD = re.compile(r"[^\s'\";]+")


class Stream(NamedTuple):
    data: bytes
    ends: Sequence[int]  # the offset after each write


class Shown(Enum):
    """When a field is in the brief text of its unit. A page has all fields."""

    ALWAYS = auto()
    IF_IT_VARIES = auto()  # among the units of the trace with the same kind and subject
    NEVER = auto()


class Field(NamedTuple):
    name: str
    value: str
    shown: Shown = Shown.ALWAYS


class Unit(NamedTuple):
    """It reads as "kind subject [field: value] content", and begins where the previous one ends."""

    end: int
    protocol: str
    kind: str  # "POST", "PUBLISH", "reply to GET"
    subject: str = ""  # a path, a topic or a key
    fields: Sequence[Field] = ()
    content: str = ""
    is_greeting: bool = False  # a library exchanges it on every connection, whatever the user does

    @property
    def title(self) -> str:
        return f"{self.kind} {self.subject}".rstrip()

    @property
    def short_title(self) -> str:
        return self.title.removeprefix(f"{self.protocol} ")


# The units of the client's stream, and those of the server's.
Dialogue = tuple[list[Unit], list[Unit]]


def valid_units(units: Iterable[Unit]) -> list[Unit]:
    """Return what a decoder yields before it meets bytes that are invalid or incomplete.

    Any exception counts. The parser may be missing, or be another release that the user's service
    needs, and neither may cost the user a counterexample.
    """
    valid = []
    with suppress(Exception):
        for unit in units:
            valid.append(unit)
    return valid


def literal(data: bytes) -> str:
    """Return a literal of a string if the data is text, and else one of bytes."""
    with suppress(UnicodeDecodeError):
        text = data.decode()
        if "".join(text.split()).isprintable():
            return repr(text)
    return repr(data)


def phrase(data: bytes) -> str:
    """As `literal`, but without quotes if nothing needs an escape."""
    text = literal(data)
    return text[1:-1] if data and text[1:-1].encode() == data else text


def word(data: bytes) -> str:
    """As `phrase`, for one of several words: quotes show where it ends."""
    text = phrase(data)
    return text if BARE_WORD.fullmatch(text) else literal(data)
