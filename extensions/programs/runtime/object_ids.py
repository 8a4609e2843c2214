"""Make `id()` repeatable for a checked program that stores or sends its results.

`id` returns an address, which differs each time that the checker runs a step again. If that makes a
step unrepeatable, the search restarts with an `id` that numbers the objects instead. Numbers are
not the default, since they add to the state, and keep alive any object that does not support weak
references.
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
from roamcheck.nodes.class_node import CURRENT, handler_effects
from roamcheck.nodes.guards.reachability import is_sealed

from .environment import process_id

ID_STUB = "builtins.id"
REAL_ID = id
NUMBERS_PER_NODE = 2**20
ALIGNMENT = 16  # real addresses are multiples of this
ONE_NUMBERING = "only one numbering of objects by id() is tried in {}"


def is_program_call(frame: FrameType) -> bool:
    """Return whether `id` is called by the user's code or a library's, not by Python's own."""
    # A sealed package is one whose state the checker ignores. Its globals are shared by all copies
    # of a program, so it gets real addresses.
    effects: Any = CURRENT.value
    if effects is not None and is_sealed(
        frame.f_globals.get("__name__"), effects.references.sealed
    ):
        return False
    # `__deepcopy__` shares its table of addresses with the module `copy`.
    return origin_of(frame.f_globals).is_checked and frame.f_code.co_name != "__deepcopy__"


def stable_id(program: Any, value: object) -> int:
    """Replace `id` by a repeatable number, from the first step on and without a restart."""
    is_own = is_program_call(sys._getframe(2))  # behind the stub's dispatcher
    return number_of(program, value) if is_own else REAL_ID(value)


def own_id(value: object, /) -> int:
    """Replace `id` in a program that has turned out to need numbers.

    Properties and the standard library still get addresses, which do not match those numbers.
    """
    effects: Any = CURRENT.value
    if effects is None or not is_program_call(sys._getframe(1)):
        return REAL_ID(value)
    effects.precision.assume(effects.name, ONE_NUMBERING)
    effects.precision.assume(effects.name, "no property uses id() to look up an object of {}")
    return number_of(effects.node, value)


def number_of(program: Any, value: object) -> int:
    """Return a number for an object that is the same in every copy of a program.

    Which object has which number is part of the state. The number of a freed object is reused.
    """
    references = handler_effects("id").references
    # Keep the real addresses of classes and of objects from import time (`constants`). All copies
    # share them, and a table filled during an import may already hold those addresses.
    if REAL_ID(value) in references.constants or isinstance(value, type):
        return REAL_ID(value)
    number = number_in(vars(program._loop).setdefault("numbered", []), value)
    # Give each node its own range, and make the result look like an address.
    return (process_id(program) * NUMBERS_PER_NODE + number) * ALIGNMENT


def number_in(numbered: list[Any], value: object) -> int:
    """Return an object's position in a list, to which it is added if need be.

    An entry is a weak reference, or a tuple that holds the object. The first dead entry is reused,
    so that a program that keeps making objects can return to an earlier state.
    """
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
    except TypeError:  # without a weak reference, keep the object so that its number stays unique
        entry = (value,)
    numbered[free : free + 1] = [entry]
    return free


@contextmanager
def recording_addresses() -> Iterator[list[int]]:
    """Yield a list that gets each result of `id` in a program.

    This tells whether addresses may be the reason why a step was not repeatable.
    """
    addresses: list[int] = []

    def record(value: object) -> int:
        if is_program_call(sys._getframe(1)):
            addresses.append(REAL_ID(value))
        return REAL_ID(value)

    previous: Callable[[object], int] = builtins.id
    vars(builtins)["id"] = record
    try:
        yield addresses
    finally:
        vars(builtins)["id"] = previous
