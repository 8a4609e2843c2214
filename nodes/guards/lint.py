"""Detect common mistakes in a node class: handlers that are never called, and missing returns."""

from __future__ import annotations

import ast
from collections.abc import Collection, Container, Iterator
from difflib import get_close_matches
from functools import lru_cache
from inspect import getsource
from textwrap import dedent
from types import FunctionType, GeneratorType, MemberDescriptorType
from typing import Any

from roamcheck.nodes.handlers import (
    ACTION_PARAMETERS,
    METHODS,
    PARAMETERS,
    fits_handler,
    handler_header,
)
from roamcheck.nodes.values.identity import attributes, is_standard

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
            # A handler that the class inherits may be the target of a misspelled override. Beside
            # the handler itself, as `received` is beside `receive`, the name is deliberate.
            is_own = name in vars(kind)
            overridden = [method for method in similar if is_own and method not in vars(kind)]
            suggestions = missing or [m for m in overridden if not is_query(value, unlike=m)]
            if suggestions and name not in used_names(kind):
                yield f"{kind.__name__}.{name} is never called; did you mean {suggestions[0]}?"


def is_query(method: Any, unlike: str) -> bool:
    """Return whether a method takes only `self`, whereas the handler `unlike` takes more."""
    return fits_handler(method, "start") and not fits_handler(method, unlike)


def unpaired_handlers(kind: type, is_frozen: bool, may_restart: bool) -> Iterator[str]:
    """Yield a warning for each method with a handler's name and signature that no event calls.

    Such a method is not refused, since the model may use it as an ordinary one.
    """

    def has(name: str) -> bool:
        method = getattr(kind, name, None)
        return callable(method) and fits_handler(method, name)

    pairs = [("act", "actions"), ("actions", "act")]
    if is_frozen:  # a class node can also use `set_timer`
        pairs.append(("timeout", "timers"))
    for name, partner in pairs:
        if has(name) and not has(partner):
            yield (
                f"{kind.__name__}.{name} is not used as a handler: write"
                f" {handler_header(partner)}, or rename {name}"
            )
    if may_restart and not is_frozen and has("restart"):
        yield (
            f"{kind.__name__}.restart is not called after a crash: use `durable` and start(), and"
            " rename restart"
        )


def uncalled_handlers(node: Any) -> Iterator[str]:
    """Yield an error for each handler of a node that would silently never be called.

    Data may have a handler's name, such as a counter `sent`.
    """
    kind = type(node)
    stored = {*attributes(node), *getattr(kind, "_fields", ())}
    has_timeout = callable(getattr(kind, "timeout", None))
    for name in PARAMETERS:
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
            yield (
                f"{kind.__name__}.{name} is {description}, so it is never called as a handler;"
                f" write {handler_header(name)}, and give data another name"
            )
    if has_timeout and not hasattr(node, "timers") and "timeout" not in used_names(kind):
        yield (
            f"{kind.__name__}.timeout is never called, because no timer is set; write"
            " def timers(self), which returns {name: seconds}"
        )


def ignored_durable(node: Any) -> Iterator[str]:
    """Yield an error if a frozen node lists fields in `durable`, which a restart would ignore."""
    kind = type(node)
    if callable(getattr(kind, "restart", None)):
        return
    durable = getattr(node, "durable", ())
    names = [durable] if isinstance(durable, str) else durable
    stored = [*attributes(node), *getattr(kind, "_fields", ())]
    if isinstance(names, Collection) and any(name in stored for name in names):
        yield (
            f"{kind.__name__}.durable applies only to subclasses of roamcheck.Node; write"
            " def restart(self), which returns the node that survives a crash"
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
    """Return whether a frozen node's `actions` and `act` are handlers."""
    methods = {name: getattr(kind, name, None) for name in ACTION_PARAMETERS}
    if not all(map(callable, methods.values())):
        return False
    # Methods with other parameters cannot be handlers. If nothing else uses them, they are called
    # all the same, so that the wrong signature is reported.
    fits = all(fits_handler(method, name) for name, method in methods.items())
    return fits or "act" not in used_names(kind)


def used_names(kind: type, follows_globals: bool = False) -> set[str]:
    """Return the names in a class's code, and optionally in the functions and classes it names.

    A name that occurs here may have a use other than as a handler. That can excuse a method from a
    refusal, but never switches off one that could be a handler.
    """
    names: set[str] = set()
    queue: list[Any] = [kind]
    visited = set()
    for value in queue:  # the queue grows during the loop
        if id(value) in visited:
            continue
        visited.add(id(value))
        if isinstance(value, type):
            # `Node` itself names the handlers and `timers`.
            bases = [base for base in value.__mro__ if not is_library_class(base)]
            members = [member for base in bases for member in vars(base).values()]
            queue += [getattr(m, "fget", m) for m in members if not isinstance(m, type)]
        elif isinstance(value, FunctionType):
            found = {name for part in nested_code(value.__code__) for name in part.co_names}
            names |= found
            if follows_globals and not is_standard(value):
                queue += [value.__globals__.get(name) for name in found]
                queue.append(getattr(value, "__wrapped__", None))
    return names


def is_library_class(kind: type) -> bool:
    return kind is object or kind.__module__ == "roamcheck.nodes.class_node"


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
