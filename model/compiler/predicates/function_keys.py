"""Give equal keys to callables that run the same code on the same values."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from functools import partial
from types import FunctionType, MethodType
from typing import Any

from roamcheck.nodes.support.inspection import closure_of, own_dict
from roamcheck.nodes.values.identity import SCALARS

MAX_DEPTH = 12  # deeper values are compared by address, which also ends a cycle


class FunctionKeys:
    """Numbers callables and the values that they hold, without running any of the user's code.

    Scalars, built-in containers and the object of a bound method are compared by value, and other
    objects by address. The encoding of states cannot serve, since it compares functions by address.
    """

    def __init__(self) -> None:
        self.numbers: dict[Hashable, int] = {}
        # By address and depth. An entry keeps its value alive, so that no address is reused.
        self.known: dict[tuple[int, int], tuple[int, Any]] = {}

    def key(self, value: Any, depth: int = 0) -> int:
        if (id(value), depth) not in self.known:
            parts = parts_of(value, depth) if depth < MAX_DEPTH else None
            content: Hashable
            if parts is not None:
                content = tuple(self.key(part, depth + 1) for part in parts)
            else:
                content = value if type(value) in (*SCALARS, range) else id(value)
            number = self.numbers.setdefault((id(type(value)), content), len(self.numbers))
            self.known[id(value), depth] = number, value
        return self.known[id(value), depth][0]


def parts_of(value: Any, depth: int) -> Iterable[Any] | None:
    """Return the parts by which a value is compared, or None if it is compared as a whole."""
    kind = type(value)
    if kind is FunctionType:
        # A function's attributes matter only if some code holds the function, and so can read them.
        held = closure_of(value), value.__defaults__, value.__kwdefaults__, depth and vars(value)
        return value.__code__, id(value.__globals__), *held
    if kind is partial:
        return value.func, value.args, value.keywords
    if kind is MethodType:
        owner = value.__self__
        # A larger object has slots or a built-in base, and so has state outside its `__dict__`.
        is_plain = type(owner).__basicsize__ == object.__basicsize__
        return (value.__func__, type(owner), own_dict(owner) if is_plain else owner)
    if kind is dict:
        return *value, *value.values()
    return value if kind in (tuple, list, set, frozenset) else None
