"""Symbolic integers that raise on any use that symbolic execution could not follow.

Without this, a proof could miss paths. A plain `SymbolicInt` hashes to 0, so `n in {700}` is false
without a comparison, and the case n == 700 is never explored. The same goes for `str(n) == "700"`
and `n == 700.0`. These uses now raise. `type(n)` and `n is m` still go unnoticed, since they call
no method.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from numbers import Number
from typing import Any, NoReturn

from roamcheck.checker.papers.proofs.symbolic import Atom, Oracle, SymbolicInt
from roamcheck.checker.papers.solver import Undecided

MAX_BRANCHES = 40  # on one path; a loop that counts up to a symbol would branch forever


class StrictOracle(Oracle):
    """Explores the paths for all values of some symbols, each from its `minimum` upwards."""

    def __init__(self, minimum: Mapping[str, int], deadline: float | None) -> None:
        super().__init__(deadline)
        self.refusal: str | None = None  # stored, since a handler may catch the exception
        # A symbol then hashes to 0. So a table finds every key that equals it, provided that the
        # only plain number among the keys is 0.
        self.allows_hash = False
        self.is_literal = False  # if set, symbols are equal only if they are written alike
        self.agreed: set[Hashable] = set()  # each path and inputs for which `once` found nothing
        for name, least in minimum.items():
            self.assume_at_most(least, self.symbol(name))
        self._start = self._path

    def symbol(self, name: str) -> Any:
        return StrictInt(self, ((name, 1),))

    def decide(self, atom: Atom) -> bool:
        if self._position > MAX_BRANCHES:
            self.refuse(f"it branches on numbers more than {MAX_BRANCHES} times")
        try:
            return super().decide(atom)
        except Undecided as error:
            self.refuse(str(error))

    def once(self, inputs: Hashable, differences: Callable[[], list[str]]) -> list[str]:
        """Return `differences()`, which must depend only on `inputs`.

        Skip the call if it has already found nothing under this path condition, without branching.
        """
        key = path, _ = self._path, inputs
        if self.literally(self.agreed.__contains__, key):
            return []
        if not (found := differences()) and self._path is path:
            self.literally(self.agreed.add, key)
        return found

    def literally[T](self, function: Callable[[Hashable], T], key: Hashable) -> T:
        """Return `function(key)`, in which comparing two symbols does not branch."""
        self.is_literal = True
        try:
            return function(key)
        finally:
            self.is_literal = False

    def refuse(self, reason: str) -> NoReturn:
        self.refusal = self.refusal or reason
        raise Undecided(reason)

    def cannot_follow(self, step: object) -> Undecided:
        """Return the error for a step that fails on symbols, but not on plain integers."""
        reason = self.refusal or "it treats symbols and integers differently"
        return Undecided(f"the handler cannot be followed for all numbers when {step}: {reason}")


def refusing(reason: str) -> Callable[..., Any]:
    return lambda number, *_: number.oracle.refuse(reason)


class StrictInt(SymbolicInt):
    """A symbolic integer that allows only addition, subtraction and comparison with integers."""

    __slots__ = ()
    __class__ = int  # type: ignore[assignment]  # for `isinstance` and `match`
    oracle: StrictOracle

    __str__ = __repr__ = __format__ = refusing("it turns a number into text")

    def __eq__(self, other: Any) -> Any:
        if not self.oracle.is_literal:
            return super().__eq__(other)
        is_symbol = type(other) is StrictInt
        return is_symbol and (self.terms, self.constant) == (other.terms, other.constant)

    def __hash__(self) -> int:
        if not self.oracle.allows_hash:
            self.oracle.refuse("it hashes a number, as a set or a dict does")
        return 0

    def __index__(self) -> int:
        """Return the value of a difference whose symbols cancel, such as (n + 2) - n."""
        if self.terms:
            self.oracle.refuse("it applies `index` to a number")
        return self.constant

    def _plus(self, other: object, sign: int) -> SymbolicInt | None:
        total = super()._plus(other, sign)
        if total is None and isinstance(other, Number):
            self.oracle.refuse(f"it mixes an integer with a {type(other).__name__}")
        return total


for _name in set(dir(int)) - set(dir(StrictInt)):
    _refuse = refusing(f"it applies `{_name.strip('_')}` to a number")
    setattr(StrictInt, _name, _refuse if callable(getattr(int, _name)) else property(_refuse))
