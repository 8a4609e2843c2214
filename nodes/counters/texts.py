"""Decide whether a string made from a symbolic counter is only shown to people.

The string contains a guessed value. That is harmless in a log, but not if the protocol acts on it.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable
from functools import lru_cache
from types import CodeType, FrameType

from roamcheck.nodes.analysis.bytecode import is_for_display
from roamcheck.nodes.analysis.origins import Origin, origin_of
lazy from roamcheck.nodes.analysis import set_usage


def is_only_shown(callers: Iterable[FrameType]) -> bool:
    """Return whether a text goes to a log, to `print`, or into an error that ends the call."""
    for frame in callers:
        origin = origin_of(frame.f_globals)
        code = frame.f_code
        if origin is Origin.DIAGNOSTIC:
            return True
        if origin.is_checked and not is_for_display(code):  # other frames pass the text on
            readers = readers_at(code, code.co_filename, frame.f_lasti)
            return all(is_harmless(reader, frame) for reader in readers)
    return True  # the checker is wording a message


def is_harmless(reader: ast.AST | None, frame: FrameType) -> bool:
    if isinstance(reader, ast.Call):
        return bool(set_usage.is_display(reader, frame))
    return reader is not None and not set_usage.may_catch(frame)


@lru_cache(1024)
def readers_at(code: CodeType, file: str, offset: int) -> list[ast.AST | None]:
    """Return the syntax nodes that use the string built by the instruction at `offset`.

    Each is a call such as `print`, a `raise` or an `assert`. Any other use gives None. The string
    is followed through one local variable.
    """
    for node, parents in set_usage.syntax_at(code, offset):
        if reader := reader_of(node, parents):
            return [reader]
        while set_usage.only_shows(node) and isinstance(parents[node], ast.expr):
            node = parents[node]
        if set_usage.only_shows(node) and (uses := set_usage.uses_of_assigned(node, parents)):
            return [reader_of(use, parents) for use in uses]
    return [None]


def reader_of(node: ast.AST, parents: dict[ast.AST, ast.AST]) -> ast.AST | None:
    """Return the `print`-like call, `raise` or `assert` that displays `node`, or None."""
    call: ast.Call | None = set_usage.display_of(node, parents)
    while isinstance(parents[node], ast.expr | ast.keyword):
        node = parents[node]
    statement = parents[node]
    is_raised = isinstance(statement, ast.Raise) or getattr(statement, "msg", None) is node
    return statement if is_raised else call
