"""Find out which expressions in a node's code are constant, without running the code.

`reading.py` uses this to find limits such as a window size, which random runs then try to exceed.

The analysis ignores the order of statements, and matches attributes and callees only by name. That
suffices, since no verdict depends on it: a wrong constant wastes a run, and a missed constant is
not tested.
"""

from __future__ import annotations

import ast
import operator
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum
from functools import partial
from itertools import product
from types import FunctionType, SimpleNamespace
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import is_user_code
from roamcheck.nodes.analysis.syntax_trees import Function, callable_name, parse_functions
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.reachability import defaults
from roamcheck.nodes.guards.watches import read_cell
from roamcheck.nodes.support.inspection import DICTS, is_a, stored_attribute, tuple_fields

from .screening import is_users, scan_of, whole_number

SETUP = ("__init__", "__post_init__", "start")
COPIES = ("replace", "_replace", "evolve")  # their keywords set fields of an immutable node
PROPERTIES = ("property", "cached_property")
MAX_VALUES = 8  # the most values that are kept for one expression
MAX_BITS = 64
OPERATORS: dict[type, Any] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.FloorDiv: operator.floordiv,
    ast.RShift: operator.rshift,
    ast.LShift: lambda a, b: a << min(b, MAX_BITS),
    ast.Pow: lambda a, b: a ** min(b, MAX_BITS),
}


class Expression(NamedTuple):
    tree: ast.AST
    function: Function


class Constants:
    """An index of the user's functions reachable from `roots`, and of their assignments.

    A root is a node, a class, a function, or a `Blueprint` (a node class with its arguments).
    """

    def __init__(self, roots: Sequence[Any]) -> None:
        blueprints = [each for each in roots if is_a(each, Blueprint)]
        self.roots = [each.kind if is_a(each, Blueprint) else each for each in roots]
        scan = scan_of(roots)
        self.objects = [*scan.visited.values()]
        own = (each for each in scan.code.values() if is_users(each[1]))
        self.functions, _ = parse_functions(own)
        self.live = {id(f.__code__): f for f in self.objects if type(f) is FunctionType}
        # The argument values in blueprints and partials, by the address of the code that gets them.
        self.given: dict[int, list[tuple[Sequence[Any], Mapping[str, Any]]]] = defaultdict(list)
        for each in blueprints:
            code = stored_attribute(each.kind, "__init__")
            self.given[id(getattr(code, "__code__", None))].append((each.args, each.kwargs))
        for each in self.objects:
            if type(each) is partial and type(each.func) is FunctionType:
                self.given[id(each.func.__code__)].append((each.args, each.keywords))
        self.calls: dict[str, list[tuple[ast.Call, Function]]] = defaultdict(list)
        self.variables: dict[tuple[Function, str], list[Expression]] = defaultdict(list)
        self.attributes: dict[str, list[Expression]] = defaultdict(list)
        self.changing: set[str] = set()  # the attributes that a handler assigns
        for base in (base for root in self.roots if is_a(root, type) for base in root.__mro__):
            if not is_user_code(base):  # roamcheck's own handlers, not analyzed, assign these
                self.changing.update(vars(base).get("__dataclass_fields__", ()))
        self.known: dict[ast.AST, list[Any]] = {}
        self.returns: dict[str, list[Expression]] = defaultdict(list)  # by the function's name
        self.properties: set[str] = set()
        # Maps the address of each default factory's code to the dataclass fields that it fills.
        self.filled = {
            id(getattr(field.default_factory, "__code__", None)): name
            for kind in self.objects
            if is_a(kind, type)
            for name, field in stored_attribute(kind, "__dataclass_fields__", {}).items()
        }
        for function in self.functions:
            self.index(function)

    def index(self, function: Function) -> None:
        statements = (tree for statement in function.body for tree in ast.walk(statement))
        results = [tree.value or tree for tree in statements if isinstance(tree, ast.Return)]
        returned = [Expression(tree, function) for tree in results]
        self.returns[function.code.co_name] += returned
        if field := self.filled.get(id(function.code)):
            self.attributes[field] += returned
        if any(last_name(d) in PROPERTIES for d in getattr(function.tree, "decorator_list", ())):
            self.properties.add(function.code.co_name)
        for tree in ast.walk(function.tree):
            if isinstance(tree, ast.Call):
                self.calls[last_name(tree.func)].append((tree, function))
            for target, value in assignments(tree, function):
                source = Expression(value, function)
                if isinstance(target, ast.Name):
                    self.variables[function, target.id].append(source)
                elif isinstance(target, ast.Attribute):
                    self.attributes[target.attr].append(source)
                    is_copy = isinstance(tree, ast.Call) and last_name(tree.func) in COPIES
                    is_new = isinstance(tree, ast.Call) and not is_copy
                    if not is_new and function.code.co_name not in SETUP:
                        self.changing.add(target.attr)

    def numbers(self, tree: ast.AST, function: Function) -> list[int]:
        """Return the integers that an expression may be, or none if it is not constant."""
        numbers = map(whole_number, self.values(tree, function))
        return sorted({number for number in numbers if number is not None})[:MAX_VALUES]

    def results(self, tree: ast.AST) -> Sequence[Expression]:
        """Return what the function called by `tree` may return, as expressions.

        Reading a property counts as a call. Only the user's functions are known.
        """
        if isinstance(tree, ast.Call):
            return self.returns.get(last_name(tree.func), ())
        is_property = isinstance(tree, ast.Attribute) and tree.attr in self.properties
        return self.returns[last_name(tree)] if is_property else ()

    def values(self, tree: ast.AST, function: Function) -> list[Any]:
        if tree not in self.known:
            self.known[tree] = []  # an expression that depends on itself is not constant
            with suppress(ArithmeticError, ValueError, RecursionError):
                self.known[tree] = self.evaluate(tree, function)
        return self.known[tree]

    def any_of(self, sources: Sequence[Expression]) -> list[Any]:
        options = [self.values(*each) for each in sources]
        distinct = {id(value): value for values in options for value in values}
        return [*distinct.values()] if all(options) else []

    def evaluate(self, tree: ast.AST, function: Function) -> list[Any]:
        match tree:
            case ast.Constant(value):
                return [value]
            case ast.UnaryOp(ast.USub(), operand):
                return [-number for number in self.numbers(operand, function)]
            case ast.BinOp(left, op, right) if type(op) in OPERATORS:
                pairs = product(self.numbers(left, function), self.numbers(right, function))
                return [OPERATORS[type(op)](a, b) for a, b in pairs]
            case ast.BoolOp(ast.Or(), [first, second]) | ast.IfExp(_, first, second):
                return self.any_of([Expression(first, function), Expression(second, function)])
            case ast.Name(name) if name in local_names(function):
                return self.any_of(self.sources(name, function))
            case ast.Name(name) if name in function.namespace:
                return [function.namespace[name]]
            case ast.Attribute(owner, name) if name not in self.properties:
                if holders := self.values(owner, function):
                    if name == "value" and is_a(holders[0], Enum):
                        name = "_value_"
                    return fields(holders, name) or self.initial(name)
                return [] if name in self.changing else self.initial(name)
            case ast.Subscript(owner, ast.Constant(key)):
                return self.items(owner, function, key, [])
            case ast.Call(ast.Attribute(owner, "get"), [ast.Constant(key), *rest]):
                default = self.values(rest[0], function) if rest else []
                return self.items(owner, function, key, default)
            case ast.Dict(keys, values) if keys:
                entries = zip(keys, (self.values(each, function) for each in values), strict=True)
                return [{k.value: v[0] for k, v in entries if isinstance(k, ast.Constant) and v}]
            case ast.Call(ast.Name("getattr"), [_, ast.Constant(str(name)), default]):
                return (
                    []
                    if name in self.changing
                    else self.initial(name) or self.values(default, function)
                )
            case ast.Call(callee, [argument]) if last_name(callee) in ("int", "Struct"):
                return self.values(argument, function)  # a `Struct` stands for its format
            case ast.Call(ast.Name("min" | "max" as name), [first, second]):
                pairs = product(self.numbers(first, function), self.numbers(second, function))
                return [min(pair) if name == "min" else max(pair) for pair in pairs]
        return self.any_of(self.results(tree))

    def items(
        self, owner: ast.AST, function: Function, key: object, default: list[Any]
    ) -> list[Any]:
        tables = [each for each in self.values(owner, function) if type(each) in DICTS]
        return [each[key] for each in tables if key in each] or (default if tables else [])

    def initial(self, name: str) -> list[Any]:
        """Return the possible initial values of an attribute.

        Class attributes are tried last, since they are only defaults.
        """
        given = self.attributes.get(name, ())
        # Skip assignments that only pass the value on, as `Peer(self.size, …)` and `self.size =
        # settings.size` do.
        sources = [each for each in given if getattr(each.tree, "attr", None) != name]
        if sources and name not in self.changing:
            return self.any_of(sources)
        classes = (each for each in self.objects if is_a(each, type) and is_user_code(each))
        settings = (e for e in self.objects if is_user_code(type(e)) or type(e) is SimpleNamespace)
        return fields(self.roots, name) or fields([*settings], name) or fields([*classes], name)

    def sources(self, name: str, function: Function) -> list[Expression]:
        """Return the expressions from which the local variable `name` may get its value.

        They come from assignments, from callers' arguments, or from a closure.
        """
        code = function.code
        live = self.live.get(id(code))
        found = [*self.variables[function, name]]
        parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]

        def real(value: Any) -> Expression:
            return Expression(ast.Constant(value), function)

        if live and live.__closure__ and name in code.co_freevars:
            found += map(real, read_cell(live.__closure__[code.co_freevars.index(name)]))
        if name not in parameters:
            return found
        positional = [n for n in parameters[: code.co_argcount] if n not in ("self", "cls")]
        default = dict(defaults(live)) if live else {}
        omitted = real(default[name]) if name in default else Expression(ast.Pass(), function)
        arguments = []
        for args, keywords in self.given[id(code)]:
            given = {**dict(zip(positional, args, strict=False)), **keywords}
            arguments.append(real(given[name]) if name in given else omitted)
        calls = self.calls[callable_name(code)] or self.calls[code.co_name]  # as by `super()`
        for call, caller in () if arguments else calls:
            passed = bound(call, positional)
            arguments.append(Expression(passed[name], caller) if name in passed else omitted)
        return found + (arguments or [omitted])


def fields(holders: Sequence[Any], name: str) -> list[Any]:
    """Return the attribute `name` of each holder that has it.

    For a NamedTuple class or a dataclass, that is the field's default.
    """
    values = []
    for holder in holders:
        value = stored_attribute(holder, name)
        if name in tuple_fields(type(holder)):
            value = getattr(holder, name)
        elif is_a(holder, type) and name in tuple_fields(holder):
            value = stored_attribute(holder, "_field_defaults").get(name)
        elif is_a(holder, type) and name in stored_attribute(holder, "__slots__", ()):
            field = stored_attribute(holder, "__dataclass_fields__", {}).get(name)
            value = field and field.default
        if value is not None:
            values.append(value)
    return values


def bound(call: ast.Call, positional: Sequence[str]) -> dict[str, ast.expr]:
    keywords = {each.arg: each.value for each in call.keywords if each.arg}
    return dict(zip(positional, call.args, strict=False)) | keywords


def assignments(tree: ast.AST, function: Function) -> Iterator[tuple[ast.AST, ast.AST]]:
    """Yield (target, value) for each assignment that a syntax node makes.

    Loop variables count, and so do the fields that a constructor or `replace` sets.
    """
    match tree:
        case ast.Assign(targets, value):
            for target in targets:
                yield from unpacked(target, value)
        case ast.AnnAssign(target, _, ast.expr() as value) | ast.NamedExpr(target, value):
            yield target, value
        case ast.AugAssign(target, op, value):
            yield from unpacked(target, ast.BinOp(target, op, value))
        case ast.For(target, value) | ast.comprehension(target, value):
            match target, value:
                case ast.Tuple([index, item]), ast.Call(ast.Name("enumerate"), [items, *_]):
                    yield index, ast.Call(ast.Name("len"), [items], [])
                    yield from unpacked(item, ast.Starred(items))
                case _:
                    yield from unpacked(target, ast.Starred(value))
        case ast.Call(callee):
            kind = function.namespace.get(last_name(callee))
            names = stored_attribute(kind, "__match_args__", ())
            if names or last_name(callee) in COPIES:
                for name, value in bound(tree, names).items():
                    yield ast.Attribute(callee, name), value


def unpacked(target: ast.expr, value: ast.expr) -> Iterator[tuple[ast.AST, ast.AST]]:
    """Yield (target, value) for each simple target of an assignment, unpacking tuples.

    In `a, b = f()` or `a[i] = 8`, `a` does not equal the value. The value is then wrapped in
    `ast.Starred`, which never counts as constant.
    """
    match target, value:
        case ast.Tuple(targets), ast.Tuple(values) if len(targets) == len(values):
            for pair in zip(targets, values, strict=True):
                yield from unpacked(*pair)
        case ast.Tuple(targets), _:
            for each in targets:
                yield from unpacked(each, ast.Starred(value))
        case ast.Subscript(container), _:
            yield from unpacked(container, ast.Starred(value))
        case _:
            yield target, value


def last_name(tree: ast.AST) -> str:
    return str(getattr(tree, "attr", None) or getattr(tree, "id", ""))


def local_names(function: Function) -> tuple[str, ...]:
    code = function.code
    return *code.co_varnames, *code.co_cellvars, *code.co_freevars
