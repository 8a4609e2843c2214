"""Read the limits in the code of nodes and variants.

A *limit* is a constant at which code may do something new: a window is full, or a number wraps. A
hunt repeats a move past each, and a pass names those that no state came near.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Sequence
from types import FunctionType
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.bytecode import global_names
from roamcheck.nodes.analysis.origins import is_user_code, short_path
from roamcheck.nodes.analysis.syntax_trees import Function
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.inspection import is_a

from .constants import Constants, Expression, fields, last_name
from .screening import LEAST_LIMIT

CAPACITIES = ("maxlen", "maxsize")
# The result of these is as large as their arguments, or as the object that they belong to.
WRAPPERS = ("len", "list", "tuple", "set", "frozenset", "dict", "sorted", "min", "max", "abs")
LOOKUPS = ("get", "setdefault", "pop", "values", "items", "keys", "copy")


class Limit(NamedTuple):
    """Hunts store these fields in this order."""

    value: int
    file: str
    line: int
    is_bound: bool = False  # otherwise it is only a constant, which the code may count down from
    is_size: bool = False  # whether it bounds a length, and not a number
    attributes: Sequence[str] = ()  # what it bounds; none if that is only in a message, or unknown
    owner: str = ""  # the class of the nodes that have those attributes, or any

    @classmethod
    def stored(cls, values: Sequence[Any]) -> Limit:
        """Return a limit from JSON, which has lists for tuples."""
        limit = cls(*values)
        return limit._replace(attributes=tuple(limit.attributes))

    @property
    def place(self) -> tuple[str, int, int]:
        return self.file, self.line, self.value


def limits_of_nodes(nodes: Iterable[Any]) -> tuple[Limit, ...]:
    """Return the limits of a network's initial nodes, in ascending order."""
    by_class: dict[type, list[Any]] = {}
    for node in nodes:
        by_class.setdefault(node.kind if is_a(node, Blueprint) else type(node), []).append(node)
    found = {
        limit._replace(owner=kind.__name__)
        for kind, alike in by_class.items()
        if any(map(is_user_code, kind.__mro__))
        for limit in read_limits(alike)
    }
    return tuple(sorted(found))


def read_limits(roots: Sequence[Any]) -> tuple[Limit, ...]:
    """Return the limits in the user's code that some nodes, classes or functions lead to."""
    constants = Constants(roots)
    found = {each for f in constants.functions for each in bounds(constants, f)}
    others = {each for f in constants.functions for each in other_numbers(constants, f.tree, f)}
    # The number that a mask wraps at is one more than the mask.
    taken = {limit.value - less for limit in found for less in (0, 1)}
    first = {each.value: each for each in sorted(others, reverse=True) if each.value not in taken}
    return tuple(sorted(each for each in (*found, *first.values()) if each.value >= LEAST_LIMIT))


def bounds(constants: Constants, function: Function) -> Iterator[Limit]:
    file = short_path(function.code.co_filename)
    for tree in ast.walk(function.tree):
        for bound, subject in bounded(tree):
            values = constants.numbers(bound, function)
            if not values or constants.numbers(subject, function):
                continue
            parts = origins(constants, Expression(subject, function))
            has_capacity = isinstance(tree, ast.Subscript) or subject is tree
            is_size = has_capacity or any(is_call(part, "len") for part in parts)
            names = {name for part in parts for name in attributes_read(constants, part)}
            if has_capacity and not names:
                names = {n for n, given in constants.attributes.items() if contains(given, tree)}
            if not is_size:  # a code or an identifier is compared too, but never grows
                names = {name for name in names if is_counted(constants, name)}
            is_mask = isinstance(getattr(tree, "op", None), ast.BitAnd)
            for value in values:
                if is_mask and value & (value + 1):  # it tests flags
                    continue
                wrap = value + 1 if is_mask else abs(value)
                yield Limit(wrap, file, bound.lineno, True, is_size, tuple(sorted(names)))


def bounded(tree: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yield each operand that is a limit if it is constant, with what it would bound."""
    match tree:
        case ast.Compare(left, _, others):
            for a, b in zip([left, *others], others, strict=False):
                yield from ((a, b), (b, a))
        case ast.Call(ast.Name("min"), [a, b]) | ast.BinOp(a, ast.BitAnd() | ast.Sub(), b):
            yield from ((a, b), (b, a))
        case ast.BinOp(left, ast.Mod(), right) if not isinstance(left, ast.Constant):
            yield right, left
        case ast.AugAssign(target, ast.Mod() | ast.BitAnd(), right):
            yield right, target
        case ast.Subscript(owner, ast.Slice(lower, upper)):
            yield from ((end, owner) for end in (lower, upper) if end)
        case ast.Call(_, [_, capacity]) if is_call(tree, "deque"):
            yield capacity, tree
        case ast.Call(keywords=keywords):
            yield from ((each.value, tree) for each in keywords if each.arg in CAPACITIES)


def other_numbers(constants: Constants, tree: ast.AST, function: Function) -> Iterator[Limit]:
    """Yield every whole constant but a delay, an index, or a default that callers override."""
    if is_call(tree, "set_timer") or isinstance(tree, ast.arguments):
        return
    values = constants.numbers(tree, function)
    if not values and isinstance(tree, ast.Attribute) and tree.attr in constants.changing:
        values = [each for each in constants.initial(tree.attr) if type(each) is int]
    for value in values:
        yield Limit(abs(value), short_path(function.code.co_filename), getattr(tree, "lineno", 0))
    children = [tree.value] if isinstance(tree, ast.Subscript) else ast.iter_child_nodes(tree)
    for child in () if values else children:
        yield from other_numbers(constants, child, function)


def origins(constants: Constants, start: Expression) -> list[ast.AST]:
    """Return the expressions that one takes its size from, also through variables and callers."""
    found = {start.tree: None}
    queue = [start]
    for tree, function in queue:  # the queue grows during the loop
        if isinstance(tree, ast.Name):
            sources = constants.sources(tree.id, function)
        else:
            sources = [Expression(operand, function) for operand in operands(tree)]
        for source in sources:
            if source.tree not in found and not constants.numbers(*source):
                found[source.tree] = None
                queue.append(source)
    return [*found]


def operands(tree: ast.AST) -> Sequence[ast.AST]:
    match tree:
        case ast.Subscript(owner) | ast.Starred(owner):
            return [owner]
        case ast.Call(ast.Attribute(owner, name) as method):
            return [owner if name in LOOKUPS else method]
        case ast.Call(ast.Name(name), arguments) if name in WRAPPERS:
            return arguments
        case ast.List(members) | ast.Tuple(members) | ast.Set(members):
            return [each for each in members if isinstance(each, ast.Starred)]
        case ast.BinOp(left, ast.Add() | ast.Sub() | ast.BitOr(), right):
            return [left, right]
        case ast.ListComp(_, [clause]) | ast.GeneratorExp(_, [clause]):
            return [clause.iter]
    return []


def attributes_read(constants: Constants, tree: ast.AST) -> Sequence[str]:
    """A method or a property, such as a broker's `queue`, stands for the names in its code."""
    if not isinstance(tree, ast.Attribute):
        return ()
    for member in fields(constants.roots, tree.attr):
        function = member.fget if type(member) is property else member
        if type(function) is FunctionType:
            code = function.__code__
            names = {*code.co_names} - {*global_names(code), *LOOKUPS}
            return [name for name in names if not any(map(callable, fields(constants.roots, name)))]
    return (tree.attr,)


def is_counted(constants: Constants, attribute: str) -> bool:
    """Return whether a sum may be assigned to an attribute, or only bundled code assigns it."""
    sources = constants.attributes.get(attribute, ())
    parts = (Expression(tree, f) for whole, f in sources for tree in ast.walk(whole))
    sums = (getattr(tree, "op", None) for part in parts for tree in origins(constants, part))
    return not sources or any(isinstance(op, ast.Add) for op in sums)


def contains(expressions: Iterable[Expression], part: ast.AST) -> bool:
    return any(part in ast.walk(each.tree) for each in expressions)


def is_call(tree: ast.AST, name: str) -> bool:
    return isinstance(tree, ast.Call) and last_name(tree.func) == name
