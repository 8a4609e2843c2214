"""Recognize values that come from a program's simulated wall clock, such as dates and timestamps.

The checker warns if a program branches on a time that could really have been later. It cannot track
a `datetime`, its text or `int(time.time())`, which may also pass through messages, files and
databases. But every wall clock starts at `EPOCH`, in 2024, so such a date can be recognized by its
value. A value that is mistaken for a date can only cause a warning.
"""

from __future__ import annotations

import gc
import re
from collections import deque
from collections.abc import Iterable
from datetime import date, time
from time import struct_time
from types import FunctionType, ModuleType

from .timeline import EPOCH, SECOND, YEAR

UNITS = (1, 1_000, 1_000_000, SECOND)  # the usual units of timestamps, in nanoseconds
DATE_CLASSES = (date, time, struct_time)
CONTAINERS = (tuple, list, dict, set, frozenset, deque)
# Matches a year within one of EPOCH's year, a time of day, or a Unix timestamp.
IN_TEXT = re.compile(r"(?<![\d.])(202[345](\d{4}|\d{10})?(?!\d)|\d\d:\d\d|1[67]\d{8})")
NAMES = "Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|GMT|UTC"
ONLY_A_DATE = re.compile(rf"([-\d:.,+/_TZ ]|({NAMES})[a-z]*)+")
MAX_DEPTH = 4  # enough nesting for a list of records, each with a tuple of fields


def text_of(value: object) -> str:
    """Return a string or bytes as a plain `str`, and "" for any other value."""
    if issubclass(type(value), str):
        return str.__str__(value)
    if type(value) is bytes or type(value) is bytearray:
        return value.decode("latin-1")
    return ""


def is_timestamp(value: object) -> bool:
    """Return whether `value` is a plain number within a year of `EPOCH`, in any usual unit."""
    if type(value) is not int and type(value) is not float:
        return False
    return any(abs(value * unit - EPOCH) < YEAR for unit in UNITS)


def is_date(value: object) -> bool:
    """Return whether this is a date in any form, or a text that mentions one."""
    if issubclass(type(value), DATE_CLASSES) or is_timestamp(value):
        return True
    return IN_TEXT.search(text_of(value)) is not None


def has_fields(value: object) -> bool:
    """Return whether each attribute or slice of `value` would be a part of a date.

    That holds for a date object, and for a text that contains nothing but a date.
    """
    if issubclass(type(value), DATE_CLASSES):
        return True
    return ONLY_A_DATE.fullmatch(text_of(value)) is not None and is_date(value)


def holds_date(value: object, in_objects: bool = False, depth: int = MAX_DEPTH) -> bool:
    """Return whether this is a date, or a container with one. No code of the program runs."""
    if is_date(value):
        return True
    kind = type(value)
    is_object = in_objects and not issubclass(kind, type | ModuleType | FunctionType)
    if not depth or not (is_object or issubclass(kind, CONTAINERS)):
        return False
    parts: Iterable[object] = gc.get_referents(value)
    if issubclass(kind, dict):  # the collector skips keys that are strings
        parts = *parts, *dict.keys(value)  # type: ignore[arg-type]
    return any(holds_date(part, in_objects, depth - 1) for part in parts)
