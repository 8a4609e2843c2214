"""Evaluate the conditions typed into the explorer's search box.

A small AST interpreter allows only node names, fields, indexing, comparisons, `and`, `or`, `not`,
`in` and `len`, so a condition cannot run code:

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
    ast.In: lambda item, container: item in container,
    ast.NotIn: lambda item, container: item not in container,
}
MAX_LENGTH = 500  # characters


class ConditionError(UsageError):
    """An invalid condition, with a one-line reason."""


def example_condition(nodes: Mapping[str, Any]) -> str:
    """Return a sample condition over these nodes, or "" if none has a field."""
    for name, node in nodes.items():
        if name.isidentifier() and is_dataclass(node) and fields(node):
            field = fields(node)[-1].name
            current = getattr(node, field)
            if isinstance(current, tuple | frozenset):
                return f"len({name}.{field}) > 1"
            return f"{name}.{field} == {current!r}"
    return ""


def parse(text: str, nodes: Mapping[str, Any]) -> Callable[[Mapping[str, Any]], bool]:
    """Compile a condition into a predicate over the nodes by name.

    It is evaluated once on `nodes` to detect mistakes. Raises ConditionError.
    """
    if not text.strip() or len(text) > MAX_LENGTH:
        raise ConditionError(f"write a condition, such as {example_condition(nodes)}")
    try:
        tree = ast.parse(text.strip(), mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        raise ConditionError(f"{text.strip()!r} cannot be read as a condition") from None
    evaluate(tree, nodes)

    def holds(current_nodes: Mapping[str, Any]) -> bool:
        try:
            return bool(evaluate(tree, current_nodes))
        except ConditionError:  # a field has another type or length in this state
            return False

    return holds


def evaluate(tree: ast.expr, nodes: Mapping[str, Any]) -> Any:
    """Return the value of an expression. Raises ConditionError."""
    match tree:
        case ast.Constant(result) if isinstance(result, str | int | float | None):
            return result
        case ast.Name(name) if name in nodes:
            return nodes[name]
        case ast.Name(name):
            raise ConditionError(f"there is no node {name!r}, only {', '.join(nodes)}")
        case ast.Tuple(items) | ast.List(items):
            return tuple(evaluate(item, nodes) for item in items)
        case ast.Attribute(operand, name):
            return get_field(evaluate(operand, nodes), name)
        case ast.Subscript(operand, index):
            return get_item(evaluate(operand, nodes), evaluate(index, nodes))
        case ast.UnaryOp(ast.Not(), operand):
            return not evaluate(operand, nodes)
        case ast.UnaryOp(ast.USub(), ast.Constant(int(number))):
            return -number
        case ast.BoolOp(ast.And(), parts):
            return all(evaluate(part, nodes) for part in parts)
        case ast.BoolOp(ast.Or(), parts):
            return any(evaluate(part, nodes) for part in parts)
        case ast.Compare(first, comparisons, others):
            return evaluate_comparison(first, comparisons, others, nodes)
        case ast.Call(ast.Name("len"), [operand], []):
            result = evaluate(operand, nodes)
            if not isinstance(result, tuple | frozenset | str):
                raise ConditionError(f"{result} has no length")
            return len(result)
    raise ConditionError(
        f"{ast.unparse(tree)!r}: only names, fields, comparisons, and, or, not, in and len"
    )


def evaluate_comparison(
    first: ast.expr, comparisons: list[ast.cmpop], others: list[ast.expr], nodes: Mapping[str, Any]
) -> bool:
    """Evaluate a possibly chained comparison, such as `1 < n < 3`."""
    left = evaluate(first, nodes)
    for comparison, other in zip(comparisons, others, strict=True):
        right = evaluate(other, nodes)
        if type(comparison) not in COMPARISONS:
            raise ConditionError("`is` compares objects: write ==")
        try:
            if not COMPARISONS[type(comparison)](left, right):
                return False
        except TypeError:
            raise ConditionError(f"{left!r} and {right!r} cannot be compared so") from None
        left = right
    return True


def get_field(record: Any, name: str) -> Any:
    """Return a declared field. Other attributes are not accessible."""
    known = [field.name for field in fields(record)] if is_dataclass(record) else []
    if name not in known:
        hint = f"there are {', '.join(known)}" if known else "it has none"
        raise ConditionError(f"no field is called {name!r}; {hint}")
    return getattr(record, name)


def get_item(sequence: Any, index: Any) -> Any:
    if not isinstance(sequence, tuple | str) or not isinstance(index, int):
        raise ConditionError("only what is in order has a part with a number")
    if not -len(sequence) <= index < len(sequence):
        raise ConditionError(f"there is no part {index} of {len(sequence)}")
    return sequence[index]
