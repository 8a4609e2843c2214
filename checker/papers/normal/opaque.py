"""Define the base class of opaque events, which detect a handler that depends on an event's name.

The search reuses the names of old events, which is sound only if no handler inspects a name. An
opaque value refuses such inspection. If a handler returns the same result with opaque events, it
would take the same path for any names. Trying a few other names would miss `e == "e1000"`.
"""

from __future__ import annotations

from types import FrameType
from typing import NoReturn

from roamcheck.nodes.analysis.origins import Origin, origin_of


class Misuse(Exception):
    """A handler or property has used a stand-in in a way that makes a reduction unsound."""


class Usage:
    """What the current handler call may do with its opaque values, and what it has done."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.misuse: str | None = None  # kept here, since the handler may catch the exception
        self.has_hashed = False  # whether code other than roamcheck's has hashed an opaque value
        # The events that the user's code has compared with `<` or `>`.
        self.ordered: set[str] = set()
        self.order: tuple[str, ...] = ()  # if set, such comparisons follow this order of names

    def refuse(self, misuse: str) -> NoReturn:
        self.misuse = self.misuse or misuse
        raise Misuse(self.misuse)


class Opaque:
    """A stand-in that `isinstance` accepts as a built-in type, but that refuses its methods."""

    __slots__ = ("usage",)
    usage: Usage
    stands_for: type

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return self.stands_for  # so that `isinstance` takes the branch of a real value

    def refuse(self, *_: object, how: str = "") -> NoReturn:
        raise NotImplementedError

    def note_hash(self, caller: FrameType) -> None:
        origin = origin_of(caller.f_globals)
        if origin is Origin.CHECKER:
            return
        if origin is Origin.USER and not {"hash", "__hash__"}.isdisjoint(caller.f_code.co_names):
            self.refuse(how="hashes")  # an explicit `hash(e)`; use in a set or dict is allowed
        self.usage.has_hashed = True

    def __deepcopy__(self, memo: object) -> Opaque:
        return self

    def __getattr__(self, name: str) -> NoReturn:
        if hasattr(self.stands_for, name):  # such as `endswith`
            self.refuse()
        raise AttributeError(name)
