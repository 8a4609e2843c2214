"""Values that allow only what the normal form preserves.

A handler that gets these in place of events, and returns what it did before, would take the same
path for any others. Trying other names could not show that: it would miss `e == "e1000"`.
"""

from __future__ import annotations

from types import FrameType
from typing import NoReturn

from roamcheck.nodes.analysis.origins import Origin, origin_of


class Misuse(Exception):
    """A handler has used a value in a way that the normal form does not preserve."""


class Usage:
    """What the current handler call may do with its opaque values, and what it has done."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.misuse: str | None = None  # kept here, since the handler may catch the exception
        self.has_hashed = False  # outside the bundled code; see `lookups.py`
        self.ordered: set[str] = set()  # the events whose names a variant has put in order
        self.order: tuple[str, ...] = ()  # the one that it is told, if not the real one

    def refuse(self, misuse: str) -> NoReturn:
        self.misuse = self.misuse or misuse
        raise Misuse(self.misuse)


class Opaque:
    """Passes for a value of a built-in type, but refuses the methods of that type."""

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
            self.refuse(how="hashes")  # as opposed to putting it into a set or a dict
        self.usage.has_hashed = True

    def __deepcopy__(self, memo: object) -> Opaque:
        return self

    def __getattr__(self, name: str) -> NoReturn:
        if hasattr(self.stands_for, name):  # such as `endswith`
            self.refuse()
        raise AttributeError(name)
