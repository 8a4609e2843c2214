"""Decide from a user's source code whether a handler's use of an event is harmless.

To test that handlers ignore the names of events and the list of past events, both are replaced by
stand-ins that watch each use. But `set(s.received)` and `f"{e}"` give built-in values, which cannot
be watched. That is harmless if the set is only searched, or the text only logged. This module finds
the running expression in the syntax tree, and follows its result. Any use that it does not
recognize, or has no source for, fails the test.
"""

from __future__ import annotations

import ast
import dataclasses
import sys
import warnings
from collections.abc import Collection
from functools import lru_cache
from io import TextIOWrapper
from itertools import islice
from types import FrameType

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.bytecode import is_for_display
from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.recording import untraced
from roamcheck.nodes.support.inspection import source_text
from roamcheck.spec.copying import replace

COPYING = (tuple, list, set, frozenset, sorted, reversed)


def calling_frame() -> FrameType:
    """Return the frame whose code triggered the current special method, such as `__iter__`."""
    frame = sys._getframe(2)
    while frame.f_back is not None and acts_for_caller(frame):
        frame = frame.f_back
    return frame


def acts_for_caller(frame: FrameType) -> bool:
    """Return whether a frame runs a generated dataclass method, which acts for its caller."""
    return frame.f_code.co_filename == "<string>" and frame.f_code.co_name.startswith("__")


def is_bundled(frame: FrameType) -> bool:
    return origin_of(frame.f_globals) is Origin.CHECKER


class SourceIndex:
    """A file's syntax tree, with each node's parent, and the expressions by source position."""

    def __init__(self, text: str) -> None:
        try:
            with warnings.catch_warnings(action="ignore"):
                nodes = [*ast.walk(ast.parse(text))]
        except SyntaxError:  # the file was edited after its import
            nodes = []
        self.parents = {child: node for node in nodes for child in ast.iter_child_nodes(node)}
        self.expressions: dict[tuple[int | None, ...], ast.AST] = {
            (node.lineno, node.end_lineno, node.col_offset, node.end_col_offset): node
            for node in nodes
            if isinstance(node, ast.expr | ast.For)
        }


index_of = lru_cache(maxsize=32)(SourceIndex)


def source_of(frame: FrameType) -> SourceIndex:
    return index_of(source_text(frame.f_code.co_filename, frame.f_globals))


def is_logging(frame: FrameType) -> bool:
    """Return whether the text that a frame is making goes straight to `print` or a logger."""
    while frame.f_back is not None and passes_text_on(frame):
        frame = frame.f_back
    if origin_of(frame.f_globals) is Origin.DIAGNOSTIC:
        return True
    return untraced(lambda: UseSite(frame).is_logged())


def passes_text_on(frame: FrameType) -> bool:
    """Return whether a frame may be formatting a whole message or state as text for its caller."""
    if is_for_display(frame.f_code):
        return True
    is_spec = frame.f_globals.get("__name__", "").startswith(roles.SPEC)
    return is_spec or origin_of(frame.f_globals) is Origin.STANDARD


def is_searching(frame: FrameType, records: Collection[str]) -> bool:
    """Return whether a frame iterates over a record of events only to search it, or to copy it into
    one of the fields named in `records`.
    """
    return untraced(lambda: UseSite(frame, records).is_search())


class UseSite:
    """The expression that a frame is evaluating."""

    def __init__(self, frame: FrameType, records: Collection[str] = ()) -> None:
        self.frame = frame
        self.records = records
        source = source_of(frame)
        self.parents = source.parents
        position = next(islice(frame.f_code.co_positions(), frame.f_lasti // 2, None))
        self.node: ast.AST | None = source.expressions.get(position)
        self.followed: set[str] = set()  # variables already visited; `a = a + b` would loop

    def resolved(self, node: ast.expr) -> object:
        """Return what a dotted name stands for, or None."""
        frame = self.frame
        match node:
            case ast.Name(name):
                scopes = frame.f_locals, frame.f_globals, frame.f_builtins
                return next((scope[name] for scope in scopes if name in scope), None)
            case ast.Attribute(owner, name):
                return getattr(self.resolved(owner), name, None)
        return None

    def is_logged(self) -> bool:
        node = self.node
        while isinstance(node, ast.expr):
            if isinstance(node, ast.Call):
                function = self.resolved(node.func)
                if function is print:
                    files = (self.resolved(k.value) for k in node.keywords if k.arg == "file")
                    # Accept only real files: user code could read the text back from a `StringIO`.
                    return all(isinstance(file, TextIOWrapper) for file in files)
                if module_origin(getattr(function, "__module__", "builtins")) is Origin.DIAGNOSTIC:
                    return True
            if isinstance(node, ast.NamedExpr):
                break
            node = self.parents[node]
        return False

    def is_search(self) -> bool:
        if (node := self.node) is None:
            return False
        if isinstance(node, ast.Name | ast.Attribute):
            # Python reports the start of `for x in items` at `items`, so go up to the loop.
            loop = self.parents[node]
            if getattr(loop, "iter", None) is not node:
                return False
            node = self.parents[loop] if isinstance(loop, ast.comprehension) else loop
        match node, self.parents[node]:
            case ast.For(ast.Name(x), body=[ast.If(test, orelse=[]) as body]), _:
                # The loop's variable must not be read elsewhere, where it would reveal the last
                # event.
                is_local = {*self.reads(x, node)} <= {*ast.walk(body)}
                return is_local and compares(test, x, ast.Eq)
            case ast.GeneratorExp(test, [ast.comprehension(ast.Name(x), ifs=[])]), ast.Call(f):
                function = self.resolved(f)
                if function in (any, all):
                    return compares(test, x, ast.Eq if function is any else ast.NotEq)
        return self.is_copy(node) and self.is_only_searched(node)

    def is_copy(self, node: ast.AST) -> bool:
        """Return whether an expression only copies or filters items, as `set(x)` or `[*x]` does."""
        match node:
            case ast.Tuple() | ast.List() | ast.Set():
                return True
            case ast.Call(function, [_], []):
                return self.resolved(function) in COPYING
            case ast.GeneratorExp() | ast.ListComp() | ast.SetComp():
                match node.elt, node.generators:
                    case ast.Name(x), [ast.comprehension(ast.Name(target), ifs=tests)]:
                        return x == target and all(compares(t, x, ast.cmpop) for t in tests)
        return False

    def is_only_searched(self, copy: ast.AST) -> bool:
        match parent := self.parents[copy]:
            case ast.Compare(_, [ast.In() | ast.NotIn()], [right]):
                return right is copy
            case ast.BinOp(_, ast.Sub(), right) if right is copy:
                return True
            case ast.BinOp(op=ast.Add() | ast.BitOr() | ast.Sub()):
                return self.is_only_searched(parent)
            case ast.IfExp(test):
                return test is not copy and self.is_only_searched(parent)
            case ast.Attribute(attr="append" | "add" | "count"):
                return True
            case ast.Starred():
                outer = self.parents[parent]
                is_display = isinstance(outer, ast.Tuple | ast.List | ast.Set)
                return is_display and self.is_only_searched(outer)
            case ast.Call():
                return self.is_copy(parent) and self.is_only_searched(parent)
            case ast.keyword(name) if isinstance(call := self.parents[parent], ast.Call):
                is_update = self.resolved(call.func) in (replace, dataclasses.replace)
                return is_update and name in self.records
            case ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
                return self.is_variable_only_searched(name, parent)
        return False

    def is_variable_only_searched(self, name: str, scope: ast.AST) -> bool:
        code = self.frame.f_code
        if name not in (*code.co_varnames, *code.co_cellvars):
            return False
        if name in self.followed:
            return True
        self.followed.add(name)
        return all(map(self.is_only_searched, self.reads(name, scope)))

    def reads(self, name: str, scope: ast.AST) -> list[ast.Name]:
        """Return where a variable is read in the function around `scope`."""
        while not isinstance(scope, ast.FunctionDef | ast.Module):
            scope = self.parents[scope]
        uses = (node for node in ast.walk(scope) if isinstance(node, ast.Name) and node.id == name)
        return [use for use in uses if isinstance(use.ctx, ast.Load)]


def compares(test: ast.expr, x: str, operator: type[ast.cmpop]) -> bool:
    """Return whether a test compares variable x with another name, as `x == m.event` does."""
    match test:
        case ast.Compare(left, [op], [right]) if isinstance(op, operator):
            sides = [ast.unparse(s) for s in (left, right) if type(s) in (ast.Name, ast.Attribute)]
            return len(sides) == 2 and sides.count(x) == 1
    return False
