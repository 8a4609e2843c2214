"""Tell a text that only people read from one that the protocol could act on."""

from __future__ import annotations

import ast
from collections.abc import Iterable
from functools import lru_cache
from types import CodeType, FrameType

from roamcheck.nodes.analysis.bytecode import is_for_display
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.values.sets import set_usage


def is_only_shown(callers: Iterable[FrameType]) -> bool:
    """Return whether a text goes to a log, to `print`, or into an error that ends the call."""
    for frame in callers:
        origin = origin_of(frame.f_globals)
        code = frame.f_code
        if origin is Origin.DIAGNOSTIC:
            return True
        if origin.is_checked and not is_for_display(code):  # the others pass the text on
            if is_raised(code, code.co_filename, frame.f_lasti):
                return not set_usage().may_catch(frame)
            return bool(set_usage().is_only_displayed(frame))
    return True  # the checker is wording a message


@lru_cache(1024)
def is_raised(code: CodeType, file: str, offset: int) -> bool:
    """Return whether an instruction runs only on the way to an exception."""
    for node, parents in set_usage().syntax_at(code, offset):
        while isinstance(parents[node], ast.expr | ast.keyword):
            node = parents[node]
        statement = parents[node]
        return isinstance(statement, ast.Raise) or getattr(statement, "msg", None) is node
    return False
