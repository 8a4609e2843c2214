"""What a program gets from `id`: an address, which differs from copy to copy.

That is harmless until the program keeps or sends it. Then the step is not repeatable, and
`recording_addresses` finds the line. The fix, `stable_id`, is a stub that the user must name: a
number from it does not match the address that a property, an import or the standard library gets.
"""

from __future__ import annotations

import builtins
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import origin_of
from roamcheck.nodes.class_node import handler_effects
from roamcheck.nodes.guards.barrier import find_caller

from .environment import process_id

ID_STUB = "builtins.id"
REAL_ID = id
NUMBERS_PER_NODE = 2**20
ALIGNMENT = 16  # of addresses


def is_program_call(frame: FrameType) -> bool:
    # `__deepcopy__` shares its table of addresses with the module `copy`.
    return origin_of(frame.f_globals).is_checked and frame.f_code.co_name != "__deepcopy__"


def stable_id(program: Any, value: object) -> int:
    """Stand in for `id`, with a number that is the same in every copy of a program.

    Which object has which number is part of the state. The number of a freed object is reused.
    """
    if not is_program_call(sys._getframe(2)):  # behind the stub's dispatcher
        return REAL_ID(value)
    references = handler_effects("id").references
    # A table that was filled during an import has the real addresses of these.
    if REAL_ID(value) in references.constants or isinstance(value, type):
        return REAL_ID(value)
    number = number_in(vars(program._loop).setdefault("numbered", []), value)
    return (process_id(program) * NUMBERS_PER_NODE + number) * ALIGNMENT


def number_in(numbered: list[Any], value: object) -> int:
    """Return an object's position in a list, to which it is added if need be."""
    free = len(numbered)
    for number, entry in enumerate(numbered):
        if type(entry) is tuple:
            known = entry[0]
        elif (known := entry()) is None:
            free = min(free, number)
            continue
        if known is value:
            return number
    try:
        entry = weakref.ref(value)
    except TypeError:  # nothing would tell when it is freed, so it is kept
        entry = (value,)
    numbered[free : free + 1] = [entry]
    return free


@contextmanager
def recording_addresses() -> Iterator[dict[int, str]]:
    """Yield a table that gets each result of `id` in a program, with the place of the call."""
    places: dict[int, str] = {}

    def record(value: object) -> int:
        if is_program_call(caller := sys._getframe(1)):
            places[REAL_ID(value)] = find_caller(caller).place
        return REAL_ID(value)

    previous: Callable[[object], int] = builtins.id
    vars(builtins)["id"] = record
    try:
        yield places
    finally:
        vars(builtins)["id"] = previous
