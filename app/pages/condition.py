"""Evaluate the conditions that a user types to find a state in the browser (`roamcheck explore`).

A small AST interpreter allows only node names, fields, indexing, comparisons, `and`, `or`, `not`,
`in` and `len`, so a condition cannot run code:

    len(s.got) > 1 and "news" in b1.kept

A part of a condition may have no value in one state, and a value in another: a list grows, or a
handler adds a field. So such a part counts as false, and is reported as a mistake only if it has a
value in none of the states that were tried. `and` and `or` evaluate all their operands, so that no
mistake hides behind another operand.
"""

from __future__ import annotations

import ast
import operator
import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from itertools import islice
from types import ModuleType, NoneType
from typing import Any

from roamcheck.checker.papers.presenter.changes import node_table
from roamcheck.checker.support.text import truncate
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.values.identity import attributes
from roamcheck.spec.state import Broker, Publisher, Subscriber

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
SIZED = (*SEQUENCES, frozenset, set, dict, frozendict)
SETS = (frozenset, set)
LITERALS = (ast.Tuple, ast.List, ast.Set)
ABSENT = object()  # the value of a part that reads what the current state lacks
MAX_LENGTH = 500  # characters
MAX_EXAMPLE = 60  # characters
EXAMPLE_STATES = 50  # searched for an example on every page, so they must be few
STRING_LITERAL = r"""(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')"""

Part = ast.expr | tuple[ast.expr, ast.expr]  # an expression, or the two sides of a comparison


class ConditionError(UsageError):
    """An invalid condition, with a one-line reason."""


class OutOfRange(ConditionError):
    """Raised for an index beyond the end of a tuple or string."""


def readable_fields(record: object) -> dict[str, object]:
    """Return the stored attributes, or an enum's name and value. Properties are not called."""
    if isinstance(record, Enum):
        return {"name": record.name, "value": record.value}
    # Classes and modules are not a node's data, so a condition may not look inside them.
    if isinstance(record, type | ModuleType):
        return {}
    return named_fields(record) | attributes(record)


def panel_fields(node: object) -> dict[str, object]:
    """Return the rows that the page shows for a node of the papers, such as `routes`.

    A label has underscores for its spaces. A row of several items is a tuple of their texts.
    """
    if not isinstance(node, Broker | Subscriber | Publisher):
        return {}
    rows = {label.replace(" ", "_"): tuple(items) for label, items in node_table(node)}
    fields: dict[str, object] = {**rows}
    if not isinstance(node, Broker):
        (fields["attached_to"],) = rows["attached_to"]
    if isinstance(node, Subscriber):
        fields["timestamp"] = node.sent
    return fields


def true_conditions(nodes: Mapping[str, object]) -> Iterator[str]:
    """Yield a condition that these nodes satisfy for each simple field that the page shows."""
    for name, node in nodes.items():
        stored = readable_fields(node)
        for field, shown in (panel_fields(node) or stored).items():
            value = stored.get(field, shown)
            if field.startswith("_"):
                continue
            if isinstance(value, Enum):
                yield f"{name}.{field}.name == {value.name!r}"
            elif type(value) in (str, int, bool, NoneType):
                yield f"{name}.{field} == {value!r}"
            elif isinstance(value, SIZED):
                yield f"len({name}.{field}) == {len(value)}"


def example_condition(nodes: Mapping[str, object], nearby: Iterable[Mapping[str, object]]) -> str:
    """Return a condition that `nodes` do not satisfy, but one of the states `nearby` does.

    If no field changes nearby, return only the form of a condition.
    """
    present = set(true_conditions(nodes))
    later = (text for other in islice(nearby, EXAMPLE_STATES) for text in true_conditions(other))
    examples = (text for text in later if text not in present and len(text) <= MAX_EXAMPLE)
    return next(examples, "NODE.FIELD == VALUE")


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


def unquoted_names(tree: ast.expr) -> Iterator[str]:
    """Yield each bare name that stands where a value belongs, as `west` in `hub.route != west`.

    In a comparison with anything but a field or an item, as in `a == b`, a name means a node.
    """
    for part in ast.walk(tree):
        values: list[ast.expr] = []
        match part:
            case ast.Tuple(items) | ast.List(items) | ast.Set(items):
                values = items
            case ast.Subscript(_, index):
                values = [index]
            case ast.Compare(item, [ast.In() | ast.NotIn()]):
                values = [item]
            case ast.Compare(first, [ast.Eq() | ast.NotEq()], [second]):
                if any(isinstance(side, ast.Attribute | ast.Subscript) for side in (first, second)):
                    values = [first, second]
        yield from (value.id for value in values if isinstance(value, ast.Name))


def parse(
    text: str, nodes: Mapping[str, object], nearby: Iterable[Mapping[str, object]] = ()
) -> Condition:
    """Compile a condition, and try it on `nodes` to detect mistakes. Raises ConditionError.

    `nearby` has the nodes of other states. They are tried as long as a part seems mistaken.
    """
    if len(text) > MAX_LENGTH:
        raise ConditionError(f"the condition has {len(text)} characters; the limit is {MAX_LENGTH}")
    if not text.strip():
        raise ConditionError(f"write a condition, such as {example_condition(nodes, nearby)}")
    try:
        condition = Condition(parse_expression(text.strip(), nodes))
    except SyntaxError, ValueError, RecursionError, MemoryError:
        raise ConditionError(f"{text.strip()!r} is not a valid Python expression") from None
    if name := next(unquoted_names(condition.tree), None):
        raise ConditionError(f"{name} is a name, not a string. Put it in quotes: {name!r}")
    condition(nodes)
    condition.retry(condition.errors, nearby)
    return condition


class Condition:
    """A predicate over the nodes by name, which remembers the parts that made no sense."""

    def __init__(self, tree: ast.expr) -> None:
        self.tree = tree
        self.has_guards = any(isinstance(part, ast.BoolOp) for part in ast.walk(tree))
        self.errors: dict[Part, ConditionError] = {}  # the parts that could not be evaluated
        self.mismatches: dict[Part, ConditionError] = {}  # tests for equality of unrelated types
        self.valid: set[Part] = set()  # the parts that made sense in some state

    def __call__(self, nodes: Mapping[str, object]) -> bool:
        return is_true(self.value(self.tree, nodes))

    def first_mistake(self, found: Mapping[Part, ConditionError]) -> ConditionError | None:
        return next((error for part, error in found.items() if part not in self.valid), None)

    def retry(
        self, found: Mapping[Part, ConditionError], nearby: Iterable[Mapping[str, object]]
    ) -> None:
        """Try the states `nearby` until each part in `found` has made sense, or raise its error."""
        others = iter(nearby)
        while mistake := self.first_mistake(found):
            other = next(others, None)
            if other is None:
                raise mistake
            self(other)

    def raise_any_mistake(self) -> None:
        """Raise ConditionError if a part made sense in none of the states tried so far."""
        self.retry(self.errors | self.mismatches, ())

    def value(self, tree: ast.expr, nodes: Mapping[str, object]) -> Any:
        """Return the value of a part, or ABSENT. Raises ConditionError if no state can have one."""
        match tree:
            case ast.Constant(result) if isinstance(result, str | bytes | int | float | None):
                return result
            case ast.UnaryOp(ast.USub(), ast.Constant(int(number) | float(number))):
                return -number
            case ast.Name(name) if name in nodes:
                return nodes[name]
            case ast.Name(name):
                raise ConditionError(f"unknown node {name!r}; choose from {', '.join(nodes)}")
            case ast.UnaryOp(ast.Not(), operand):
                return not is_true(self.value(operand, nodes))
            case ast.BoolOp(junction, parts):
                truths = [is_true(self.value(part, nodes)) for part in parts]
                return all(truths) if isinstance(junction, ast.And) else any(truths)
            case ast.Tuple(parts) | ast.List(parts):
                return self.apply(tree, lambda *items: items, parts, nodes)
            case ast.Set(parts):
                return self.apply(tree, lambda *items: as_set(items), parts, nodes)
            case ast.Call(ast.Name("set"), [], []):
                return frozenset()
            case ast.Call(ast.Name("len"), [operand], []):
                return self.apply(tree, length, [operand], nodes)
            case ast.Attribute(operand, name):
                return self.apply(tree, lambda record: get_field(record, name), [operand], nodes)
            case ast.Subscript(operand, index):
                return self.apply(tree, get_item, [operand, index], nodes)
            case ast.Compare(first, comparisons, others):
                if any(type(each) not in COMPARISONS for each in comparisons):
                    raise ConditionError("'is' is not supported; use == or !=")
                # A chain, such as `1 < n < 3`, compares each operand with the next.
                links = zip([first, *others], comparisons, others, strict=False)
                truths = [self.compare(*link, nodes) for link in links]
                return all(truths)
        raise ConditionError(
            f"{ast.unparse(tree)!r} is not supported; use only names, fields, comparisons, and, or,"
            f" not, in and len; the nodes are {', '.join(nodes)}"
        )

    def apply(
        self,
        tree: ast.expr,
        operation: Callable[..., object],
        operands: Iterable[ast.expr],
        nodes: Mapping[str, object],
    ) -> object:
        """Return the result of the operation that `tree` denotes, or ABSENT. Record any error."""
        values = [self.value(operand, nodes) for operand in operands]
        if any(value is ABSENT for value in values):
            return ABSENT
        try:
            result = operation(*values)
        except ConditionError as error:
            # Another operand may test the length, as in `len(s.got) > 7 and s.got[7] == 1`.
            if not (self.has_guards and isinstance(error, OutOfRange)):
                self.errors.setdefault(tree, error)
            return ABSENT
        if result is not ABSENT:
            self.valid.add(tree)
        return result

    def compare(
        self, first: ast.expr, comparison: ast.cmpop, second: ast.expr, nodes: Mapping[str, object]
    ) -> bool:
        """Return the truth of one comparison. Record any error."""
        left, right = (as_tuples(self.value(each, nodes)) for each in (first, second))
        if left is ABSENT or right is ABSENT:
            return False
        link = first, second
        try:
            # A list that the user has typed stands for a set, if it is compared with one.
            if not isinstance(comparison, ast.In | ast.NotIn):
                if isinstance(left, SETS) and isinstance(second, ast.List | ast.Tuple):
                    right = frozenset(right)
                if isinstance(right, SETS) and isinstance(first, ast.List | ast.Tuple):
                    left = frozenset(left)
            result = bool(COMPARISONS[type(comparison)](left, right))
        except TypeError, ValueError, RecursionError:
            if left is not None and right is not None and link not in self.errors:
                self.errors[link] = ConditionError(
                    f"cannot compare {brief(left)} with {brief(right)}"
                )
            return False
        if left is None or right is None:  # a field that is not set says nothing about its type
            return result
        # The values that `left` is tested for equality with. `x in (1, 2)` is `x == 1 or x == 2`.
        compared = [right] if isinstance(comparison, ast.Eq | ast.NotEq) else []
        if isinstance(comparison, ast.In | ast.NotIn) and isinstance(second, LITERALS):
            compared = [*right]
        if not compared or any(each is None or can_be_equal(left, each) for each in compared):
            self.valid.add(link)
        elif link not in self.mismatches:
            verb = "never equals" if compared[0] is right else "is never in"
            self.mismatches[link] = ConditionError(
                f"{ast.unparse(first)} {verb} {ast.unparse(second)}: one is"
                f" {kind_of(left)}, and the other {kind_of(compared[0])}"
            )
        return result


def is_true(value: object) -> bool:
    return value is not ABSENT and bool(value)


def brief(value: object) -> str:
    return truncate(repr(value), 80)


def can_be_equal(left: Any, right: Any) -> bool:
    """Return whether values of these two types can be equal, unlike a string and a number."""
    if isinstance(left, type(right)) or isinstance(right, type(left)):
        return True
    return left.__eq__(right) is not NotImplemented or right.__eq__(left) is not NotImplemented


def kind_of(value: object) -> str:
    if isinstance(value, Enum):
        return "an enum (compare its .name)"
    if isinstance(value, SETS):
        return "a set"
    return "a list or tuple" if type(value) is tuple else f"of type {type(value).__name__}"


def length(value: object) -> object:
    if value is None:
        return ABSENT
    if not isinstance(value, SIZED):
        raise ConditionError(f"len() needs a container or string, got {brief(value)}")
    return len(value)


def as_set(items: Iterable[object]) -> frozenset[object]:
    try:
        return frozenset(map(as_tuples, items))
    except TypeError as error:
        raise ConditionError(f"cannot make a set: {error}") from None


def as_tuples(value: object) -> Any:
    """Convert lists to tuples, so that either kind of literal matches either kind of sequence."""
    if isinstance(value, list | deque) or type(value) is tuple:
        return tuple(map(as_tuples, value))
    return value


def get_field(record: object, name: str) -> object:
    """Return `record.name`, or ABSENT for None. Raises ConditionError for an unknown field."""
    if record is None:
        return ABSENT
    known = readable_fields(record)
    if name not in known:  # the panel's rows are slow to format, so they come second
        known = panel_fields(record) | known
    if name not in known:
        hint = f"choose from {', '.join(known)}" if known else "the value has no fields"
        raise ConditionError(f"unknown field {name!r}; {hint}")
    return known[name]


def get_item(sequence: object, index: object) -> object:
    """Return `sequence[index]`, or ABSENT. Raises ConditionError if the types do not fit."""
    if isinstance(sequence, dict | frozendict):
        with suppress(TypeError):  # an unhashable key
            return sequence.get(index, ABSENT)  # indexing a defaultdict would add the key
    if isinstance(sequence, dict | frozendict | None):
        return ABSENT
    if not isinstance(sequence, SEQUENCES) or not isinstance(index, int):
        got = f"{brief(sequence)}[{brief(index)}]"
        raise ConditionError(f"expected a dict, or a sequence with an integer index, got {got}")
    if -len(sequence) <= index < len(sequence):
        return sequence[index]
    # A tuple is often a record of fixed length, whereas a list is expected to grow.
    if isinstance(sequence, tuple | str):
        raise OutOfRange(f"index {index} is out of range for {len(sequence)} items")
    return ABSENT
