"""Numbers that allow only what the normal form preserves.

A handler that gets these in place of integers, and returns what it did before, cannot have used
more than their order or their differences. It would therefore take the same path for any numbers
with the same normal form. Trying other integers could not show that: it would miss `t == 1000`.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import FrameType
from typing import Any, NoReturn

from roamcheck.nodes.analysis.origins import Origin, origin_of

from .numbers import Owner
from .sites import calling_frame

ARITHMETIC = (
    *("add", "sub", "mul", "mod", "floordiv", "truediv", "divmod", "pow"),
    *("and", "or", "xor", "lshift", "rshift"),
)
CONVERSIONS = ("neg", "pos", "abs", "invert", "int", "index", "float", "round", "trunc", "format")


class Misuse(Exception):
    """A handler has used a value in a way that the normal form does not preserve."""


class Usage:
    """What the current handler call may do with its opaque values, and what it has done."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.misuse: str | None = None  # kept here, since the handler may catch the exception
        self.latest: dict[Owner, int] = {}  # of the subscriber that is called
        self.highest_made = 0
        self.new_links: tuple[Owner, ...] = ()  # their frame numbers start from the constant 1
        self.has_hashed = False  # outside the bundled code; see `lookups.py`
        self.hashes: Iterator[int] | None = None  # what numbers give in place of their own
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
        if hasattr(self.stands_for, name):  # such as `bit_length`
            self.refuse()
        raise AttributeError(name)


class OpaqueNumber(Opaque):
    """What the two kinds share: comparisons, and the refusal of everything else."""

    __slots__ = ("n", "owner")
    stands_for = int
    noun: str

    def __init__(self, usage: Usage, owner: Owner, n: int) -> None:
        self.usage = usage
        self.owner = owner
        self.n = n

    def refuse(self, *_: object, how: str = "computes with") -> NoReturn:
        self.usage.refuse(f"{how} a {self.noun}")

    def allows(self, constant: int) -> bool:
        raise NotImplementedError

    def operand(self, other: Any) -> int:
        if type(other) is type(self) and other.owner == self.owner:
            return other.n
        if type(other) in (int, bool) and self.allows(other):
            return other  # type: ignore[no-any-return]
        shown = other if type(other) in (int, float) else "an unrelated value"
        self.refuse(how=f"compares {shown} with")

    def __eq__(self, other: object) -> bool:
        return isinstance(other, int | float) and self.n == self.operand(other)

    def __lt__(self, other: object) -> bool:
        return self.n < self.operand(other)

    def __le__(self, other: object) -> bool:
        return self.n <= self.operand(other)

    def __gt__(self, other: object) -> bool:
        return self.n > self.operand(other)

    def __ge__(self, other: object) -> bool:
        return self.n >= self.operand(other)

    def __bool__(self) -> bool:
        return self.n != self.operand(0)

    def __hash__(self) -> int:
        self.note_hash(calling_frame())
        if self.usage.hashes is not None and not self.allows(self.n):
            return next(self.usage.hashes)
        return min(self.n, 2)  # that of the constants which it may equal

    def __repr__(self) -> str:
        self.refuse(how="formats")


for _name in (*ARITHMETIC, *(f"r{name}" for name in ARITHMETIC), *CONVERSIONS):
    setattr(OpaqueNumber, f"__{_name}__", OpaqueNumber.refuse)


class Rank(OpaqueNumber):
    """A sequence number."""

    __slots__ = ()
    noun = "sequence number"

    def allows(self, constant: int) -> bool:
        return constant <= 1

    def __add__(self, other: object) -> Rank:
        usage = self.usage
        is_latest = self.owner in usage.latest and self.n >= usage.latest[self.owner]
        if not is_latest or type(other) is not int or other != 1:
            self.refuse()
        usage.highest_made = max(usage.highest_made, self.n + 1)
        return Rank(usage, self.owner, self.n + 1)

    __radd__ = __add__


class FrameNumber(OpaqueNumber):
    """The number of a frame, of which only the distance to the others of its link is known."""

    __slots__ = ()
    noun = "frame number"

    def allows(self, constant: int) -> bool:
        return self.owner in self.usage.new_links

    def __add__(self, other: Any) -> FrameNumber:
        if type(other) not in (int, bool):
            self.refuse()
        return FrameNumber(self.usage, self.owner, self.n + other)

    __radd__ = __add__

    def __sub__(self, other: Any) -> FrameNumber | int:
        return self + -other if type(other) in (int, bool) else self.n - self.operand(other)
