"""Evaluate the conditions that a user types to find a state in the browser (`roamcheck explore`).

A small AST interpreter allows only node names, fields, indexing, comparisons, `and`, `or`, `not`,
`in` and `len`, so a condition cannot run code:

    len(s.got) > 1 and "news" in b1.kept
"""

from __future__ import annotations

import ast
import operator
import re
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from enum import Enum
from types import ModuleType
from typing import Any

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.values.identity import attributes

from .labels import named_fields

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
SEQUENCES = (tuple, str, list, deque, bytes, bytearray)
SIZED = (*SEQUENCES, frozenset, set, dict)
MAX_LENGTH = 500  # characters
STRING_LITERAL = r"""(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')"""


class ConditionError(UsageError):
    """An invalid condition, with a one-line reason."""


class MissingValue(ConditionError):
    """Raised if a condition reads a key, item or object that is missing in the current state."""


def readable_fields(record: object) -> dict[str, object]:
    """Return the stored attributes, or an enum's name and value. Properties are not called."""
    if isinstance(record, Enum):
        return {"name": record.name, "value": record.value}
    # Classes and modules are not a node's data, so a condition may not look inside them.
    if isinstance(record, type | ModuleType):
        return {}
    return named_fields(record) | attributes(record)


def example_condition(nodes: Mapping[str, object]) -> str:
    """Return a sample condition over these nodes, or "" if none has a suitable field."""
    for name, node in nodes.items():
        for field, value in reversed(readable_fields(node).items()):
            if field.startswith("_"):
                continue
            if isinstance(value, tuple | frozenset | list | set | dict):
                return f"len({name}.{field}) > 1"
            if isinstance(value, Enum):
                return f"{name}.{field}.name == {value.name!r}"
            if isinstance(value, str | int | None):
                return f"{name}.{field} == {value!r}"
    return ""


def parse_expression(text: str, nodes: Mapping[str, object]) -> ast.expr:
    """Parse a Python expression in which any node name, such as `edge-2`, may precede a field."""
    # A name like `edge-2` is no identifier, so it is replaced by an alias while Python parses. The
    # pattern also matches string literals, in order to skip the names inside them.
    aliases = {name: f"__node_{index}" for index, name in enumerate(nodes)}
    names = "|".join(map(re.escape, sorted(nodes, key=len, reverse=True)))
    pattern = rf"{STRING_LITERAL}|(?<![\w.])(?:{names})(?=\.[^\W\d])"
    source = re.sub(pattern, lambda match: aliases.get(match[0], match[0]), text)
    tree = ast.parse(source, mode="eval").body
    originals = {alias: name for name, alias in aliases.items()}
    for part in ast.walk(tree):
        if isinstance(part, ast.Name):
            part.id = originals.get(part.id, part.id)
    return tree


def parse(text: str, nodes: Mapping[str, object]) -> Callable[[Mapping[str, object]], bool]:
    """Compile a condition into a predicate over the nodes by name.

    It is evaluated once on `nodes` to detect mistakes. Raises ConditionError.
    """
    if len(text) > MAX_LENGTH:
        raise ConditionError(f"the condition has {len(text)} characters; the limit is {MAX_LENGTH}")
    if not text.strip():
        raise ConditionError(f"write a condition, such as {example_condition(nodes)}")
    try:
        tree = parse_expression(text.strip(), nodes)
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        raise ConditionError(f"{text.strip()!r} is not a valid Python expression") from None
    is_true(tree, nodes)  # raises for an unknown node or field

    def holds(current_nodes: Mapping[str, object]) -> bool:
        try:
            return is_true(tree, current_nodes)
        except ConditionError:  # a field has another type or length in this state
            return False

    return holds


def is_true(tree: ast.expr, nodes: Mapping[str, object]) -> bool:
    """Return the truth of an expression; false if it reads a value that the state lacks."""
    try:
        return bool(evaluate(tree, nodes))
    except MissingValue:
        return False


def evaluate(tree: ast.expr, nodes: Mapping[str, object]) -> Any:
    """Return the value of an expression. Raises ConditionError."""
    match tree:
        case ast.Constant(result) if isinstance(result, str | bytes | int | float | None):
            return result
        case ast.Name(name) if name in nodes:
            return nodes[name]
        case ast.Name(name):
            raise ConditionError(f"unknown node {name!r}; choose from {', '.join(nodes)}")
        case ast.Tuple(items) | ast.List(items):
            return tuple(evaluate(item, nodes) for item in items)
        case ast.Attribute(operand, name):
            return get_field(evaluate(operand, nodes), name)
        case ast.Subscript(operand, index):
            return get_item(evaluate(operand, nodes), evaluate(index, nodes))
        case ast.UnaryOp(ast.Not(), operand):
            return not is_true(operand, nodes)
        case ast.UnaryOp(ast.USub(), ast.Constant(int(number))):
            return -number
        case ast.BoolOp(ast.And(), parts):
            return all(is_true(part, nodes) for part in parts)
        case ast.BoolOp(ast.Or(), parts):
            return any(is_true(part, nodes) for part in parts)
        case ast.Compare(first, comparisons, others):
            return evaluate_comparison(first, comparisons, others, nodes)
        case ast.Call(ast.Name("len"), [operand], []):
            result = evaluate(operand, nodes)
            if not isinstance(result, SIZED):
                raise ConditionError(f"len() needs a container or string, got {result!r}")
            return len(result)
    raise ConditionError(
        f"{ast.unparse(tree)!r} is not supported; use only names, fields, comparisons, and, or,"
        f" not, in and len; the nodes are {', '.join(nodes)}"
    )


def evaluate_comparison(
    first: ast.expr,
    comparisons: list[ast.cmpop],
    others: list[ast.expr],
    nodes: Mapping[str, object],
) -> bool:
    """Evaluate a possibly chained comparison, such as `1 < n < 3`."""
    left = evaluate(first, nodes)
    for comparison, other in zip(comparisons, others, strict=True):
        right = evaluate(other, nodes)
        if type(comparison) not in COMPARISONS:
            raise ConditionError("`is` is not supported; use == or !=")
        try:
            if not COMPARISONS[type(comparison)](as_tuples(left), as_tuples(right)):
                return False
        except (TypeError, ValueError, RecursionError):
            raise ConditionError(f"cannot compare {left!r} with {right!r}") from None
        left = right
    return True


def as_tuples(value: object) -> object:
    """Convert lists to tuples, so that either kind of literal matches either kind of sequence."""
    if isinstance(value, list | deque) or type(value) is tuple:
        return tuple(map(as_tuples, value))
    return value


def get_field(record: object, name: str) -> object:
    """Return `record.name`. Raises MissingValue for None, ConditionError for an unknown field."""
    if record is None:
        raise MissingValue(name)
    known = readable_fields(record)
    if name not in known:
        hint = f"choose from {', '.join(known)}" if known else "the value has no fields"
        raise ConditionError(f"unknown field {name!r}; {hint}")
    return known[name]


def get_item(sequence: object, index: object) -> object:
    """Return `sequence[index]`.

    Raises MissingValue if the item is absent but may exist in another state, and ConditionError if
    the condition is mistaken.
    """
    if isinstance(sequence, dict):
        with suppress(TypeError):  # an unhashable key
            if index in sequence:  # indexing a defaultdict would add the key
                return dict.__getitem__(sequence, index)
    if isinstance(sequence, dict | None):
        raise MissingValue(index)
    if not isinstance(sequence, SEQUENCES) or not isinstance(index, int):
        raise ConditionError(
            f"expected a dict, or a sequence with an integer index, got {sequence!r}[{index!r}]"
        )
    if not -len(sequence) <= index < len(sequence):
        # A bad index into a tuple or string counts as a mistake in the condition. A mutable
        # sequence may be longer in another state.
        error = ConditionError if isinstance(sequence, tuple | str) else MissingValue
        raise error(f"index {index} is out of range for {len(sequence)} items")
    return sequence[index]
