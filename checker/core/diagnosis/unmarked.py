"""Suggest edits to the user's code that turn an ever-growing int into a `roamcheck.counter`.

A growing int, such as a sequence number, makes a model infinite. If its starting value is declared
as `counter(0)`, the checker can renumber it to keep it small.
"""

from __future__ import annotations

import ast
import inspect
import linecache
from collections.abc import Iterator
from contextlib import suppress
from copy import deepcopy

from roamcheck.nodes.analysis.origins import is_user_code, short_path
from roamcheck.nodes.analysis.set_usage import called_name
from roamcheck.nodes.analysis.syntax_trees import parse
from roamcheck.nodes.class_node import Node


def lines_to_mark(kind: type, attribute: str) -> Iterator[str]:
    """Yield the suggested edits for an attribute, such as "model.py:7: self.epoch = counter(0)"."""
    for file, definition in class_definitions(kind):
        for statement in ast.walk(definition):
            is_field = statement in definition.body
            for target, value in assignments(statement):
                name = getattr(target, "id", None) if is_field else attribute_of(target)
                if name != attribute:
                    continue
                place = f"{short_path(file)}:{value.lineno}"
                marked = with_mark(value)
                if is_field and issubclass(kind, Node):  # a class attribute cannot be a counter
                    yield f"{place}: in __init__, self.{name} = {marked or ast.unparse(value)}"
                elif marked:
                    hint = getattr(statement, "annotation", None)
                    left = ast.unparse(target) + (f": {ast.unparse(hint)}" if hint else "")
                    yield f"{place}: {left} = {marked}"


def class_definitions(kind: type) -> Iterator[tuple[str, ast.ClassDef]]:
    for base in filter(is_user_code, kind.__mro__):
        with suppress(TypeError, OSError):  # it has no source
            file = inspect.getfile(base)
            for node in ast.walk(parse("".join(linecache.getlines(file)))):
                if isinstance(node, ast.ClassDef) and node.name == base.__name__:
                    yield file, node


def assignments(statement: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    match statement:
        case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)):
            yield from zip(targets, values, strict=False)
        case ast.Assign(targets, value):
            yield from ((target, value) for target in targets)
        case ast.AnnAssign(target, _, ast.expr() as value):
            yield target, value


def attribute_of(target: ast.expr) -> str | None:
    while isinstance(target, ast.Subscript):
        target = target.value
    return getattr(target, "attr", None)


def with_mark(value: ast.expr) -> str | None:
    """Return the source of `value` with its int literal wrapped in `counter()`, or None if none.

    If there are several literals, the text asks the user to choose.
    """
    value = deepcopy(value)
    starts = [*starting_values(value)]
    if len(starts) != 1:
        return f"{ast.unparse(value)}, with counter() on what grows" if starts else None

    class Marker(ast.NodeTransformer):
        def visit(self, node: ast.AST) -> ast.AST:
            if node is not starts[0]:
                return self.generic_visit(node)
            is_factory = isinstance(node, ast.Name)
            return ast.Name("counter" if is_factory else f"counter({ast.unparse(node)})")

    return ast.unparse(Marker().visit(value))


def starting_values(node: ast.expr) -> Iterator[ast.expr]:
    """Yield the int literals that an expression may store, such as the 0 in `[0]`.

    Literals that are only added or compared, as in `n + 1`, are left out.
    """
    parts: list[ast.expr] = []
    match node:
        case ast.Constant(value) | ast.UnaryOp(ast.USub(), ast.Constant(value)):
            if type(value) is int:
                yield node
        case ast.Call(args=[ast.Name("int") as factory]) if called_name(node) == "defaultdict":
            yield factory
        case ast.Call(_, arguments, keywords) if called_name(node) not in ("counter", "range"):
            parts = [*arguments, *(keyword.value for keyword in keywords)]
        case ast.BinOp(left, _, right):
            parts = [side for side in (left, right) if not isinstance(side, ast.Constant)]
        case ast.IfExp(_, body, orelse):
            parts = [body, orelse]
        case ast.Tuple(items) | ast.List(items) | ast.Dict(_, items) | ast.BoolOp(_, items):
            parts = items
        case ast.ListComp(item):
            parts = [item]
        case ast.DictComp(key, entry):
            parts = [entry or key]  # in `{**d for d in …}`, the key is `d`
    for part in parts:
        yield from starting_values(part)
