"""Find the classes and constants that a network's code can put into messages.

Processes that load the same network find the same definitions in the same order, so a message can
refer to them by name.
"""

from __future__ import annotations

import builtins
import sys
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import is_dataclass
from enum import Enum
from functools import partial
from importlib import import_module
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import imports
from roamcheck.nodes.analysis.origins import is_roamcheck, is_user_code, top_level
from roamcheck.nodes.snapshot import Packet, Snapshot, node_class
from roamcheck.nodes.support.inspection import closure_of
from roamcheck.nodes.values.identity import SCALARS, attributes, canonical, is_standard


def definitions(nodes: Iterable[Any], *others: Any) -> list[Any]:
    """Return the reachable classes, functions and other objects that compare by address.

    The search starts from `nodes` and `others`, such as moves, and then from the record types that
    the nodes' modules declare. The order is the same in every process.
    """
    nodes = [*nodes]
    packages = {node_class(node).__module__.partition(".")[0] for node in nodes}
    # By address, because the values may be unhashable or equal to each other.
    reached: dict[int, Any] = {}
    for queue in ([*nodes, *others], [*declared_types(nodes)]):
        for value in queue:  # breadth first; the queue grows during the loop
            if type(value) not in SCALARS and id(value) not in reached:
                reached[id(value)] = value
                queue.extend(referents(value, packages))
    reached |= {id(kind): kind for kind in imported_classes(nodes)}
    return [value for value in reached.values() if is_reference(value)]


def is_reference(value: Any) -> bool:
    """Return whether the value compares by identity, so that a message must refer to it by name."""
    kind: Any = type(value)
    by_address = kind.__eq__ is object.__eq__ and not isinstance(value, Enum | ModuleType)
    # Sentinels and built-in functions, such as `len`, define their own `__eq__`.
    return by_address or isinstance(value, type) or kind in (sentinel, type(len))


def is_library(definition: Any, packages: Container[str]) -> bool:
    """Return whether a class or function is installed code outside the nodes' own `packages`."""
    is_own = is_user_code(definition) or top_level(str(definition.__module__)) in packages
    return is_standard(definition) or not is_own


def declared_types(nodes: Iterable[Any]) -> Iterator[type]:
    """Yield the record types and enums of the nodes' modules and of the modules they import."""
    for name in dict.fromkeys(node_class(node).__module__ for node in nodes):
        values = [*getattr(sys.modules.get(name), "__dict__", {}).values()]
        yield from record_types(values)
        for module in values:
            is_module = isinstance(module, ModuleType) and not is_standard(module)
            if is_module and not is_roamcheck(module):
                yield from record_types(vars(module).values())


def imported_classes(nodes: Iterable[Any]) -> Iterator[type]:
    """Yield the classes in the mutable nodes' modules, and in the modules that those import."""
    for name in dict.fromkeys(n.kind.__module__ for n in nodes if isinstance(n, Snapshot)):
        values = getattr(sys.modules.get(name), "__dict__", {}).values()
        sources = [value for value in values if isinstance(value, ModuleType)]
        origins = (value.__module__ for value in values if isinstance(value, type | FunctionType))
        sources += filter(None, map(sys.modules.get, origins))
        for module in dict.fromkeys(sources):
            if not is_standard(module) and not is_roamcheck(module):
                kinds = (value for value in vars(module).values() if isinstance(value, type))
                yield from (kind for kind in kinds if not is_standard(kind))


def record_types(values: Iterable[Any]) -> list[type]:
    kinds = (value for value in values if isinstance(value, type))
    return [kind for kind in kinds if is_dataclass(kind) or issubclass(kind, tuple | Enum)]


def referents(value: Any, packages: Container[str]) -> Iterator[Any]:
    """Yield what a value contains or its code mentions. Library code is not entered.

    `packages` are the nodes' own, and never count as libraries. A third-party function still
    contributes the record types that it names. A `Snapshot` is a frozen node object, and a `Packet`
    a frozen message.
    """
    if isinstance(value, type):
        if not is_library(value, packages):
            yield from value.__bases__
            for name, member in vars(value).items():
                # Skip data such as `__dict__` and an enum's `_member_map_`, but keep all methods.
                if isinstance(member, FunctionType) or not name.endswith("_"):
                    yield member
    elif isinstance(value, FunctionType):
        if not is_library(value, packages):
            yield from function_referents(value)
        elif not is_standard(value):
            yield from record_types(map(value.__globals__.get, value.__code__.co_names))
    elif isinstance(value, staticmethod | classmethod | MethodType):
        yield value.__func__
    elif isinstance(value, property):
        yield value.fget
    elif isinstance(value, partial):
        yield from (value.func, value.args, value.keywords)
    elif isinstance(value, Snapshot):
        yield from (value.kind, value.constructor_arguments())
    elif isinstance(value, Packet):
        yield value.unpack()
    elif not isinstance(value, ModuleType):
        yield type(value)
        if isinstance(value, Mapping):
            yield from value.items()
        elif isinstance(value, tuple | list):
            yield from value
        elif isinstance(value, set | frozenset):
            # Hash order differs between processes, and the order of the search must not.
            yield from sorted(value, key=canonical)
        if is_dataclass(value) or not is_library(type(value), packages):
            yield from attributes(value).values()
        # A library's wrapper, such as a cache, may hold one of the user's functions.
        elif callable(value):
            yield getattr(value, "__wrapped__", None)


def function_referents(function: FunctionType) -> Iterator[Any]:
    """Yield the globals, defaults, closure values and imports that a function mentions."""
    # Nested functions and lambdas have their own code objects, among the constants.
    codes = [function.__code__]
    for code in codes:  # the list grows during the loop
        codes += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
    names = dict.fromkeys(name for code in codes for name in code.co_names)
    scopes = function.__globals__, vars(builtins)
    values = [scope[name] for scope in scopes for name in names if name in scope]
    values += function.__defaults__, function.__kwdefaults__
    values += closure_of(function).values()
    values += local_imports(codes, function.__globals__.get("__package__"))
    modules = set()
    for value in values:  # the list grows during the loop
        # `names` includes attribute names, so this finds what `module.name` refers to.
        if isinstance(value, ModuleType) and value not in modules:
            modules.add(value)
            values += [vars(value)[name] for name in names if name in vars(value)]
        yield value


def local_imports(codes: Iterable[CodeType], package: str | None) -> Iterator[ModuleType]:
    """Import and yield the modules that these function bodies import.

    A process that receives a message may never run the function that imports its class.
    """
    for code in codes:
        for name, _, level in imports(code):
            with suppress(ImportError, TypeError):
                yield import_module("." * level + name, package)
