"""Find the constants that a call could have looked an opaque value up among.

`t in {8, 16}` never compares t with 8: the hashes differ, so the set answers by itself. All that t
notices is that it is hashed, as it also is in the harmless `sorted({*numbers, t})`. So a call that
has hashed an opaque value is run again under a trace function, to collect the plain values that it
has at hand. Collecting too many is safe, since the tests then try each of them.
"""

from __future__ import annotations

import ast
import builtins
import gc
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.origins import Origin, is_user_code, module_origin, origin_of
from roamcheck.nodes.guards.reachability import CachedFunction
from roamcheck.nodes.handler_code import mentioned_globals
from roamcheck.spec.rules import Rules

from .opaque import Opaque
from .sites import SourceIndex, source_of

NUMBER = re.compile(r"[0-9]{1,18}")
# Evaluating a call of one of these a second time changes nothing.
PURE_FUNCTIONS = {
    name: getattr(builtins, name)
    for name in ("abs", "int", "len", "max", "min", "ord", "pow", "range", "round", "str", "sum")
}


def values_at_hand(run: Callable[[], object]) -> list[Any]:
    """Return the constants, variables and results of the user's code in `run`, and their parts."""
    lines: list[tuple[FrameType, int, dict[str, Any]]] = []
    values: list[Any] = []

    def trace(frame: FrameType, event: str, result: object) -> Any:
        if event == "call" and not is_of_variant(frame):
            return None
        lines.append((frame, frame.f_lineno, dict(frame.f_locals)))
        if event == "return":
            values.append(result)
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        run()
    finally:
        sys.settrace(previous)
    names: set[str] = set()
    formulas = {}
    for frame, line, variables in lines:
        code = frame.f_code
        if id(code) not in formulas:
            formulas[id(code)] = formulas_by_line(source_of(frame))
            names.update(code.co_names)
            values += [*code.co_consts, *map(frame.f_globals.get, code.co_names)]
        values += variables.values()
        for formula in formulas[id(code)].get(line, ()):
            with suppress(Exception):  # the call itself may have skipped it
                values.append(eval(formula, frame.f_globals, variables | PURE_FUNCTIONS))
    return [*with_parts(values, sorted(names))]


def is_of_variant(frame: FrameType) -> bool:
    # The constructor of a named tuple has no file either, and the checker calls many.
    is_generated = "_tuple_new" in frame.f_globals
    return not is_generated and origin_of(frame.f_globals).is_checked


@lru_cache(maxsize=32)
def formulas_by_line(source: SourceIndex) -> dict[int, list[CodeType]]:
    """Compile the expressions such as `2 * LIMIT`, whose values no variable may ever hold."""
    formulas: dict[int, list[CodeType]] = {}
    for node in source.parents:
        if isinstance(node, ast.BinOp | ast.JoinedStr | ast.Call) and is_formula(node):
            code = compile(ast.Expression(node), "<formula>", "eval")
            formulas.setdefault(node.lineno, []).append(code)
    return formulas


def is_formula(expression: ast.expr) -> bool:
    for node in ast.walk(expression):
        if isinstance(node, ast.Yield | ast.YieldFrom | ast.Await | ast.comprehension):
            return False
        if isinstance(node, ast.Call) and ast.unparse(node.func) not in PURE_FUNCTIONS:
            return False
    return True


def with_parts(values: list[Any], names: list[str]) -> Iterator[Any]:
    """Yield each value once. Of a class or a module, only the attributes `names` are parts."""
    seen = set()
    for value in values:  # the list grows
        kind = type(value)
        if id(value) in seen or issubclass(kind, Opaque | Rules | FunctionType | FrameType):
            continue
        seen.add(id(value))
        yield value
        if issubclass(kind, type | ModuleType):
            owners = value.__mro__ if issubclass(kind, type) else [value]
            for owner in filter(is_user_code, owners):
                values += map(vars(owner).get, names)
        elif kind is CachedFunction:  # it has answered from its cache, unseen by the trace
            if type(function := value.__wrapped__) is FunctionType:
                values += [code.co_consts for code in nested_code(function.__code__)]
                values += mentioned_globals(function).values()
        elif kind is range:
            values += [*value[:1], *value[-1:]]  # if any member matters, one of these does
        elif issubclass(kind, dict):
            values += [*value, *value.values()]
        elif module_origin(kind.__module__) is not Origin.DIAGNOSTIC:
            values += gc.get_referents(value)


def listed(pattern: re.Pattern[str], text: str) -> list[str]:
    """Return the words of a text such as "8, 16", which a call may split, if they all match."""
    words = re.findall(r"\w+", text)
    return words if all(map(pattern.fullmatch, words)) else []


def colliding_hashes(values: list[Any]) -> list[tuple[int, ...]]:
    """Return the hashes that opaque numbers must give, in turn, to meet each of these values."""
    hashes: set[tuple[int, ...]] = set()
    for value in values:
        if issubclass(type(value), int | float):
            hashes.add((hash(value),))
        elif type(value) is str:
            hashes.update((int(word),) for word in listed(NUMBER, value))
        elif isinstance(value, set | frozenset | dict):
            for key in value:
                if issubclass(type(key), tuple):  # as in `(m.base, m.t) in {(7, 8)}`
                    parts = [hash(part) for part in key if type(part) is int]
                    hashes.update((*parts[k:], *parts[:k]) for k in range(len(parts)))
    return sorted(hashes)
