"""Evaluate what a user types to find a state in the browser (`roamcheck explore`).

Plain text, such as `via b3`, is looked up in the panels that the page shows for the nodes. A
condition is a Python expression, and reads only the fields that the nodes store.

A small AST interpreter allows only node names, fields, indexing, comparisons, `and`, `or`, `not`,
`in` and `len`, so a condition cannot run code:

    len(s.got) > 1 and "news" in b1.kept

A part of a condition may have no value in one state, and a value in another: a list grows, or a
handler adds a field. So such a part counts as false, and is reported as a mistake only if it has a
value in none of the states that were tried. `and` and `or` evaluate all their operands, so that no
mistake hides behind another operand. A literal that equals nothing in those states may be misspelt,
so it is reported with the values that it was compared with.
"""

from __future__ import annotations

import ast
import operator
import re
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from enum import Enum
from types import ModuleType
from typing import Any

from roamcheck.checker.support.text import truncate
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.masking import masked
from roamcheck.nodes.values.identity import attributes

from .labels import named_fields
from .view import Table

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
MAX_SEEN = 12  # values listed for a literal that equals none of them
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


def panel_test(text: str) -> Callable[[Table], bool]:
    """Return a test of whether a panel has `text`, which may begin with the name of its row.

    Commas and white space are alike, since the page separates items by commas or by line breaks.
    The text may not begin or end inside a number: `count 1` is not in `count 10`.
    """
    words = r"[\s,]+".join(map(re.escape, text.replace(",", " ").split())) or ","
    pattern = re.compile(rf"(?!(?<=\d)\d){words}(?!(?<=\d)\d)")

    def has_text(table: Table) -> bool:
        rows = " ".join(f"{name} {' '.join(items) or '–'}" for name, items in table)
        later_items = (f"{name} {item}" for name, items in table for item in items[1:])
        # A row that is pasted has a tab after its name, and its items in order.
        places = [rows] if "\t" in text else [rows, *later_items]
        return any(pattern.search(masked(each)) for each in places)

    return has_text


def is_condition(text: str, nodes: Iterable[str]) -> bool:
    """Return whether `text` is meant as a condition: it reads a field, or compares.

    Valid Python is no sign of that. A panel may show `e1`, `[1, 2]` or `Mode.IDLE`, and a condition
    may have a syntax error.
    """
    # After `in` or `len(`, even a misspelt node counts, so that the mistake can be named.
    owners = "|".join([*map(re.escape, nodes), r"in \w+", r"len\(\w+"])
    unquoted = re.sub(STRING_LITERAL, "''", text)
    return bool(re.search(rf"(?<![\w.])(?:{owners})\.[^\W\d]|[=!<>]=| [<>] ", unquoted))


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


def parse(
    text: str, nodes: Mapping[str, object], nearby: Iterable[Mapping[str, object]] = ()
) -> Condition:
    """Compile a condition, and try it on `nodes` to detect mistakes. Raises ConditionError.

    `nearby` has the nodes of other states. They are tried as long as a part seems mistaken.
    """
    if len(text) > MAX_LENGTH:
        raise ConditionError(f"the condition has {len(text)} characters; the limit is {MAX_LENGTH}")
    try:
        condition = Condition(parse_expression(text.strip(), nodes))
    except SyntaxError, ValueError, RecursionError, MemoryError:
        raise ConditionError(f"{text.strip()!r} is not a valid Python expression") from None
    condition(nodes)
    if error := condition.retry(condition.first_error, nearby):
        raise error
    return condition


class Condition:
    """A predicate over the nodes by name, which remembers the parts that made no sense."""

    def __init__(self, tree: ast.expr) -> None:
        self.tree = tree
        self.has_guards = any(isinstance(part, ast.BoolOp) for part in ast.walk(tree))
        self.errors: dict[Part, ConditionError] = {}  # the parts that could not be evaluated
        # For each literal that has equalled nothing yet, its other operand and the values seen.
        self.seen: dict[ast.expr, tuple[ast.expr, dict[str, None]]] = {}
        self.valid: set[Part] = set()  # the parts that made sense in some state
        self.matched: set[ast.expr] = set()  # the operands that need no entry in `seen`

    def __call__(self, nodes: Mapping[str, object]) -> bool:
        return is_true(self.value(self.tree, nodes))

    def first_error(self) -> ConditionError | None:
        return next((error for part, error in self.errors.items() if part not in self.valid), None)

    def retry[T](
        self, suspect: Callable[[], T | None], nearby: Iterable[Mapping[str, object]]
    ) -> T | None:
        """Try the states `nearby` until `suspect` returns None. Return its last result."""
        others = iter(nearby)
        while suspect() and (other := next(others, None)):
            self(other)
        return suspect()

    def mistake(self, nearby: Iterable[Mapping[str, object]]) -> str:
        """Return what seems wrong in the states tried so far and in those `nearby`, or ""."""
        if error := self.first_error():
            return str(error)
        literal = self.retry(lambda: next(iter(self.seen), None), nearby)
        if literal is None:
            return ""
        if isinstance(literal, ast.Name):  # as in `s.broker == b1`
            return f"{literal.id} is a node, not a string. Put it in quotes: {literal.id!r}"
        operand, values = self.seen[literal]
        listed = ", ".join([*values][:MAX_SEEN]) + (", …" if len(values) > MAX_SEEN else "")
        return (
            f"{ast.unparse(literal)} equals nothing that it was compared with, in any state"
            f" searched. Seen in {ast.unparse(operand)}: {listed or 'nothing, as it was empty'}"
        )

    def observe(
        self, literal: ast.expr, operand: ast.expr, values: Iterable[object], is_equal: bool
    ) -> None:
        """Record that `literal`, if it is one, was compared with these values of `operand`."""
        if is_equal or any(isinstance(part, ast.Attribute) for part in ast.walk(literal)):
            self.matched.add(literal)
            self.seen.pop(literal, None)
        elif literal not in self.matched:
            _, seen = self.seen.setdefault(literal, (operand, {}))
            seen.update(dict.fromkeys(map(brief, values if len(seen) <= MAX_SEEN else ())))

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
                raise ConditionError(
                    f"unknown node {name!r}; choose from {', '.join(nodes)}, or put it in quotes"
                )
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

                def look_up(container: object, key: object) -> object:
                    item = get_item(container, key)
                    if isinstance(container, dict | frozendict):
                        self.observe(index, operand, container, item is not ABSENT)
                    return item

                return self.apply(tree, look_up, [operand, index], nodes)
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
        self.valid.add(link)
        is_equal = result != isinstance(comparison, ast.NotEq | ast.NotIn)
        if isinstance(comparison, ast.Eq | ast.NotEq):
            self.observe(first, second, [right], is_equal)
            self.observe(second, first, [left], is_equal)
        elif isinstance(comparison, ast.In | ast.NotIn):
            has_items = isinstance(right, SIZED) and not isinstance(right, str)
            self.observe(first, second, right if has_items else [right], is_equal)
            # `x in (1, 2)` is `x == 1 or x == 2`.
            for item in second.elts if isinstance(second, LITERALS) else ():
                self.observe(item, first, [left], is_equal and left == self.value(item, nodes))
        return result


def is_true(value: object) -> bool:
    return value is not ABSENT and bool(value)


def brief(value: object) -> str:
    hint = " (compare its .name)" if isinstance(value, Enum) else ""
    return truncate(masked(repr(value)), 80) + hint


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
