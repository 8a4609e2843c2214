"""Find the user's functions that handlers can call, for the report of lines that never ran.

The search starts at the handlers, and follows the names that they mention. A method is found if its
name is mentioned, and its class is either mentioned or a node's class. This is only an estimate,
and no verdict depends on it.

The `Scan` in `guards/reachability.py` would find too much: it takes every method of every class
that it meets.
"""

from __future__ import annotations

import ast
import linecache
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial, partialmethod, singledispatchmethod
from inspect import getattr_static, unwrap
from itertools import groupby, islice
from os.path import basename
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.nodes.support.inspection import DICTS, closure_of, is_module

from .analysis.bytecode import global_names, nested_code
from .analysis.origins import Origin, module_origin, origin_of
from .analysis.syntax_trees import Def, parse_functions
from .class_node import Blueprint, Node
from .handlers import ACTION_PARAMETERS, HANDLERS
from .runtime import runtime_of
from .support.records import record
from .values.identity import attributes

CONSTRUCTORS = ("__init__", "__post_init__")
MAX_MEMBERS = 200  # the most members read from one collection; tables of functions are smaller
# The attributes that lead to the wrapped function. A cache is not followed: the function behind it
# may have run before the search began.
WRAPPERS: dict[type, tuple[str, ...]] = {
    staticmethod: ("__func__",),
    classmethod: ("__func__",),
    MethodType: ("__func__",),
    property: ("fget", "fset"),
    partial: ("func", "args", "keywords"),
    partialmethod: ("func",),
    singledispatchmethod: ("dispatcher",),
}
SCOPES = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


@record(frozen=True, eq=False)
class HandlerFunction:
    """A function that a handler can call. `tree` is None if its source is not available."""

    code: CodeType
    tree: Def | None

    @cached_property
    def key(self) -> str:
        """A name that is the same in every process."""
        code = self.code
        return f"{basename(code.co_filename)}:{code.co_firstlineno}:{code.co_qualname}"

    @cached_property
    def executable_lines(self) -> frozenset[int]:
        return frozenset(line for _, _, line in self.code.co_lines() if line is not None)

    def lines_of(self, statement: ast.stmt) -> frozenset[int]:
        """Return a statement's executable lines. Of a compound statement, only the header's."""
        if isinstance(statement, ast.Match):
            last = statement.subject.end_lineno or statement.lineno
        elif body := getattr(statement, "body", None):
            last = max(statement.lineno, body[0].lineno - 1)
        else:
            last = statement.end_lineno or statement.lineno
        return self.executable_lines.intersection(range(statement.lineno, last + 1))

    def line_groups(self) -> Iterator[frozenset[int]]:
        """Yield the lines of each statement. Without source, each line is its own statement."""
        if self.tree is None:
            return (frozenset([line]) for line in self.executable_lines)
        return map(self.lines_of, all_statements(self.tree.body))

    def missed_ranges(self, executed: Collection[int]) -> Iterator[tuple[int, int]]:
        """Yield the first and last line of each run of statements that were not executed."""
        body = () if self.tree is None else self.tree.body
        statements = filter(self.lines_of, all_statements(body))
        for is_missed, group in groupby(
            statements, lambda s: self.lines_of(s).isdisjoint(executed)
        ):
            if is_missed:
                run = [*group]
                yield run[0].lineno, max(each.end_lineno or each.lineno for each in run)


def all_statements(block: Sequence[ast.stmt]) -> Iterator[ast.stmt]:
    """Yield the `expected_statements` of a block and of the blocks inside it, in source order."""
    for statement in expected_statements(block):
        yield statement
        for inner in inner_blocks(statement):
            yield from all_statements(inner)


def inner_blocks(statement: ast.stmt) -> list[Sequence[ast.stmt]]:
    """Return the blocks of a compound statement in order, or [] for a nested `def` or `class`."""
    if isinstance(statement, SCOPES):
        return []
    clauses = (*getattr(statement, "handlers", ()), *getattr(statement, "cases", ()))
    return [
        getattr(statement, "body", ()),
        *(clause.body for clause in clauses),
        getattr(statement, "orelse", ()),
        getattr(statement, "finalbody", ()),
    ]


def expected_statements(block: Sequence[ast.stmt]) -> list[ast.stmt]:
    """Return the statements of a block that do something, and are meant to run."""
    statements = [*block]
    # A `raise` is meant never to run, and so are the simple statements that prepare its message.
    if statements and always_raises(statements[-1]):
        while statements and not any(inner_blocks(statements[-1])):
            statements.pop()
    return [statement for statement in statements if not does_nothing(statement)]


def always_raises(statement: ast.stmt) -> bool:
    """Return whether a statement always raises."""
    match statement:
        case ast.Raise():
            return True
        case ast.Assert(test=ast.Constant(value=value)):
            return not value
        case ast.Expr(ast.Call(ast.Name(name) | ast.Attribute(attr=name))):
            return name == "assert_never"
    return False


def does_nothing(statement: ast.stmt) -> bool:
    """Return whether a statement is `pass`, a declaration, or a constant such as a docstring."""
    match statement:
        case ast.Pass() | ast.Global() | ast.Nonlocal() | ast.AnnAssign(value=None):
            return True
        case ast.Expr(ast.Constant()):
            return True
    return False


def handler_names(kind: type) -> list[str]:
    """Return the names of the handlers that a class of nodes defines."""
    names = {name for name in HANDLERS if callable(getattr(kind, name, None))}
    if not names.issuperset(ACTION_PARAMETERS):
        names.difference_update(ACTION_PARAMETERS)
    if issubclass(kind, Node):  # a `Node` restarts through `__init__`
        names.discard("restart")
    return sorted(names)


def asyncio_callbacks(kind: type) -> list[str]:
    """Return the methods that an event loop calls: a program's `main`, and those of a protocol."""
    if entry_points := runtime_of(kind).entry_points:
        return [*entry_points]
    protocols = (base for base in kind.__mro__ if base.__module__ == "asyncio.protocols")
    names = (name for base in protocols for name in vars(base) if not name.startswith("_"))
    # Omit `pause_writing` and `resume_writing`, since simulated send buffers never fill.
    return [name for name in names if not name.endswith("_writing")]


def handler_code(kind: type, event: str) -> CodeType | None:
    """Return the code of a handler behind its decorators, or None if it is no Python function."""
    function = unwrap(getattr(kind, event, len))
    return function.__code__ if isinstance(function, FunctionType) else None


def handler_functions(nodes: Iterable[object]) -> list[HandlerFunction]:
    """Return the handlers of these nodes, and the user's functions that they can call."""
    return [*CallSearch([*nodes]).functions.values()]


class CallSearch:
    """A search, by name, for the functions that some nodes' handlers can call.

    The constructor collects names, and the classes and modules that may own them, until it finds
    nothing new. The result is in `functions`.
    """

    def __init__(self, nodes: Sequence[object]) -> None:
        self.kinds = {node.kind if isinstance(node, Blueprint) else type(node) for node in nodes}
        # An installed package counts as the user's code only if it defines a node.
        self.node_modules = {kind.__module__ for kind in self.kinds}
        self.stubbed = {
            str(path).rpartition(".")[2]
            for kind in self.kinds
            if issubclass(kind, Node)
            for path in kind.stubs
        }
        self.functions: dict[int, HandlerFunction] = {}  # by the address of their code
        self.names: set[str] = set()
        # The names to look up in each module. They come only from functions that mention the
        # module, so that `self.runs` elsewhere is not mistaken for `util.runs`.
        self.module_names: defaultdict[str, set[str]] = defaultdict(set)
        self.prefixes: set[str] = set()  # as in `getattr(self, "on_" + kind)`
        self.owners: list[type | ModuleType] = []
        self.seen: dict[int, object] = {}  # by address
        self.queue: list[object] = [*nodes]
        while self.queue:
            while self.queue:
                self.visit(self.queue.pop())
            members = (member for owner in self.owners for member in self.named_members(owner))
            self.queue += [member for member in members if id(member) not in self.seen]

    def is_users(self, module: object, origin: Origin) -> bool:
        return origin is Origin.USER or (origin is Origin.LIBRARY and module in self.node_modules)

    def is_users_class(self, kind: type) -> bool:
        return self.is_users(kind.__module__, module_origin(kind.__module__))

    def named_members(self, owner: type | ModuleType) -> Iterator[object]:
        """Yield the members of `owner` whose names occur in the code found so far.

        Overridden members are skipped.
        """
        scopes = filter(self.is_users_class, owner.__mro__) if isinstance(owner, type) else [owner]
        members = {name: v for scope in reversed([*scopes]) for name, v in vars(scope).items()}
        names = self.names if isinstance(owner, type) else self.module_names[owner.__name__]
        prefixes = tuple(self.prefixes)
        for name, member in members.items():
            # Skip special methods, which the checker also calls when it copies and compares values.
            if (name in names or name.startswith(prefixes)) and not name.endswith("__"):
                yield member

    def visit(self, value: Any) -> None:
        if id(value) in self.seen:
            return
        self.seen[id(value)] = value
        kind = type(value)
        if kind is FunctionType:
            self.visit_function(value)
        elif kind is Blueprint:
            self.queue += [value.kind, value.args, value.kwargs]
        elif kind in WRAPPERS:
            self.queue += [getattr(value, name) for name in WRAPPERS[kind]]
        elif issubclass(kind, type):
            self.visit_class(value)
        elif is_module(value):
            if self.is_users(value.__name__, origin_of(vars(value))):
                self.owners.append(value)
        elif kind in (tuple, list, *DICTS):
            self.queue += islice(value.values() if kind in DICTS else value, MAX_MEMBERS)
        elif self.is_users_class(kind):
            self.queue += [kind, *attributes(value).values()]

    def visit_class(self, kind: type) -> None:
        """Add a user's class to `owners`, and queue its handlers if it is a node class."""
        if not any(map(self.is_users_class, kind.__mro__)):
            return
        self.owners.append(kind)
        # Any subclass of `Node` counts, since a node can change its class.
        if kind in self.kinds or issubclass(kind, Node):
            self.queue += [getattr_static(kind, name, None) for name in handler_names(kind)]
        self.queue += [getattr_static(kind, name) for name in asyncio_callbacks(kind)]
        for base in filter(self.is_users_class, kind.__mro__):
            for name in CONSTRUCTORS:
                if isinstance(constructor := vars(base).get(name), FunctionType):
                    self.visit_constructor(constructor)

    def visit_constructor(self, function: FunctionType) -> None:
        """Queue the values that a constructor may store for handlers to use.

        Functions that the constructor merely calls are skipped, since that does not let a handler
        reach them.
        """
        names = code_names(function.__code__)
        namespace = function.__globals__
        variables = mentioned_globals(function)
        self.queue += [value for value in variables.values() if isinstance(value, type)]
        if (tree := tree_of(function.__code__, namespace)) is not None:
            called = {id(node.func) for node in ast.walk(tree) if isinstance(node, ast.Call)}
            names &= {
                node.id if isinstance(node, ast.Name) else node.attr
                for node in ast.walk(tree)
                if isinstance(node, ast.Name | ast.Attribute)
                if isinstance(node.ctx, ast.Load) and id(node) not in called
            }
        self.mention(names, [value for name, value in variables.items() if name in names])

    def mention(self, names: set[str], values: Collection[object]) -> None:
        """Record the names that one function uses, and queue the values of its globals."""
        self.names |= names
        self.queue += values
        modules = [value for value in values if is_module(value)]
        for module in modules:  # the list grows by their submodules
            self.module_names[module.__name__] |= names
            members = map(vars(module).get, names)
            modules += [each for each in members if is_module(each) and each not in modules]

    def visit_function(self, function: FunctionType) -> None:
        code = function.__code__
        namespace = function.__globals__
        self.queue += [vars(function).get("__wrapped__"), *registered(function)]
        is_users = self.is_users(namespace.get("__name__"), origin_of(namespace))
        if not is_users or code.co_name in self.stubbed:
            return
        for part in nested_code(code):
            # Lambdas and comprehensions belong to the statement that contains them.
            if id(part) not in self.functions and not part.co_name.startswith("<"):
                self.functions[id(part)] = HandlerFunction(part, tree_of(part, namespace))
        names = code_names(code)
        self.mention(names, mentioned_globals(function).values())
        self.queue += [function.__defaults__, function.__kwdefaults__]
        self.queue += closure_of(function).values()
        if "getattr" in names:
            self.prefixes.update(name_prefixes(code))
        if "super" in names:
            self.queue += self.inherited(function, names)

    def inherited(self, function: FunctionType, names: set[str]) -> Iterator[object]:
        """Yield the members with these names that `super()` can find from within a method."""
        for owner in self.owners:
            bases = owner.__mro__ if isinstance(owner, type) else ()
            for position, base in enumerate(bases, 1):
                if function.__qualname__ == f"{base.__qualname__}.{function.__name__}":
                    later = [vars(each) for each in bases[position:]]
                    for name in names.difference(CONSTRUCTORS):
                        yield next((scope[name] for scope in later if name in scope), None)


def registered(function: FunctionType) -> Iterable[object]:
    """Return the implementations of a `functools.singledispatch` function."""
    registry = vars(function).get("registry")
    return registry.values() if isinstance(registry, Mapping) else ()


def code_names(code: CodeType) -> set[str]:
    """Return the globals and attributes that a function mentions."""
    return {name for part in nested_code(code) for name in part.co_names}


def mentioned_globals(function: FunctionType) -> dict[str, object]:
    """Return the globals that a function names. An attribute of the same name does not count."""
    parts = nested_code(function.__code__)
    return {name: function.__globals__.get(name) for part in parts for name in global_names(part)}


def name_prefixes(code: CodeType) -> Iterator[str]:
    """Yield the strings from which a function may build the name of a method."""
    for part in nested_code(code):
        for constant in part.co_consts:
            if isinstance(constant, str):
                prefix = constant.partition("{")[0].partition("%")[0]
                if prefix.isidentifier():
                    yield prefix


def tree_of(code: CodeType, namespace: dict[str, Any]) -> Def | None:
    linecache.checkcache(code.co_filename)  # the file may have been edited and loaded again
    parsed, _ = parse_functions([(code, namespace)])
    return next((f.tree for f in parsed if isinstance(f.tree, Def)), None)
