"""Walk the objects that the user's code refers to, in the same order in every process.

`references.py` relies on that order to give classes and functions names that all processes share.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import cached_property, partial
from types import FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import global_names, nested_code
from roamcheck.nodes.analysis.origins import is_roamcheck, is_user_code
from roamcheck.nodes.support.inspection import (
    DICTS,
    closure_of,
    contents_of,
    is_a,
    stored_attribute,
)
from roamcheck.nodes.values.identity import SCALARS, attributes, canonical_key

Scope = Callable[[Any], bool]
WRAPPERS: dict[type, tuple[str, ...]] = {
    partial: ("func", "args", "keywords"),
    MethodType: ("__func__", "__self__"),
    staticmethod: ("__func__",),
    classmethod: ("__func__",),
    property: ("fget", "fset"),
    cached_property: ("func",),
}


def reachable(root: object, enters: Scope | None = None) -> list[tuple[str, Any]]:
    """Return each object that `root` refers to, with the first path to it in BFS order.

    `enters` selects the classes, functions and modules to look into; by default, the user's.
    """
    queue = [("", root)]
    seen = {id(root)}
    for path, item in queue:  # the queue grows during the loop
        for edge, child in references(item, enters or is_user_code):
            if type(child) not in SCALARS and id(child) not in seen:
                seen.add(id(child))
                queue.append((f"{path}/{edge}", child))
    return queue


def references(item: Any, enters: Scope) -> Iterator[tuple[object, Any]]:
    """Yield (label, object) for each object that `item` refers to directly.

    A label is the attribute name, key or index that leads to the object. Labels and their order are
    the same in every process. `enters(definition)` says whether to look inside a class, function or
    module; it keeps the walk out of unrelated libraries.
    """
    if is_a(item, FunctionType):
        yield from function_references(item, enters)
    elif is_a(item, type | ModuleType):
        if enters(item):
            for name, member in sorted(vars(item).items()):
                # Of the double-underscore names, only methods count; the rest is metadata.
                if not name.startswith("__") or is_a(member, FunctionType):
                    yield name, member
            yield from enumerate(item.__bases__ if is_a(item, type) else ())
    elif type(item) in WRAPPERS:  # such as a partial, a bound method or a property
        yield from ((name, getattr(item, name)) for name in WRAPPERS[type(item)])
    else:
        yield "type", type(item)
        yield from members(item)
        if enters(type(item)) or is_roamcheck(type(item)):
            yield from sorted(attributes(item).items())
        elif callable(item):  # such as a function under functools.cache
            yield "wrapped", stored_attribute(item, "__wrapped__")


def members(item: Any) -> Iterator[tuple[object, Any]]:
    """Yield (label, part) for the items of a sequence, or the keys and values of a dict or set.

    Keys are labelled and sorted by an encoding that is the same in every process. Keys that share
    an encoding have no reproducible order, so they are skipped.
    """
    if is_a(item, tuple | list):
        yield from enumerate(contents_of(item))
    elif is_a(item, (*DICTS, set, frozenset)):
        parts = contents_of(item)
        pairs = parts if is_a(item, DICTS) else [(key, None) for key in parts]
        labelled = [(canonical_key(key).decode(), key, value) for key, value in pairs]
        labelled.sort(key=lambda entry: entry[0])
        uses = Counter(label for label, _, _ in labelled)
        for label, key, value in labelled:
            if uses[label] == 1:
                yield f"key {label}", key
                yield label, value


def function_references(function: FunctionType, enters: Scope) -> Iterator[tuple[object, Any]]:
    """Yield (name or index, value) for a function's captured variables and defaults.

    If `enters(function)` is true, also yield the globals that it reads.
    """
    yield from closure_of(function).items()
    yield from enumerate(function.__defaults__ or ())
    yield from sorted((function.__kwdefaults__ or {}).items())
    if enters(function):
        codes = nested_code(function.__code__)
        names = {name for code in codes for name in global_names(code, only_reads=True)}
        yield from ((name, function.__globals__.get(name)) for name in sorted(names))
