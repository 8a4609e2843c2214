"""Find the syntax trees of compiled functions."""

from __future__ import annotations

import ast
import sys
import warnings
from collections.abc import Iterable, Sequence
from functools import lru_cache
from types import CodeType
from typing import Any

from roamcheck.nodes.support.inspection import source_text
from roamcheck.nodes.support.records import record

from .bytecode import imports
from .origins import top_level

Def = ast.FunctionDef | ast.AsyncFunctionDef
Definition = Def | ast.Lambda
type Compiled = tuple[CodeType, dict[str, Any]]  # a function's code and globals


@record(frozen=True, eq=False)
class Function:
    """A compiled function, with its globals and its syntax tree."""

    code: CodeType
    namespace: dict[str, Any]
    tree: Definition

    @property
    def body(self) -> Sequence[ast.stmt]:
        return self.tree.body if isinstance(self.tree.body, list) else [ast.Return(self.tree.body)]

    def scope(self) -> dict[str, object]:
        """Return the values of the globals that the function sees, and of the names it imports."""
        local = {*self.code.co_varnames, *self.code.co_cellvars, *self.code.co_freevars}
        scope = {name: value for name, value in self.namespace.items() if name not in local}
        for node in ast.walk(self.tree) if any(imports(self.code)) else ():
            if isinstance(node, ast.Import):
                for alias in node.names:
                    module = alias.name if alias.asname else top_level(alias.name)
                    scope[alias.asname or module] = sys.modules.get(module)
            elif isinstance(node, ast.ImportFrom):
                members = getattr(sys.modules.get(node.module or ""), "__dict__", {})
                scope |= {a.asname or a.name: members.get(a.name) for a in node.names}
        return scope


def is_text(tree: ast.expr) -> bool:
    is_string = isinstance(tree, ast.Constant) and isinstance(tree.value, str)
    return is_string or isinstance(tree, ast.JoinedStr)


def callable_name(code: CodeType) -> str:
    """Return the name by which a function is called. For a constructor, that is its class's."""
    is_constructor = code.co_name in ("__init__", "__post_init__", "__new__")
    return code.co_qualname.split(".")[-2:][0] if is_constructor else code.co_name


def parse_functions(compiled: Iterable[Compiled]) -> tuple[list[Function], list[CodeType]]:
    """Return the functions whose source is available, and the code objects that have no source.

    Generated dataclass methods are in neither list. Nor are generator expressions whose source is
    part of another function's.
    """
    functions: list[Function] = []
    unreadable: list[CodeType] = []
    files: dict[str, dict[tuple[str, int], list[Definition]]] = {}
    for code, namespace in compiled:
        if (file := code.co_filename) not in files:
            files[file] = definitions(source_text(file, namespace))
        trees = files[file].get((code.co_name, code.co_firstlineno), [])
        functions += [Function(code, namespace, tree) for tree in trees]
        # Dataclasses generate functions, and so does the compiler, to evaluate annotations.
        is_generated = "__create_fn__" in code.co_qualname or code.co_name == "__annotate__"
        is_part_of_another = bool(files[file]) and code.co_name == "<genexpr>"
        if not (trees or is_generated or is_part_of_another):
            unreadable.append(code)
    return functions, unreadable


@lru_cache(maxsize=32)
def parse(source: str) -> ast.Module:
    """Return the syntax tree of a file, which is empty if the text is not valid Python."""
    try:
        with warnings.catch_warnings(action="ignore"):
            return ast.parse(source)
    except SyntaxError, ValueError:
        return ast.Module([], [])


@lru_cache(maxsize=32)
def definitions(source: str) -> dict[tuple[str, int], list[Definition]]:
    """Index the functions of a file by name and first line."""
    index: dict[tuple[str, int], list[Definition]] = {}
    lambdas = {number for number, text in enumerate(source.split("\n"), 1) if "lambda" in text}
    queue: list[Any] = [parse(source)]
    for node in queue:  # the queue grows during the loop
        # Most of a tree is expressions, which can define nothing but lambdas.
        is_simple = isinstance(node, ast.expr | ast.Expr | ast.Assign | ast.AnnAssign)
        if is_simple and lambdas.isdisjoint(range(node.lineno, (node.end_lineno or 0) + 1)):
            continue
        queue += ast.iter_child_nodes(node)
        if isinstance(node, Def):
            # A code object's first line is that of its first decorator.
            line = min([node.lineno, *(decorator.lineno for decorator in node.decorator_list)])
            index.setdefault((node.name, line), []).append(node)
        elif isinstance(node, ast.Lambda):
            index.setdefault(("<lambda>", node.lineno), []).append(node)
    return index
