"""Define the input and output of the decoders that show HTTP, Redis or MQTT traffic in a trace.

A decoder reads a `Stream`, all the bytes that one end of a connection has written. It yields
`Unit`s, such as the head of a request or one command. Helpers format their values as text.
"""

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
    """When the brief text of a unit includes a field. The HTML page always shows all fields."""

    ALWAYS = auto()
    IF_IT_VARIES = auto()  # among the units of the trace with the same kind and subject
    NEVER = auto()


class Field(NamedTuple):
    name: str
    value: str
    shown: Shown = Shown.ALWAYS


class Unit(NamedTuple):
    """One decoded part of a stream, shown as "kind subject [field: value] content".

    It begins where the previous unit ends, and `end` is the offset after it.
    """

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
    """Return the units that a decoder yields before it meets invalid or incomplete bytes.

    Every exception is suppressed. The parsing library may be missing, or have an unexpected
    version, and neither may cost the user a counterexample.
    """
    valid = []
    with suppress(Exception):
        for unit in units:
            valid.append(unit)
    return valid


def literal(data: bytes) -> str:
    """Return the `repr` of `data`: as a string if it is printable UTF-8, and otherwise as bytes."""
    with suppress(UnicodeDecodeError):
        text = data.decode()
        if "".join(text.split()).isprintable():
            return repr(text)
    return repr(data)


def phrase(data: bytes) -> str:
    """Return `data` as text, which is quoted only if it is empty or needs an escape."""
    text = literal(data)
    return text[1:-1] if data and text[1:-1].encode() == data else text


def word(data: bytes) -> str:
    """Return `data` as one word of a list. It is quoted if it has spaces, quotes or the like."""
    text = phrase(data)
    return text if BARE_WORD.fullmatch(text) else literal(data)
