"""Find the constants that a call could have looked an opaque value up among.

`e in {"e8"}` never compares e with "e8": the hashes differ, so the set answers by itself. All that
e notices is that it is hashed, as it also is in the harmless `sorted({*events, e})`. So a call that
has hashed an opaque value is run again under a trace function, to collect the plain values that it
has at hand. Collecting too many is safe.
"""

from __future__ import annotations

import gc
import re
import sys
from collections.abc import Callable, Iterator
from types import FrameType, FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.origins import Origin, is_user_code, module_origin, origin_of
from roamcheck.nodes.counters.ledger import counting
from roamcheck.nodes.counters.watching import TABLE_USES, attach, operand_tracer
from roamcheck.nodes.guards.reachability import CachedFunction
from roamcheck.nodes.handler_code import mentioned_globals
from roamcheck.spec.rules import Rules

from .opaque import Opaque


def values_at_hand(run: Callable[[], object]) -> list[Any]:
    """Return the constants, operands and results of the user's code in `run`, and their parts."""
    values: list[Any] = []
    names: set[str] = set()
    wanted = TABLE_USES | {"RETURN_VALUE", "YIELD_VALUE"}

    def trace(frame: FrameType, event: str, _: object) -> Any:
        if not is_of_variant(frame):
            return None
        code = frame.f_code
        names.update(code.co_names)
        values.extend([*code.co_consts, *map(frame.f_globals.get, code.co_names)])
        tracer = operand_tracer(code, wanted, lambda _, operands: values.extend(operands))
        return attach(frame, tracer)

    previous = sys.gettrace()
    sys._getframe().f_trace_opcodes = True  # or else Python 3.12 reports no instructions
    sys.settrace(trace)
    try:
        with counting(None):  # a ledger may have a trace function of its own
            run()
    finally:
        sys.settrace(previous)
    return [*with_parts(values, sorted(names))]


def is_of_variant(frame: FrameType) -> bool:
    # The constructor of a named tuple has no file either, and the checker calls many.
    is_generated = "_tuple_new" in frame.f_globals
    return not is_generated and origin_of(frame.f_globals).is_checked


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
        elif issubclass(kind, dict):
            values += [*value, *value.values()]
        elif module_origin(kind.__module__) is not Origin.DIAGNOSTIC:
            values += gc.get_referents(value)


def listed(pattern: re.Pattern[str], text: str) -> list[str]:
    """Return the words of a text such as "e8, e16", which a call may split, if they all match."""
    words = re.findall(r"\w+", text)
    return words if all(map(pattern.fullmatch, words)) else []
