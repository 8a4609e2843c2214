"""Predict the value of an expression in a running frame, without running any of the user's code.

`set_usage.py` uses this to see whether the order of a set can affect a result. Only operations on
built-in data are evaluated, and anything else raises `NotPlain`. Those operations have no side
effects, so the interpreter will get the same result, in whatever order it works.
"""

from __future__ import annotations

import ast
import operator
from collections import OrderedDict, defaultdict, deque, namedtuple
from collections.abc import Callable
from enum import Enum, EnumType
from types import FrameType, MemberDescriptorType
from typing import Any

from roamcheck.nodes.support.class_caches import class_cache

SCALARS = {type(None), bool, int, float, str, bytes}
CONTAINERS = (tuple, list, dict, frozendict, set, frozenset)
BUILT_IN = {*SCALARS, *CONTAINERS, object, Enum, defaultdict, OrderedDict, deque}
FIELDS = (MemberDescriptorType, type(vars(namedtuple("Pair", "first"))["first"]))
SPECIAL_METHODS = {
    f"__{name}__" for name in ("eq", "ne", "lt", "le", "gt", "ge", "hash", "bool", "len")
} | {"__contains__", "__getitem__", "__add__", "__radd__"}
OPERATORS: dict[type, Callable[..., Any]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.FloorDiv: operator.floordiv,
    ast.Mod: operator.mod,
    ast.USub: operator.neg,
}


class NotPlain(Exception):
    """The expression may run the user's code."""


@class_cache
def has_builtin_methods(kind: type) -> bool:
    """Return whether a class compares, hashes and indexes only as a built-in type does."""
    return all(base in BUILT_IN or SPECIAL_METHODS.isdisjoint(vars(base)) for base in kind.__mro__)


def plain(value: Any) -> Any:
    """Return `value` if it is a scalar, an enum member or a tuple of them. Else raise NotPlain."""
    kind: type = type(value)
    if kind in SCALARS:
        return value
    if not (issubclass(kind, tuple | Enum) and has_builtin_methods(kind)):
        raise NotPlain
    for part in tuple.__iter__(value) if issubclass(kind, tuple) else ():
        plain(part)
    return value


def shallow(value: Any) -> Any:
    """Return `value` if built-in code gives its truth, length and items. Else raise NotPlain."""
    kind: type = type(value)
    if not has_builtin_methods(kind):
        raise NotPlain
    return value


def attribute(owner: Any, name: str) -> Any:
    """Return a stored attribute. Raises NotPlain for one that is computed."""
    kind: Any = type(owner)
    if kind is EnumType:
        return owner.__members__[name]
    if kind.__getattribute__ not in (object.__getattribute__, tuple.__getattribute__):
        raise NotPlain
    declared = next((vars(base)[name] for base in kind.__mro__ if name in vars(base)), None)
    if hasattr(type(declared), "__get__") and type(declared) not in FIELDS:
        raise NotPlain
    return object.__getattribute__(owner, name)


def contains(container: Any, member: Any) -> bool:
    if isinstance(container, tuple | list):  # these compare `member` with each of their items
        plain(tuple(container) if type(container) is list else container)
    elif not isinstance(container, (*CONTAINERS, str)):  # `in` would consume an iterator
        raise NotPlain
    return plain(member) in shallow(container)


def unpacked(value: Any, targets: list[ast.expr]) -> list[Any]:
    """Return the items of a tuple, with those of a starred target gathered in one list."""
    items = [*tuple.__iter__(value)]
    for start, target in enumerate(targets):
        if type(target) is ast.Starred and len(items) >= len(targets) - 1:
            end = start + len(items) - len(targets) + 1
            items[start:end] = [items[start:end]]
    return items


class Evaluator:
    """Evaluates expressions in the scope of a frame.

    Its methods raise NotPlain, or whatever the expression itself raises.
    """

    def __init__(self, frame: FrameType) -> None:
        self.frame = frame
        self.variables = dict(frame.f_locals)

    def bind(self, target: ast.expr, value: Any) -> None:
        """Assign to the target of a loop, without changing the frame."""
        match target:
            case ast.Name(name):
                self.variables[name] = value
            case ast.Tuple(parts) if type(value).__iter__ is tuple.__iter__:
                for part, item in zip(parts, unpacked(value, parts), strict=True):
                    self.bind(part, item)
            case ast.Starred(inner):
                self.bind(inner, value)
            case _:
                raise NotPlain

    def lookup(self, name: str) -> Any:
        code = self.frame.f_code
        if name in self.variables or name in code.co_varnames + code.co_cellvars + code.co_freevars:
            return self.variables[name]
        if name in self.frame.f_globals:
            return self.frame.f_globals[name]
        return self.frame.f_builtins[name]

    def is_true(self, node: ast.expr) -> bool:
        return bool(shallow(self.value(node)))

    def value(self, node: ast.expr) -> Any:
        match node:
            case ast.Name(name):
                return self.lookup(name)
            case ast.Constant(constant):
                return constant
            case ast.Attribute(owner, name):
                return attribute(self.value(owner), name)
            case ast.Tuple(parts):
                return tuple(map(self.value, parts))
            case ast.Subscript(owner, index):
                container = shallow(self.value(owner))
                key = plain(self.value(index))
                # `__missing__` may add the key.
                if isinstance(container, dict | frozendict) and key not in container:
                    raise NotPlain
                return container[key]
            case ast.Compare(left, [comparison], [right]):
                return self.compare(comparison, self.value(left), self.value(right))
            case ast.BinOp(left, operation, right):
                return OPERATORS[type(operation)](self.scalar(left), self.scalar(right))
            case ast.UnaryOp(ast.Not(), operand):
                return not self.is_true(operand)
            case ast.UnaryOp(operation, operand):
                return OPERATORS[type(operation)](self.scalar(operand))
            case ast.IfExp(test, body, orelse):
                return self.value(body if self.is_true(test) else orelse)
            case ast.BoolOp(operation, [*firsts, last]):
                stops_at = isinstance(operation, ast.Or)
                return self.value(next((n for n in firsts if self.is_true(n) is stops_at), last))
            case ast.Call(ast.Name(name), [argument], []) if self.lookup(name) is len:
                return len(shallow(self.value(argument)))
            case ast.Call(ast.Attribute(owner, "get"), [index, *default], []):
                if type(mapping := self.value(owner)) in (dict, frozendict):
                    return mapping.get(plain(self.value(index)), *map(self.value, default))
        raise NotPlain

    def scalar(self, node: ast.expr) -> Any:
        if type(value := self.value(node)) not in SCALARS:
            raise NotPlain
        return value

    def compare(self, comparison: ast.cmpop, left: Any, right: Any) -> Any:
        if isinstance(comparison, ast.Is | ast.IsNot):
            return (left is right) == isinstance(comparison, ast.Is)
        if isinstance(comparison, ast.In | ast.NotIn):
            return contains(right, left) == isinstance(comparison, ast.In)
        return OPERATORS[type(comparison)](plain(left), plain(right))
