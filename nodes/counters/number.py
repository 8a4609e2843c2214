"""Define `Number`, the symbolic stand-in for an ever-growing int such as a sequence number.

A Number is a known least value plus an unknown offset. For example, "7 or more" is 7 + offset.
Numbers on the same *tier* share one offset, so their differences are exact. A higher tier's offset
is at least a lower tier's. Tier 0 has none; all other Numbers are open.

Operations answer as if every offset were 0. If the real answer could differ, they tell the search's
`Ledger`. It then requests a finer resolution, or records the use as unsupported.
"""

from __future__ import annotations

import math
import operator
import sys
from collections.abc import Callable
from numbers import Number as Numeric
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.plain_values import SCALARS
from roamcheck.nodes.counting import COUNTING, Symbolic
from roamcheck.nodes.recording import untraced
from roamcheck.nodes.values.identity import encoders

from .texts import is_only_shown

type Point = tuple[str, int, int]  # family, tier, least value
type Test = Callable[[Any, Any], Any]
OPEN_HASH = 0x5EC_0DE  # arbitrary; all open Numbers share it, so that a table compares them
# The checker's modules that put keys into the protocol's own sets and dicts.
TABLE_BUILDERS = (".thawing", ".rewriting", ".sets")


class Formula(NamedTuple):
    """The value of a Number: `known + offset[plus] - offset[minus]`, for tiers `plus` and `minus`.

    A counter has only `plus`, its negation only `minus`, and the difference of two has both.

    Each family of comparable counters has its own offsets. They are multiples of the resolution's
    modulus, so a remainder such as the parity stays exact.
    """

    family: str
    plus: int | None
    minus: int | None
    known: int

    @property
    def is_open(self) -> bool:
        return bool(self.plus or self.minus)

    @property
    def is_distance(self) -> bool:
        return self.plus is not None and self.minus is not None


class Number(Symbolic):
    """A symbolic counter that behaves like an int.

    It is not a subclass of int, since `range(n)` and `items[n]` would then read its value
    unnoticed. It has no public attribute that an int lacks, since code may inspect a message with
    `hasattr`.
    """

    __slots__ = ("_formula",)
    _formula: Formula

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return int  # for `isinstance`, `match` and `singledispatch`

    def __eq__(self, other: object) -> Any:
        if self is other:
            return True
        ledger = COUNTING.value
        if ledger is not None and ledger.is_running:
            return compare(operator.eq, self, other)
        # Here the checker is comparing, perhaps across states, whose offsets are unrelated. So this
        # Number can equal only a plain value, and only if it has no offset.
        is_comparable = type(other) is not Number and not self._formula.is_open
        return is_comparable and self._formula.known == other

    def __lt__(self, other: Any) -> Any:
        return compare(operator.lt, self, other)

    def __le__(self, other: Any) -> Any:
        return compare(operator.le, self, other)

    def __gt__(self, other: Any) -> Any:
        return compare(operator.gt, self, other)

    def __ge__(self, other: Any) -> Any:
        return compare(operator.ge, self, other)

    def __bool__(self) -> bool:
        return not compare(operator.eq, self, 0)

    def __hash__(self) -> int:
        if (ledger := COUNTING.value) is not None and not ledger.watch.has_tables:
            frame = sys._getframe(1)
            while frame.f_code.co_name == "__hash__" and frame.f_back:
                frame = frame.f_back
            is_protocol = ledger.is_running and origin_of(frame.f_globals) is not Origin.CHECKER
            if is_protocol or frame.f_globals.get("__name__", "").endswith(TABLE_BUILDERS):
                ledger.need_watch()
        return OPEN_HASH if self._formula.is_open else hash(self._formula.known)

    def __add__(self, other: Any) -> Any:
        if type(other) is Number:
            return total(self, other)
        if not is_plain_int(other):
            return computed(operator.add, "computes with", self, other)
        if (ledger := COUNTING.value) is not None and abs(other) not in ledger.increments:
            ledger.increments[abs(other)] = ledger.place()
        family, plus, minus, known = self._formula
        return interned(family, plus, minus, known + other)

    def __radd__(self, other: Any) -> Any:
        if is_plain_int(other):
            return self + other
        return computed(operator.add, "computes with", other, self)

    def __sub__(self, other: Any) -> Any:
        if type(other) is Number or is_plain_int(other):
            return self + -other
        return computed(operator.sub, "computes with", self, other)

    def __rsub__(self, other: Any) -> Any:
        if is_plain_int(other):
            return -self + other
        return computed(operator.sub, "computes with", other, self)

    def __neg__(self) -> Number:
        family, plus, minus, known = self._formula
        return interned(family, minus, plus, -known)

    def __invert__(self) -> Any:
        return -self - 1

    def __abs__(self) -> Number:
        return self if self >= 0 else -self

    def __mod__(self, divisor: Any) -> Any:
        if not (is_plain_int(divisor) and divisor):
            return computed(operator.mod, "divides", self, divisor)
        ledger = COUNTING.value
        if ledger is not None and self._formula.is_open and ledger.has.modulus % divisor:
            ledger.need_modulus(divisor)
        return self._formula.known % divisor

    def __and__(self, mask: Any) -> Any:
        if type(mask) is int and mask >= 0:
            return self % (1 << mask.bit_length()) & mask
        return computed(operator.and_, "masks", self, mask)

    def __or__(self, mask: Any) -> Any:
        if type(mask) is int and mask >= 0:  # as in `n | 1`, the next odd number
            return self + (mask - (self & mask))
        return computed(operator.or_, "masks", self, mask)

    __rand__ = __and__
    __ror__ = __or__

    def __pos__(self) -> Number:
        return self

    __copy__ = __trunc__ = __floor__ = __ceil__ = __pos__

    def __deepcopy__(self, memo: object) -> Number:
        return self

    def __round__(self, digits: int | None = None) -> Any:
        return self if digits is None else round(value_of(self, "rounds"), digits)

    def __index__(self) -> int:
        return value_of(self, "needs the exact value of")

    def __float__(self) -> float:
        return float(value_of(self, "makes a float of"))

    def __int__(self) -> int:
        return shown(self, "needs the exact value of")  # "%d" calls this

    def __repr__(self) -> str:
        return str(shown(self, "formats"))

    def __format__(self, specification: str) -> str:
        return format(shown(self, "formats"), specification)

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        if (ledger := COUNTING.value) is not None and ledger.is_running:
            ledger.refuse("pickles a counter")
        return interned, tuple(self._formula)

    def __getattr__(self, name: str) -> Any:
        getattr(0, name)  # raises the AttributeError of an int
        return getattr(value_of(self, f"uses .{name} of"), name)


NUMBERS: dict[tuple[Any, ...], Number] = {}  # interned, since states identify a Number by address
BY_SYMBOL: dict[str, Number] = {}
SCALARS.add(Number)  # `sorted` of a set of counters does not depend on the set's order
encoders[Number] = operator.attrgetter("_symbol")


def interned(*formula: Any) -> Number:
    if (number := NUMBERS.get(formula)) is None:
        number = Number()
        number._formula = Formula(*formula)
        number._symbol = f"counter{formula}"
        number = NUMBERS[formula] = BY_SYMBOL.setdefault(number._symbol, number)
    return number


def number_at(point: Point) -> Number:
    family, tier, least = point
    return interned(family, tier, None, least)


def point_of(number: Number) -> Point:
    """Return (family, tier, least value) of a stored counter, ignoring a negation."""
    family, plus, minus, known = number._formula
    if minus is None:
        return family, plus or 0, known
    if plus is not None:
        value_of(number, "stores or sends")
    return family, minus, -known


def moved_to(number: Number, point: Point) -> Number:
    return number_at(point) if number._formula.minus is None else -number_at(point)


def is_plain_int(value: Any) -> bool:
    """Return whether a value computes and compares as an int does, like a bool or an IntEnum."""
    kind = type(value)
    if kind is int or kind is bool:
        return True
    return issubclass(kind, int) and all(getattr(kind, n) is getattr(int, n) for n in INT_METHODS)


INT_METHODS = [
    f"__{name}__" for name in ("radd", "rsub", "rmod", "neg", "eq", "lt", "le", "gt", "ge")
]


def value_of(number: Number, what: str) -> int:
    """Return the exact int value. For an open Number, return a guess and tell the ledger."""
    formula = number._formula
    if formula.is_open and (ledger := COUNTING.value) is not None:
        if formula.is_distance:
            ledger.need_exact_distance(what)
        else:
            ledger.refuse(f"{what} a counter")
    return formula.known


def shown(number: Number, what: str) -> int:
    """Return the Number's least value, to be put into a string.

    For an open Number this is a guess. The ledger is then told, unless the string only goes into a
    log or an error message.
    """
    ledger = COUNTING.value
    is_guess = ledger is not None and ledger.is_running and number._formula.is_open
    if ledger is not None and is_guess and not untraced(is_only_shown, ledger.callers()):
        ledger.texts.append(f"{ledger.place()} {what} a counter")
    return number._formula.known


def computed(operation: Callable[..., Any], what: str, *operands: Any) -> Any:
    return operation(*[value_of(x, what) if type(x) is Number else x for x in operands])


def uncancelled(
    added: tuple[int | None, ...], subtracted: tuple[int | None, ...]
) -> tuple[list[int], list[int]]:
    """Return the added and the subtracted tiers that remain after equal ones cancel out."""
    plus = [tier for tier in added if tier is not None]
    minus = []
    for tier in subtracted:
        if tier in plus:
            plus.remove(tier)
        elif tier is not None:
            minus.append(tier)
    return plus, minus


def total(first: Number, second: Number) -> Any:
    a, b = first._formula, second._formula
    if a.family != b.family:
        return computed(operator.add, "mixes another family (`of`) with", first, second)
    plus, minus = uncancelled((a.plus, b.plus), (a.minus, b.minus))
    if len(plus) > 1 or len(minus) > 1:
        return computed(operator.add, "adds a counter to", first, second)
    if not plus and not minus:
        return a.known + b.known
    if plus and minus and (ledger := COUNTING.value) is not None:
        ledger.subtraction = ledger.place()
        if 0 in plus + minus and ledger.has.floor is None:
            ledger.need_floor(0)
    return interned(a.family, min(plus, default=None), min(minus, default=None), a.known + b.known)


def compare(test: Test, number: Number, other: Any) -> Any:
    """Return `test(number, other)` for offsets of 0. Tell the ledger if others could change it."""
    a = number._formula
    if type(other) is Number:
        b = other._formula
        if a.family != b.family:
            return computed(test, "compares another family (`of`) with", number, other)
    elif is_plain_int(other) or (type(other) is float and math.isfinite(other)):
        b = Formula(a.family, None, None, other)
    elif type(other) is float:
        return test(0, other)
    elif type(other) is not str and isinstance(other, Numeric):
        return computed(test, f"compares a {type(other).__name__} with", number, other)
    else:
        return NotImplemented
    if a.plus != b.plus or a.minus != b.minus:
        require_decided(test, a, b)
    return test(a.known, b.known)


def require_decided(test: Test, a: Formula, b: Formula) -> None:
    """Request a finer resolution if the result of `test(a, b)` depends on the offsets."""
    if (ledger := COUNTING.value) is None:
        return
    plus, minus = uncancelled((a.plus, b.minus), (a.minus, b.plus))
    # Find out whether `a - b` can grow or shrink without bound. A tier's slope is the change in `a
    # - b` when the offsets of that tier and all higher tiers grow by 1.
    slopes = [
        sum(map(tier.__le__, plus)) - sum(map(tier.__le__, minus))
        for tier in filter(None, plus + minus)
    ]
    if not slopes:
        return
    difference = a.known - b.known
    low = -math.inf if min(slopes) < 0 else difference
    high = math.inf if max(slopes) > 0 else difference
    is_decided = test(low, 0) == test(high, 0) and not low < 0 < high
    is_relative = len(plus) == len(minus)
    constant = b.known if a.is_open else a.known
    floor = ledger.has.floor
    if floor is None and (not is_relative or 0 in plus + minus):
        # The test needs absolute values, not just distances. Those are kept only up to the
        # resolution's `floor`, so request a floor.
        ledger.need_floor(0, constant)
    elif is_decided:
        return
    elif low == -high:
        ledger.need_exact_distance("computes with")
    elif is_relative:
        ledger.need_gap(max(1, math.ceil(abs(difference))))
    else:
        least = (floor or 0) + max(1, math.ceil(abs(difference)))
        ledger.need_floor(max(least, math.floor(abs(constant))), constant)


def define_inexact(name: str, operation: Callable[..., Any], what: str) -> None:
    """Add an operator to Number that needs exact values. It reports open operands to the ledger."""
    if f"__{name}__" not in vars(Number):
        setattr(Number, f"__{name}__", lambda *operands: computed(operation, what, *operands))
    setattr(Number, f"__r{name}__", lambda right, left: computed(operation, what, left, right))


define_inexact("mul", operator.mul, "multiplies")
define_inexact("divmod", divmod, "divides")
define_inexact("pow", pow, "computes with")
for _name in ("floordiv", "truediv", "mod", "xor", "lshift", "rshift"):
    define_inexact(_name, getattr(operator, _name), "computes with")
