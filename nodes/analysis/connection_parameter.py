"""Find out whether a node's event handler has a `connection` parameter, and how to pass it.

A decorator hides the parameter unless it uses `functools.wraps`. The parameter would then keep its
default, and all connections would look alike. So this module also inspects the functions that a
wrapper holds, such as those in its closure.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from enum import Enum, auto
from functools import partial
from inspect import Parameter
from types import FunctionType, MethodType
from typing import Any

from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.support.inspection import closure_of, signature_of

MAX_WRAPPERS = 8


class Passing(Enum):
    KEYWORD = auto()
    POSITION = auto()  # a wrapper forwards only `*args`
    BLOCKED = auto()  # a wrapper may not forward it, so the parameter keeps its default


@class_cache
def connection_passing(
    function: Any, positional: int, event: str, depth: int = 0
) -> Passing | None:
    """Return how to pass `connection` to `function`, or None if it takes none.

    `positional` is the number of arguments that come before it.
    """
    parameters = (
        signature_of(function, follow_wrapped=False).parameters if has_code(function) else {}
    )
    if parameter := parameters.get("connection"):
        if parameter.kind is Parameter.POSITIONAL_OR_KEYWORD:
            return Passing.KEYWORD if [*parameters].index("connection") >= positional else None
        return Passing.KEYWORD if parameter.kind is Parameter.KEYWORD_ONLY else None
    kinds = {parameter.kind for parameter in parameters.values()}
    is_handler = type(function) is FunctionType and function.__code__.co_name == event
    if is_handler and kinds.isdisjoint((Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)):
        return None
    for inner, count in wrapped(function, positional, event) if depth < MAX_WRAPPERS else ():
        if (passing := connection_passing(inner, count, event, depth + 1)) is None:
            continue
        is_declared = hasattr(function, "__wrapped__")
        # The wrapper's code names "connection", so it may pass its own value, such as a database
        # connection.
        if names_connection(function) and not is_declared:
            return Passing.BLOCKED if has_default(inner) else None
        if not has_code(function) or (
            passing is Passing.KEYWORD and Parameter.VAR_KEYWORD in kinds
        ):
            return passing
        may_forward = Parameter.VAR_POSITIONAL in kinds and passing is not Passing.BLOCKED
        if may_forward and not is_keyword_only(inner):
            return Passing.POSITION
        return Passing.BLOCKED if has_default(inner) else None
    return None


def wrapped(function: Any, positional: int, event: str) -> Iterator[tuple[Any, int]]:
    """Yield each function that a wrapper may call, with the number of positional arguments."""
    held: list[Any] = []
    if hasattr(function, "__wrapped__"):
        held = [function.__wrapped__]
    elif isinstance(function, partial):
        held = [function.func]
        positional += len(function.args)
    elif isinstance(function, MethodType):  # its object may be a class-based decorator
        held = [function.__self__]
    elif isinstance(function, FunctionType):
        for name, value in closure_of(function).items():
            with suppress(AttributeError):  # no inherited handler
                # An override that calls `super()` is a wrapper too.
                if name == "__class__":
                    value = getattr(super(value, value), event)
                held.append(value)
    else:
        held = [*getattr(function, "__dict__", {}).values()]
    for value in held:
        is_decorator = hasattr(type(value), "__get__") and not isinstance(value, type)
        if callable(value) and (is_decorator or isinstance(value, MethodType | partial)):
            # If the wrapper holds a function named `event`, skip its other functions, such as a
            # logger.
            name = getattr(value, "__name__", event)
            if len(held) == 1 or name == event or not any(is_named(v, event) for v in held):
                yield value, positional


def is_named(value: object, event: str) -> bool:
    return isinstance(value, FunctionType) and value.__name__ == event


def has_code(function: object) -> bool:
    """Return whether a callable has a signature of its own, unlike a `functools.cache`."""
    with suppress(TypeError, ValueError):
        return signature_of(function, follow_wrapped=False) is not None  # type: ignore[arg-type]
    return False


def names_connection(function: object) -> bool:
    constants = function.__code__.co_consts if isinstance(function, FunctionType) else ()
    return any(c == "connection" or (type(c) is tuple and "connection" in c) for c in constants)


def has_default(function: Any) -> bool:
    """Return whether `function` has a default for `connection`, or no such parameter."""
    parameter = signature_of(function).parameters.get("connection")
    return parameter is None or parameter.default is not Parameter.empty


def is_keyword_only(function: Any) -> bool:
    parameter = signature_of(function).parameters.get("connection")
    return parameter is not None and parameter.kind is Parameter.KEYWORD_ONLY
