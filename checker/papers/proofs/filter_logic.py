"""Decide with Z3 whether subscription filters are satisfiable, overlap, or cover each other.

A filter compares an event's attributes with constants, so only a value's position among those
constants matters. Z3 sees only that position, the value's *rank*: 2k if it equals the k-th smallest
constant, and 2k + 1 if it lies in the gap above.

With `order="values"`, gaps that hold no value are excluded, such as that between 2^60 and 2^60 + 1.
Each event that Z3 finds is then confirmed by evaluating the filters. With `order="dense"`, every
gap counts as non-empty, as in `spec.filters.satisfiable`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from fractions import Fraction
from itertools import permutations
from typing import Any, Literal, cast

import z3

from roamcheck.checker.papers.solver import Undecided, new_solver
from roamcheck.nodes.support.quoting import show
from roamcheck.spec.filters import Attributes, Constraint, Filter, Value, matches

Order = Literal["values", "dense"]
INT_MIN, INT_MAX = Fraction(-(2**63)), Fraction(2**63 - 1)
MAX_CODE_POINT = 0x10FFFF
BOOLEAN, NUMBER, STRING = range(3)  # the values of `_Attribute.kind`


# ---- values between constants --------------------------------------------------------------------


def prefix_upper_bound(text: str) -> str | None:
    """Return the least string greater than all that start with `text`, if there is one.

    Surrogate code points are skipped, because no value contains them.
    """
    # Increment the last character that has a successor, and drop the rest.
    for length in range(len(text), 0, -1):
        code = ord(text[length - 1])
        if code < MAX_CODE_POINT:
            return text[: length - 1] + chr(0xE000 if code + 1 == 0xD800 else code + 1)
    return None


def string_between(low: str, high: str | None) -> str | None:
    """Return a string strictly between `low` and `high` (None: unbounded), if there is one."""
    # The least string that is greater than `low`.
    following = low + "\0"
    return following if high is None or following < high else None


def number_between(low: Fraction | None, high: Fraction | None) -> int | float | None:
    """Return a 64-bit integer or finite float strictly between the bounds, if there is one.

    A bound of None is infinite.
    """
    # Prefer the least integer above `low`, then the least float.
    integer = INT_MIN if low is None else max(INT_MIN, Fraction(math.floor(low) + 1))
    if integer <= INT_MAX and (high is None or integer < high):
        return int(integer)
    # The least float above `low` is the successor of the greatest float that is at most `low`.
    near = -math.inf if low is None else _floor_float(low)
    for candidate in (near, math.nextafter(near, math.inf)):
        if (
            math.isfinite(candidate)
            and (low is None or Fraction(candidate) > low)
            and (high is None or Fraction(candidate) < high)
        ):
            return (
                int(candidate) if candidate.is_integer() and abs(candidate) < 2**63 else candidate
            )
    return None


def _floor_float(x: Fraction) -> float:
    """Return the greatest float that is at most `x`."""
    near = float(x)
    return math.nextafter(near, -math.inf) if Fraction(near) > x else near


# ---- one attribute -------------------------------------------------------------------------------


@dataclass(frozen=True)
class _Attribute:
    """The Z3 variables for one attribute of a symbolic event.

    `numbers` and `strings` are the sorted constants that filters compare it with. A number or
    string is encoded by its `rank`: 2k is the k-th constant, 2k + 1 the gap after it, and -1 the
    gap before the first. `truth` is the value of a Boolean. The `order` "values" admits only gaps
    that contain a real value; "dense" assumes that all do.
    """

    name: str
    exists: z3.BoolRef
    kind: z3.ArithRef  # BOOLEAN, NUMBER or STRING
    truth: z3.BoolRef
    rank: z3.ArithRef
    numbers: tuple[Fraction, ...]
    strings: tuple[str, ...]  # includes "" and the upper bound of each prefix
    order: Order

    def domain_constraints(self) -> Iterator[z3.BoolRef]:
        """Yield constraints that restrict the rank to values of the attribute's type."""
        yield z3.And(self.kind >= BOOLEAN, self.kind <= STRING)
        for kind, constants in ((NUMBER, self.numbers), (STRING, self.strings)):
            ranks = [
                rank
                for rank in range(-1, 2 * len(constants))
                if rank % 2 == 0 or self.gap_value(kind, rank) is not None
            ]
            yield z3.Implies(self.kind == kind, z3.Or([self.rank == rank for rank in ranks]))

    def gap_value(self, kind: int, rank: int) -> Value | None:
        """Return a NUMBER or STRING in the gap that the odd `rank` stands for, or None if empty.

        Under the order "dense" the result is a placeholder, which says only that the gap exists.
        """
        index = rank // 2
        if kind == STRING:
            # The first string constant is "", and no string is less.
            if index < 0:
                return None
            high = self.strings[index + 1] if index + 1 < len(self.strings) else None
            return string_between(self.strings[index], high) if self.order == "values" else ""
        low = self.numbers[index] if index >= 0 else None
        above = self.numbers[index + 1] if index + 1 < len(self.numbers) else None
        return number_between(low, above) if self.order == "values" else 0

    def value(self, model: z3.ModelRef) -> Value | None:
        """Return the attribute's value in a Z3 model, or None if it is absent."""
        if not z3.is_true(model.eval(self.exists, model_completion=True)):
            return None
        kind = model.eval(self.kind, model_completion=True).as_long()
        rank = model.eval(self.rank, model_completion=True).as_long()
        if kind == BOOLEAN:
            return bool(z3.is_true(model.eval(self.truth, model_completion=True)))
        # An odd rank is a gap between constants, and rank 2k is the k-th constant.
        if rank % 2:
            return self.gap_value(int(kind), int(rank))
        if kind == STRING:
            return self.strings[int(rank) // 2]
        # Constants are stored as exact fractions. An event holds a 64-bit integer or a float.
        number = self.numbers[int(rank) // 2]
        return int(number) if number.denominator == 1 and abs(number) < 2**63 else float(number)

    def equals(self, kind: str, constant: Value) -> z3.BoolRef:
        """Return the formula: the attribute equals `constant`, whose `kind` is "b" (Boolean), "n"
        (number) or "s" (string).
        """
        if kind == "b":
            return z3.And(self.kind == BOOLEAN, self.truth == bool(constant))
        return z3.And(
            self.kind == (NUMBER if kind == "n" else STRING), self.rank == self._rank(constant)
        )

    def _rank(self, constant: Value) -> int:
        """Return twice the constant's sorted index; odd ranks stand for the gaps in between."""
        return 2 * (
            self.strings.index(constant)
            if isinstance(constant, str)
            else self.numbers.index(Fraction(constant))
        )

    def satisfies(self, c: Constraint) -> z3.BoolRef:
        """Return the formula: the attribute satisfies the constraint."""
        # Every other operator, even "!=", fails if the attribute is absent.
        if c.operator == "exists":
            return self.exists == bool(c.value)
        # Pairs of a kind ("b", "n" or "s") and a value. Only "in" may have several.
        constants = list(c.constants())
        if c.operator == "in":
            return z3.And(self.exists, z3.Or([self.equals(k, v) for k, v in constants]))
        ((k, v),) = constants
        if c.operator == "=":
            return z3.And(self.exists, self.equals(k, v))
        if c.operator == "!=":
            return z3.And(self.exists, z3.Not(self.equals(k, v)))
        # The remaining operators compare order, and ranks are ordered like the values.
        rank = self._rank(v)
        same_kind = self.kind == (NUMBER if k == "n" else STRING)
        if c.operator == "prefix":  # the strings with a prefix form an interval
            end = prefix_upper_bound(str(v))
            below_end = [] if end is None else [self.rank < self._rank(end)]
            return z3.And(self.exists, same_kind, self.rank >= rank, *below_end)
        holds = {
            "<": self.rank < rank,
            "<=": self.rank <= rank,
            ">": self.rank > rank,
            ">=": self.rank >= rank,
        }[c.operator]
        return z3.And(self.exists, same_kind, holds)


def _attributes(filters: tuple[Filter, ...], order: Order) -> dict[str, _Attribute]:
    """Return the Z3 variables of each attribute that the filters mention, by name."""
    constraints: dict[str, list[Constraint]] = {}
    for c in (c for f in filters for c in f.constraints):
        constraints.setdefault(c.attribute, []).append(c)
    return {name: _attribute(name, cs, order) for name, cs in sorted(constraints.items())}


def _attribute(name: str, constraints: list[Constraint], order: Order) -> _Attribute:
    """Create the Z3 variables of an attribute, and sort the constants that it is compared with."""
    # Pairs of a kind ("b" Boolean, "n" number, "s" string) and a value.
    constants = [constant for c in constraints for constant in c.constants()]
    # "" is the least string. A prefix test is an interval, so its upper bound is a constant too.
    strings = {"", *(str(v) for k, v in constants if k == "s")}
    strings |= {
        end
        for c in constraints
        if c.operator == "prefix" and (end := prefix_upper_bound(str(c.value))) is not None
    }
    numbers = {Fraction(cast(float, v)) for k, v in constants if k == "n"}
    return _Attribute(
        name=name,
        exists=z3.Bool(f"{name} there"),
        kind=z3.Int(f"{name} kind"),
        truth=z3.Bool(f"{name} true"),
        rank=z3.Int(f"{name} rank"),
        numbers=tuple(sorted(numbers)),
        strings=tuple(sorted(strings)),
        order=order,
    )


# ---- whole filters -------------------------------------------------------------------------------


def find_event(
    matching: tuple[Filter, ...], excluded: tuple[Filter, ...] = (), order: Order = "values"
) -> Attributes | None:
    """Return an event that matches all of `matching` and none of `excluded`, if there is one.

    With `order="dense"` only its existence is meaningful, not its values. Raises Undecided.

    The order "values" considers only values that exist. "dense" assumes that there is a value
    between any two constants.
    """
    attributes = _attributes((*matching, *excluded), order)

    def encode(f: Filter) -> z3.BoolRef:
        return z3.And([attributes[c.attribute].satisfies(c) for c in f.constraints])

    context = z3.Context()  # a fresh one, so that the witness does not depend on earlier queries
    solver = new_solver(context=context)
    formula = z3.And(
        *(rule for a in attributes.values() for rule in a.domain_constraints()),
        *map(encode, matching),
        *(z3.Not(encode(f)) for f in excluded),
    )
    solver.add(formula.translate(context))
    result = solver.check()
    if result == z3.unknown:
        raise Undecided(f"Z3 returned unknown: {solver.reason_unknown()}")
    if result == z3.unsat:
        return None
    model = solver.model().translate(z3.main_ctx())
    values = ((a.name, a.value(model)) for a in attributes.values())
    witness: Attributes = tuple((name, value) for name, value in values if value is not None)
    # Check the encoding against the real matcher. Under "dense" the values are placeholders.
    if order == "values" and not (
        all(matches(f, witness) for f in matching)
        and not any(matches(f, witness) for f in excluded)
    ):
        raise Undecided(f"evaluating the filters contradicts Z3's witness {format_event(witness)}")
    return witness


def satisfiable(f: Filter, order: Order = "values") -> bool:
    """Return whether some event matches `f`."""
    return find_event((f,), (), order) is not None


def covers(f: Filter, g: Filter, order: Order = "values") -> bool:
    """Return whether every event that matches `g` also matches `f`."""
    return find_event((g,), (f,), order) is None


# ---- reporting -----------------------------------------------------------------------------------


@dataclass(frozen=True)
class Relation:
    """The relation between two filters, or the unsatisfiability of one, with any witness event."""

    left: str
    kind: str  # "equivalent", "covers", "overlaps", "disjoint", "unsatisfiable"
    right: str
    witness: Attributes | None

    def as_row(self) -> list[str]:
        """Return the cells of a table row."""
        return [
            self.left,
            self.kind,
            self.right,
            "" if self.witness is None else format_event(self.witness),
        ]

    def as_record(self) -> dict[str, Any]:
        """Return the `--json` record."""
        return {
            "filter": self.left,
            "relation": self.kind,
            "other": self.right or None,
            "event": None if self.witness is None else dict(self.witness),
        }


def relations(filters: Mapping[str, Filter]) -> Iterator[Relation]:
    """Yield the unsatisfiable filters, then the strongest relation for each pair of the rest.

    The witness of "overlaps" matches both filters; that of "covers" matches only the wider one.
    """
    satisfiable_names = []
    for name, f in filters.items():
        if satisfiable(f):
            satisfiable_names.append(name)
        else:
            yield Relation(name, "unsatisfiable", "", None)
    # Each pair occurs in both orders, so `left < right` reports a symmetric relation once.
    for left, right in permutations(satisfiable_names, 2):
        f, g = filters[left], filters[right]
        if covers(f, g):
            if not covers(g, f):
                yield Relation(left, "covers", right, witness=find_event((f,), excluded=(g,)))
            elif left < right:
                yield Relation(left, "equivalent", right, witness=None)
        elif left < right and not covers(g, f):
            common = find_event((f, g))
            yield Relation(left, "disjoint" if common is None else "overlaps", right, common)


def format_event(attributes: Attributes) -> str:
    """Format an event as a TOML inline table."""
    if not attributes:
        return "{}"
    return "{ " + ", ".join(f"{name} = {show(value)}" for name, value in attributes) + " }"
