"""Parse and evaluate the filters with which subscribers select events by their content.

The papers leave the form of a filter open (section 2 of the 2019 report). Here it is a conjunction
of constraints on an event's attributes. The empty filter matches every event. In TOML:

    hot = { topic = "t6", value = { ge = 30, lt = 50 } }

* Every constraint except `exists = false` requires the attribute to be present. So `ne` negates
  `eq` only for events that have the attribute.
* Strings, numbers and Booleans never equal each other (true is not 1). An ordering comparison
  across types is false, not an error.
* 30 and 30.0 are the same value and have the same representation.
"""

from __future__ import annotations

import math
import operator
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from itertools import pairwise
from typing import Any, Literal, get_args

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import show

Value = str | int | float | bool
Attributes = tuple[tuple[str, Value], ...]
"""An event's attributes, sorted by their unique names.

In Python (name, True) == (name, 1), so use event names, not attributes, as dictionary keys.
"""

Operator = Literal["=", "!=", "<", "<=", ">", ">=", "in", "prefix", "exists"]
OPERATORS: Mapping[str, Operator] = dict(
    zip(
        ("eq", "ne", "lt", "le", "gt", "ge", "in", "prefix", "exists"),
        get_args(Operator),
        strict=True,
    )
)
_KEYS: Mapping[Operator, str] = {sign: key for key, sign in OPERATORS.items()}
_COMPARE: Mapping[Operator, Callable[[Any, Any], bool]] = {
    "=": operator.eq,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
    "prefix": lambda value, prefix: bool(value[: len(prefix)] == prefix),
}

_ORDERED = ("ns", "only numbers and strings can be ordered")
_OPERAND_KINDS: Mapping[Operator, tuple[str, str]] = {
    "<": _ORDERED,
    "<=": _ORDERED,
    ">": _ORDERED,
    ">=": _ORDERED,
    "prefix": ("s", "prefix takes a string"),
    "exists": ("b", "exists takes true or false"),
}

NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
NAME_RULE = "a name is 1 to 64 letters, digits, '_', '.' or '-', the first a letter or a digit"
_SURROGATE = re.compile("[\ud800-\udfff]")
_VALUE_RULE = "a value is a string, a 64-bit integer, a finite float, true or false"


class FilterError(UsageError):
    """An invalid filter or event: the key path, the value found, the problem and a hint."""

    def __init__(self, path: tuple[str, ...], found: str, problem: str, hint: str) -> None:
        super().__init__(path, found, problem, hint)
        self.path = path
        self.found = found
        self.problem = problem
        self.hint = hint

    def __str__(self) -> str:
        location = ".".join(part if NAME.fullmatch(part) else show(part) for part in self.path)
        return (
            f"{location} = {self.found}: {self.problem}; {self.hint}"
            if location
            else f"{self.found}: {self.problem}; {self.hint}"
        )


def _kind(value: Value) -> Literal["b", "n", "s"]:
    """Return "b", "n" or "s" for a Boolean, number or string. A `bool` is no number here."""
    if isinstance(value, bool):
        return "b"
    return "s" if isinstance(value, str) else "n"


def _parse_value(path: tuple[str, ...], value: object) -> Value:
    """Validate and normalize a value: 30.0 becomes 30."""
    if isinstance(value, float) and math.isfinite(value):
        return int(value) if value.is_integer() and abs(value) < 2**63 else value
    if isinstance(value, bool) or (isinstance(value, int) and -(2**63) <= value < 2**63):
        return value
    if isinstance(value, str) and not _SURROGATE.search(value):
        return value
    raise FilterError(path, show(value), "not a value", _VALUE_RULE)


@dataclass(frozen=True, slots=True)
class Constraint:
    """A type-checked comparison of an attribute with a constant (for `in`, a tuple of them)."""

    attribute: str
    operator: Operator
    value: Value | tuple[Value, ...]
    # one `_kind` letter per constant, so that == and hash distinguish true from 1
    kinds: str = field(init=False, repr=False)

    def __post_init__(self) -> None:
        """Validate and normalize the operand. Raises FilterError.

        `kinds` gets one letter per constant: "b" for a Boolean, "n" a number, "s" a string.
        """
        path = (self.attribute, _KEYS[self.operator])
        if not NAME.fullmatch(self.attribute):
            raise FilterError(path, show(self.value), "not an attribute name", NAME_RULE)
        value: Value | tuple[Value, ...]
        if self.operator == "in":
            if not isinstance(self.value, list | tuple):
                raise FilterError(path, show(self.value), "not a list", "in takes a list of values")
            parsed = (_parse_value(path, v) for v in self.value)
            distinct = {(_kind(v), v) for v in parsed}  # the kind keeps true distinct from 1
            value = tuple(v for _, v in sorted(distinct))
            kinds = "".join(map(_kind, value))
        else:
            value = _parse_value(path, self.value)
            kinds = _kind(value)
        allowed_kinds, rule = _OPERAND_KINDS.get(self.operator, ("bns", ""))
        if not set(kinds) <= set(allowed_kinds):
            raise FilterError(path, show(value), f"of the wrong type for {path[1]}", rule)
        object.__setattr__(self, "value", value)
        object.__setattr__(self, "kinds", kinds)

    def constants(self) -> Iterator[tuple[str, Value]]:
        """Return (kind, constant) pairs."""
        return zip(
            self.kinds, self.value if isinstance(self.value, tuple) else (self.value,), strict=True
        )


def _sort_key(c: Constraint) -> tuple[object, ...]:
    return (c.attribute, get_args(Operator).index(c.operator), c.kinds, c.value)


@dataclass(frozen=True, slots=True)
class Filter:
    """A conjunction of constraints. Their order and repetition do not affect equality."""

    constraints: tuple[Constraint, ...] = ()

    def __post_init__(self) -> None:
        object.__setattr__(self, "constraints", tuple(sorted(set(self.constraints), key=_sort_key)))


def matches(f: Filter, attributes: Attributes) -> bool:
    """Return whether the filter matches an event with these attributes."""
    values = dict(attributes)
    for c in f.constraints:
        value = values.get(c.attribute)
        if not (_holds_absent(c) if value is None else _holds(c, _kind(value), value)):
            return False
    return True


def _code_points(value: Value) -> Any:
    return tuple(map(ord, value)) if isinstance(value, str) else value


def _holds_absent(c: Constraint) -> bool:
    """Return whether an event without the attribute satisfies the constraint."""
    return c.operator == "exists" and not c.value


def _holds(
    c: Constraint, kind: str, value: Any, embed: Callable[[Any], Any] = lambda constant: constant
) -> bool:
    """Return whether the value of a present attribute satisfies the constraint.

    `embed` converts the constraint's constants to the representation of `value`.
    """
    if c.operator == "exists":
        return bool(c.value)
    if c.operator == "in":
        return any(k == kind and embed(v) == value for k, v in c.constants())
    if c.operator == "!=":
        return c.kinds != kind or bool(embed(c.value) != value)
    return c.kinds == kind and _COMPARE[c.operator](value, embed(c.value))


def satisfiable(f: Filter) -> bool:
    r"""Return whether any possible event would match the filter.

    Each attribute is decided separately. Numbers are treated as rationals, and strings as if
    another string lay between any two. So `gt = "a", lt = "a\0"` counts as satisfiable, although no
    real string lies between the two.
    """
    by_attribute: dict[str, list[Constraint]] = {}
    for c in f.constraints:
        by_attribute.setdefault(c.attribute, []).append(c)
    return all(_satisfiable(constraints) for constraints in by_attribute.values())


def _satisfiable(constraints: Sequence[Constraint]) -> bool:
    """Return whether one attribute can satisfy all these constraints.

    The test tries an absent attribute, and the values from `_samples`. If there is an `=` or `in`
    constraint, its constants replace those samples.
    """
    fixed = next((c for c in constraints if c.operator in ("=", "in")), None)
    samples = (
        ((kind, _code_points(v)) for kind, v in fixed.constants())
        if fixed
        else _samples(constraints)
    )
    return all(map(_holds_absent, constraints)) or any(
        all(_holds(c, kind, v, _code_points) for c in constraints if c is not fixed)
        for kind, v in samples
    )


def _samples(constraints: Sequence[Constraint]) -> Iterator[tuple[str, Any]]:
    """Yield (kind, value) samples. If any value satisfies the constraints, so does some sample.

    The constraints must not use `=` or `in`. The numbers are the constraints' constants, one number
    between each two, and one beyond each end. The strings are "", the constants, and a value just
    above each of those. A string is a tuple of code points here, so appending -1 gives the value
    just above it.
    """
    yield from (("b", True), ("b", False))
    constants = [constant for c in constraints for constant in c.constants()]
    numbers = sorted({Fraction(0)} | {Fraction(v) for k, v in constants if k == "n"})
    between = [(low + high) / 2 for low, high in pairwise(numbers)]
    yield from (("n", v) for v in (numbers[0] - 1, *numbers, *between, numbers[-1] + 1))
    for text in {""} | {str(v) for k, v in constants if k == "s"}:
        yield from (("s", _code_points(text)), ("s", (*_code_points(text), -1)))


def parse_filter(table: object) -> Filter:
    """Parse a filter from a TOML or JSON table. Raises FilterError."""
    constraints = []
    for name, condition in _items(
        table, 'a filter is a table of attributes, such as { topic = "t6", value = { ge = 30 } }'
    ):
        if not isinstance(condition, Mapping):
            constraints.append(Constraint(name, "=", _parse_value((name,), condition)))
        elif not condition:
            raise FilterError(
                (name,), "{}", "expected an operator", f"operators are {', '.join(OPERATORS)}"
            )
        else:
            for key, value in condition.items():
                if key not in OPERATORS:
                    raise FilterError(
                        (name, str(key)),
                        show(value),
                        "no such operator",
                        f"operators are {', '.join(OPERATORS)}",
                    )
                constraints.append(Constraint(name, OPERATORS[key], value))
    return Filter(tuple(constraints))


def parse_attributes(table: object) -> Attributes:
    """Parse an event's attributes from a TOML or JSON table. Raises FilterError."""
    items = _items(table, 'attributes are a table, such as { topic = "t6", value = 31 }')
    return tuple(sorted([(name, _parse_value((name,), value)) for name, value in items]))


def _items(table: object, rule: str) -> Iterator[tuple[str, Any]]:
    """Yield the entries of a table of attributes. Raises FilterError, with `rule` as the hint."""
    if not isinstance(table, (dict, Mapping)):  # dict is the fast check
        raise FilterError((), show(table), "not a table", rule)
    for name, value in table.items():
        if not isinstance(name, str) or not NAME.fullmatch(name):
            raise FilterError((str(name),), show(value), "not an attribute name", NAME_RULE)
        yield name, value


def filter_table(f: Filter) -> dict[str, Any]:
    """Convert a filter to a table; the inverse of `parse_filter`.

    Raises ValueError if an attribute uses an operator twice, which a table cannot represent.
    """
    table: dict[str, dict[str, Value | list[Value]]] = {}
    for c in f.constraints:
        operators = table.setdefault(c.attribute, {})
        if _KEYS[c.operator] in operators:
            raise ValueError(
                f"{c.attribute} has two constraints {c.operator}; a table can hold only one"
            )
        operators[_KEYS[c.operator]] = list(c.value) if isinstance(c.value, tuple) else c.value
    return {name: _abbreviate_equality(operators) for name, operators in table.items()}


def _abbreviate_equality(
    operators: dict[str, Value | list[Value]],
) -> Value | dict[str, Value | list[Value]]:
    """Write a lone `{ eq = value }` as just the value."""
    equal = operators.get("eq")
    return operators if len(operators) > 1 or equal is None or isinstance(equal, list) else equal


def describe(f: Filter) -> str:
    """Format a filter, as in "topic = t6 and value >= 30"."""
    return " and ".join(map(_describe, f.constraints)) or "anything"


def _describe(c: Constraint) -> str:
    if c.operator == "exists":
        return f"{c.attribute} {'is there' if c.value else 'is not there'}"
    operands = [_describe_constant(v) for _, v in c.constants()]
    return f"{c.attribute} {c.operator} " + (
        f"[{', '.join(operands)}]" if c.operator == "in" else operands[0]
    )


def _describe_constant(v: Value) -> str:
    """Format a constant, without quotes if it is a word that cannot be mistaken for a Boolean."""
    if isinstance(v, str) and NAME.fullmatch(v) and v[0].isalpha() and v not in ("true", "false"):
        return v
    return show(v)
