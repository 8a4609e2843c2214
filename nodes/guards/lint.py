"""Detect common mistakes in a node class: handlers that are never called, and missing returns."""

from __future__ import annotations

import ast
from collections.abc import Container, Iterator
from difflib import get_close_matches
from functools import lru_cache
from inspect import getsource
from textwrap import dedent
from types import GeneratorType, MemberDescriptorType
from typing import Any

from roamcheck.nodes.handlers import METHODS, PARAMETERS
from roamcheck.nodes.values.identity import attributes

from .mutation import nested_code


def class_errors(kind: type) -> tuple[str, ...]:
    """Return an error for each misspelled handler and each missing return in a node class."""
    bodies = tuple(getattr(getattr(kind, name, None), "__code__", None) for name in METHODS)
    return (*misspelled_handlers(kind), *_cached_missing_returns((kind, bodies)))


@lru_cache(256)
def _cached_missing_returns(key: tuple[type, object]) -> tuple[str, ...]:
    """Scan a class once. The key includes its handlers' code, in case one is patched."""
    return tuple(missing_returns(key[0]))


def misspelled_handlers(kind: type, exempt: Container[str] = ()) -> Iterator[str]:
    """Yield an error for each unused method, also inherited, whose name resembles a handler's.

    `kind` is the node class. The method names in `exempt` are never reported.
    """
    bases = reversed(kind.__mro__[:-1])  # without `object`, and so that overrides win
    members = {name: value for base in bases for name, value in vars(base).items()}
    for name, value in members.items():
        if (
            callable(value)
            and name not in METHODS
            and name not in exempt
            and not name.startswith("__")
        ):
            # Two kinds of resemblance: a typo (`recieve`), and a prefix (`on_receive`).
            similar = get_close_matches(name, METHODS, n=1, cutoff=0.8)
            stem = name.lower().removeprefix("on").removeprefix("handle").strip("_")
            missing = [
                method for method in (*similar, stem) if method in PARAMETERS.keys() - members
            ]
            # Prefer a handler that the class lacks. One that it has is suggested only for a method
            # of the class itself, not an inherited one.
            suggestions = missing or (similar if name in vars(kind) else [])
            if suggestions and not calls_method(kind, name):
                yield f"{kind.__name__}.{name} is never called; did you mean {suggestions[0]}?"


def uncalled_handlers(node: Any) -> Iterator[str]:
    """Yield an error for each handler of a node that would silently never be called.

    Data may have a handler's name, such as a counter `sent`.
    """
    kind = type(node)
    stored = {*attributes(node), *getattr(kind, "_fields", ())}
    has_timeout = callable(getattr(kind, "timeout", None))
    for name, parameters in PARAMETERS.items():
        member = getattr(kind, name, None)
        if name in stored:
            description = "a field"
            # Either the field holds a function, or its data hides the class's method.
            is_handler = callable(getattr(node, name)) != callable(member)
        elif member is None or callable(member) or isinstance(member, MemberDescriptorType):
            continue
        elif getter := getattr(member, "fget", None) or getattr(member, "func", None):
            has_parameters = hasattr(getter, "__code__") and getter.__code__.co_argcount > 1
            description = "a property"
            is_handler = has_parameters or looks_like_handler(node, name)
        else:
            description = "a class attribute"
            is_handler = False
        # With a `timeout` method, `timers` is surely meant as a handler, whatever it holds.
        if is_handler or (name == "timers" and has_timeout and not callable(member)):
            expected = ", ".join(filter(None, ("self", parameters)))
            yield (
                f"{kind.__name__}.{name} is {description}, so it is never called as a handler;"
                f" write def {name}({expected}), and give data another name"
            )
    if has_timeout and not hasattr(node, "timers") and not calls_method(kind, "timeout"):
        yield (
            f"{kind.__name__}.timeout is never called, because no timer is set; write"
            " def timers(self), which returns {name: seconds}"
        )


def looks_like_handler(node: Any, name: str) -> bool:
    """Return whether a property evaluates to a handler, or to what a handler returns."""
    try:
        value = getattr(node, name)
    except Exception:  # data that is not defined in this state
        return False
    # A handler may return (node, sends).
    first = value[0] if type(value) is tuple and len(value) == 2 else value
    is_timers = name == "timers" and isinstance(value, dict)
    return is_timers or callable(value) or type(first) in (type(node), GeneratorType)


@lru_cache(256)
def has_actions(kind: type) -> bool:
    """Return whether a frozen node's `actions` and `act` are handlers, and not its own helpers."""
    are_defined = all(callable(getattr(kind, name, None)) for name in ("actions", "act"))
    return are_defined and not calls_method(kind, "act")


def calls_method(kind: type, name: str) -> bool:
    """Return whether any method or property of the class mentions `name`."""
    members = [getattr(m, "fget", m) for base in kind.__mro__ for m in vars(base).values()]
    codes = [member.__code__ for member in members if hasattr(member, "__code__")]
    return any(name in part.co_names for code in codes for part in nested_code(code))


def missing_returns(kind: type) -> Iterator[str]:
    """Yield an error for each handler statement that builds a node and discards it."""
    for name in METHODS:
        try:
            source = ast.parse(dedent(getsource(getattr(kind, name))))
        except (AttributeError, OSError, SyntaxError, TypeError):  # no handler or no source
            continue
        names = [part for part in ast.walk(source) if isinstance(part, ast.Name)]
        read = {part.id for part in names if isinstance(part.ctx, ast.Load)}
        for statement in ast.walk(source):
            if isinstance(statement, ast.Assign):  # counts only if to variables that are never read
                if any(getattr(to, "id", None) in (None, "_", *read) for to in statement.targets):
                    continue
            elif not isinstance(statement, ast.Expr):
                continue
            # In a pair such as `replace(self, ...), sends`, the node comes first.
            first = next(iter(getattr(statement.value, "elts", [statement.value])), None)
            called = ast.unparse(first.func) if isinstance(first, ast.Call) else ""
            if called.split(".")[-1] in ("replace", kind.__name__):
                expression = ast.unparse(statement.value)
                yield f"{kind.__name__}.{name} discards its result; write `return {expression}`"
