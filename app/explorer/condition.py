"""A condition that somebody types: names of nodes, their fields, comparisons, `and`, `or`, `not`,
`in` and `len`.  Nothing else can be named or called.

    len(s.got) > 1 and "news" in b1.kept
"""

from __future__ import annotations

import ast
import operator
from collections.abc import Callable, Mapping
from dataclasses import fields, is_dataclass
from typing import Any

from roamcheck.spec.errors import (
    UsageError,
)

COMPARISONS: Mapping[type[ast.cmpop], Callable[[Any, Any], Any]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
    ast.In: lambda one, other: one in other,
    ast.NotIn: lambda one, other: one not in other,
}
LONGEST = 500  # characters


class ConditionError(UsageError):
    """No condition; one line that says why."""


def an_example(nodes: Mapping[str, Any]) -> str:
    """A condition that somebody could ask here."""
    for name, node in nodes.items():
        if name.isidentifier() and is_dataclass(node) and fields(node):
            field = fields(node)[-1].name
            found = getattr(node, field)
            if isinstance(found, tuple | frozenset):
                return f"len({name}.{field}) > 1"
            return f"{name}.{field} == {found!r}"
    return ""


def parse(text: str, nodes: Mapping[str, Any]) -> Callable[[Mapping[str, Any]], bool]:
    """The condition as a function of the nodes by name.

    `nodes` is a state to try it on.  Raises ConditionError.
    """
    if not text.strip() or len(text) > LONGEST:
        raise ConditionError(f"write a condition, such as {an_example(nodes)}")
    try:
        tree = ast.parse(text.strip(), mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        raise ConditionError(f"{text.strip()!r} cannot be read as a condition") from None
    value(tree, nodes)

    def holds(now: Mapping[str, Any]) -> bool:
        try:
            return bool(value(tree, now))
        except ConditionError:  # a field that is something else by now
            return False

    return holds


def value(tree: ast.expr, nodes: Mapping[str, Any]) -> Any:
    """What an expression comes to.  Raises ConditionError."""
    match tree:
        case ast.Constant(found) if isinstance(found, str | int | float | None):
            return found
        case ast.Name(name) if name in nodes:
            return nodes[name]
        case ast.Name(name):
            raise ConditionError(f"there is no node {name!r}, only {', '.join(nodes)}")
        case ast.Tuple(items) | ast.List(items):
            return tuple(value(item, nodes) for item in items)
        case ast.Attribute(of, name):
            return field_of(value(of, nodes), name)
        case ast.Subscript(of, at):
            return part_of(value(of, nodes), value(at, nodes))
        case ast.UnaryOp(ast.Not(), of):
            return not value(of, nodes)
        case ast.UnaryOp(ast.USub(), ast.Constant(int(number))):
            return -number
        case ast.BoolOp(ast.And(), parts):
            return all(value(part, nodes) for part in parts)
        case ast.BoolOp(ast.Or(), parts):
            return any(value(part, nodes) for part in parts)
        case ast.Compare(first, comparisons, others):
            return compared(first, comparisons, others, nodes)
        case ast.Call(ast.Name("len"), [of], []):
            found = value(of, nodes)
            if not isinstance(found, tuple | frozenset | str):
                raise ConditionError(f"{found} has no length")
            return len(found)
    raise ConditionError(
        f"{ast.unparse(tree)!r}: only names, fields, comparisons, and, or, not, in and len"
    )


def compared(
    first: ast.expr, comparisons: list[ast.cmpop], others: list[ast.expr], nodes: Mapping[str, Any]
) -> bool:
    """1 < n < 3"""
    left = value(first, nodes)
    for how, other in zip(comparisons, others, strict=True):
        right = value(other, nodes)
        if type(how) not in COMPARISONS:
            raise ConditionError("`is` compares objects: write ==")
        try:
            if not COMPARISONS[type(how)](left, right):
                return False
        except TypeError:
            raise ConditionError(f"{left!r} and {right!r} cannot be compared so") from None
        left = right
    return True


def field_of(of: Any, name: str) -> Any:
    """A field of a node, or of what is in one."""
    known = [field.name for field in fields(of)] if is_dataclass(of) else []
    if name not in known:
        there = f"there are {', '.join(known)}" if known else "it has none"
        raise ConditionError(f"no field is called {name!r}; {there}")
    return getattr(of, name)


def part_of(of: Any, at: Any) -> Any:
    """One of several."""
    if not isinstance(of, tuple | str) or not isinstance(at, int):
        raise ConditionError("only what is in order has a part with a number")
    if not -len(of) <= at < len(of):
        raise ConditionError(f"there is no part {at} of {len(of)}")
    return of[at]
