"""Find the first line at which a user's function differs from the function that it replaces.

A starter file copies all functions of an algorithm, and the user edits few of them. Syntax trees
are compared, so comments, docstrings and formatting are no edits.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from itertools import zip_longest
from os.path import basename
from types import FunctionType
from typing import Any

from roamcheck.nodes.analysis.syntax_trees import is_text, parse_functions

from .fingerprint import fingerprint


def edit_text(original: FunctionType, replacements: Mapping[Any, Any]) -> str:
    """Return a text such as "on_mig (mine.py:40)", or "" if the replacement is an unedited copy.

    `replacements` maps each original function to the user's. Without source, no line is named.
    """
    pair = original, replacements[original]
    compiled = [(each.__code__, each.__globals__) for each in pair if type(each) is FunctionType]
    functions, _ = parse_functions(compiled)
    if len(functions) != len(pair):
        return original.__name__
    old, new = functions
    # A line also differs if it uses a constant or helper that the user has edited. A function that
    # is itself a replacement is listed under its own name.
    originals = {id(replacement): function for function, replacement in replacements.items()}
    before, after = old.scope(), new.scope()
    edited = {
        name
        for name in {node.id for node in ast.walk(new.tree) if isinstance(node, ast.Name)}
        if before.get(name) is not (value := originals.get(id(after.get(name)), after.get(name)))
        and fingerprint(before.get(name)) != fingerprint(value)
    }
    tokens = [*_tokens(new.tree)]
    end = (), tokens[-1][1]
    for (expected, _), (token, line) in zip_longest(_tokens(old.tree), tokens, fillvalue=end):
        if token != expected or (token[1] is ast.Name and token[2] in edited):
            return f"{original.__name__} ({basename(new.code.co_filename)}:{line})"
    return ""


def _tokens(node: ast.AST, path: str = "", line: int = 0) -> Iterator[tuple[tuple[Any, ...], int]]:
    """Yield each node of a tree, as its path, class and plain values, together with its line.

    Docstrings, annotations and the function's own name are left out, since they have no effect.
    """
    line = getattr(node, "lineno", line)
    values = []
    children = []
    for field, value in ast.iter_fields(node):
        if field in ("annotation", "returns") or (field == "name" and not path):
            continue
        for each in value if isinstance(value, list) else [value]:
            if not isinstance(each, ast.AST):
                values.append(repr(each) if isinstance(node, ast.Constant) else each)
            elif not (isinstance(each, ast.Expr) and is_text(each.value)):
                children.append((each, f"{path}.{field}"))
    yield (path, type(node), *values), line
    for child, child_path in children:
        yield from _tokens(child, child_path, line)
