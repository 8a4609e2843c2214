"""Find the source statement that a frame is running, and read the values of its operands.

Explanations of a counterexample quote both. No user code is run to get a value.
"""

from __future__ import annotations

import ast
import linecache
import warnings
from collections.abc import Iterator, Mapping
from functools import cached_property
from types import CodeType, FrameType, ModuleType
from typing import Any

from roamcheck.nodes.support.inspection import DICTS, is_a, stored_attribute

from .values import ABSENT, SEQUENCES, Path, is_container, key_label, parts

Span = tuple[int | None, ...]  # as `co_positions` has it: two lines, then two columns
Value = tuple[Any, Path | None]  # with its path, if it is a part of a node
EXITS = (ast.Return, ast.Continue, ast.Break, ast.Raise)


class SourceFile:
    """The syntax tree of one file."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.lines = linecache.getlines(path)
        try:
            with warnings.catch_warnings(action="ignore"):
                self.tree = ast.parse("".join(self.lines))
        except SyntaxError, ValueError:
            self.tree = ast.Module([], [])
        self.positions: dict[CodeType, list[Span]] = {}

    @cached_property
    def statements(self) -> dict[int, ast.stmt]:
        """Maps each line number to its statement. A compound statement has only its header."""
        by_line: dict[int, ast.stmt] = {}
        for node in ast.walk(self.tree):  # outer statements come first
            if isinstance(node, ast.stmt):
                is_on_one_line = node.lineno in by_line and isinstance(by_line[node.lineno], ast.If)
                last = last_line(node)
                if not is_on_one_line:
                    by_line |= dict.fromkeys(range(node.lineno, last + 1), node)
        return by_line

    def lambda_body(self, code: CodeType) -> ast.stmt | None:
        """Return the body of the lambda with this code, as a `return` statement."""
        for node in ast.walk(self.tree):
            if isinstance(node, ast.Lambda) and span_of(node.body) in self.spans(code):
                return ast.copy_location(ast.Return(node.body), node.body)
        return None

    def text(self, statement: ast.stmt) -> str:
        """Return a statement on one line; of a compound statement, only its header."""
        last = last_line(statement)
        line = self.lines[statement.lineno - 1].strip()
        # Use the source line if it is simple. To drop a comment or join lines, unparse the tree.
        if last == statement.lineno and "#" not in line and not line.endswith(("(", "[", "{")):
            return line
        return ast.unparse(statement).partition("\n")[0]

    def may_send(self, statement: ast.stmt) -> bool:
        """Return whether the function of a statement sends, calls a method or returns a pair."""
        functions = (f for f in ast.walk(self.tree) if isinstance(f, ast.FunctionDef))
        for node in (n for f in functions if statement in ast.walk(f) for n in ast.walk(f)):
            match node:
                case ast.Return(ast.Tuple()):
                    return True
                case ast.Call(ast.Attribute(ast.Name("self"), name)) if not name.endswith("_timer"):
                    return True
        return False

    def spans(self, code: CodeType) -> list[Span]:
        """Return the span of each instruction."""
        if code not in self.positions:
            self.positions[code] = [*code.co_positions()]
        return self.positions[code]


def span_of(node: ast.expr) -> Span:
    return node.lineno, node.end_lineno, node.col_offset, node.end_col_offset


def header(statement: ast.stmt) -> list[ast.expr]:
    """Return the expressions of a statement, without those of the statements within it."""
    return [each for each in ast.iter_child_nodes(statement) if isinstance(each, ast.expr)]


def last_line(statement: ast.stmt) -> int:
    return max([statement.lineno, *(each.end_lineno or 0 for each in header(statement))])


def conditions(statement: ast.stmt) -> Iterator[ast.expr]:
    """Yield the tests of an `if`, and of the conditional expressions and filters in a statement."""
    if isinstance(statement, ast.If):
        yield statement.test
    for node in (inner for each in header(statement) for inner in ast.walk(each)):
        if isinstance(node, ast.IfExp):
            yield node.test
        elif isinstance(node, ast.comprehension):
            yield from node.ifs


def iterated(statement: ast.stmt) -> Iterator[ast.expr]:
    """Yield what a statement loops over: by `for`, in a comprehension, or to broadcast."""
    for node in (statement, *(inner for each in header(statement) for inner in ast.walk(each))):
        match node:
            case ast.For(iter=items) | ast.comprehension(iter=items):
                yield items
            case ast.Call(ast.Attribute(_, "broadcast"), [items, *_]):
                yield items


def controls(test: ast.If | ast.While, line: int) -> bool:
    """Return whether a test decides if a later line of its function runs."""
    if test.lineno <= line <= (test.end_lineno or 0):
        return True
    return any(isinstance(node, EXITS) for node in ast.walk(test))


def is_dispatch(test: ast.expr) -> bool:
    """Return whether a test only asks which kind of input this is, as `kind == "ack"` does."""
    match test:
        case ast.UnaryOp(ast.Not(), inner):
            return is_dispatch(inner)
        case ast.BoolOp(_, tests):
            return all(map(is_dispatch, tests))
        case ast.Call(ast.Name("isinstance"), [subject, _]):
            return not reads_self(subject)
        case ast.Compare(
            left, [ast.Eq() | ast.NotEq() | ast.Is() | ast.In() | ast.NotIn()], [kind]
        ):
            return is_kind(kind) and not reads_self(left) and not is_length(left)
    return False


def is_kind(node: ast.expr) -> bool:
    """Return whether an expression looks like the tag of a message: "ack", ACK or Kind.ACK."""
    match node:
        case ast.Constant(str() | bytes()):
            return True
        case ast.Name(name) | ast.Attribute(_, name):
            return name[0].isupper()
        case ast.Tuple(items) | ast.List(items) | ast.Set(items):
            return all(map(is_kind, items))
    return False


def is_length(node: ast.expr) -> bool:
    return isinstance(node, ast.Call) and ast.unparse(node.func) == "len"


def reads_self(node: ast.expr) -> bool:
    return any(isinstance(each, ast.Name) and each.id == "self" for each in ast.walk(node))


class Scope:
    """Evaluates names, attributes and items in a frame, without running any `property` or hook.

    `paths` maps the `id` of each object within a node to its path.
    """

    def __init__(self, frame: FrameType, paths: Mapping[int, Path]) -> None:
        self.locals = frame.f_locals
        self.globals = frame.f_globals
        self.paths = paths

    def read(self, node: ast.expr) -> Value:
        """Return an expression's value, which is ABSENT if only running code could tell it."""
        match node:
            case ast.Constant(value):
                return value, None
            case ast.UnaryOp(ast.USub(), ast.Constant(int(number))):
                return -number, None
            case ast.Name(name):
                value = self.locals[name] if name in self.locals else self.globals.get(name, ABSENT)
                return value, self.paths.get(id(value))
            case ast.Tuple(items):
                values = tuple(self.read(each)[0] for each in items)
                return ABSENT if any(each is ABSENT for each in values) else values, None
            case ast.Attribute(owner, name):
                return self.attribute(self.read(owner), name)
            case ast.Subscript(owner, key):
                return self.item(self.read(owner), self.read(key)[0])
            case ast.Call(ast.Attribute(owner, "get"), [key, *default]):
                holder, name = self.read(owner), self.read(key)[0]
                value, path = self.item(holder, name)
                if value is ABSENT and name is not ABSENT and is_a(holder[0], DICTS):
                    value = self.read(default[0])[0] if default else None
                return value, path
            case ast.Call(ast.Name("len"), [argument]):
                value, path = self.read(argument)
                return len(value) if is_container(value) or type(value) is str else ABSENT, path
        return ABSENT, None

    def attribute(self, owner: Value, name: str) -> Value:
        holder, path = owner
        if holder is ABSENT:
            return ABSENT, None
        own = {} if is_container(holder) else parts(holder)
        if f".{name}" in own:
            return self.located(own[f".{name}"], path, f".{name}")
        if is_a(holder, ModuleType):
            return vars(holder).get(name, ABSENT), None
        shared = stored_attribute(holder, name, ABSENT)
        return ABSENT if hasattr(type(shared), "__get__") else shared, None

    def item(self, owner: Value, key: Any) -> Value:
        holder, path = owner
        if key is not ABSENT and is_a(holder, DICTS) and type(key).__hash__ is not None:
            base: Any = dict if is_a(holder, dict) else frozendict
            return self.located(base.get(holder, key, ABSENT), path, key_label(key))
        if is_a(holder, SEQUENCES) and type(key) is int and -len(holder) <= key < len(holder):
            # An item's index may change, so fall back to the list's path.
            return holder[key], self.paths.get(id(holder[key]), path)
        return ABSENT, None

    def located(self, value: Any, holder: Path | None, label: str) -> Value:
        return value, self.paths.get(id(value)) if holder is None else (*holder, label)

    def operands(self, node: ast.AST, bound: frozenset[str]) -> Iterator[tuple[ast.expr, Value]]:
        """Yield the largest parts of an expression that can be read, apart from literals.

        `bound` has the variables of its comprehensions, which hide those of the frame.
        """
        if isinstance(node, ast.Lambda):
            return
        if isinstance(node, ast.expr) and not isinstance(node, ast.Constant | ast.Tuple):
            names = {each.id for each in ast.walk(node) if isinstance(each, ast.Name)}
            is_loaded = not isinstance(getattr(node, "ctx", None), ast.Store | ast.Del)
            value = self.read(node) if names and names.isdisjoint(bound) else (ABSENT, None)
            if is_loaded and value[0] is not ABSENT:
                yield node, value
                return
        for child in ast.iter_child_nodes(node):
            yield from self.operands(child, bound)


def bound_names(node: ast.expr) -> frozenset[str]:
    """Return the variables that an expression assigns, as a comprehension or `:=` does."""
    names = (each for each in ast.walk(node) if isinstance(each, ast.Name))
    return frozenset(each.id for each in names if isinstance(each.ctx, ast.Store))
