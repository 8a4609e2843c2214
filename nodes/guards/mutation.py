"""Detect a handler that changes its node, its input, or state that is shared between calls.

The engines call a handler once per distinct input, so such a change would corrupt the search.
Shared state is found by following the names in the user's bytecode, starting from the classes and
functions in the handler's input.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Iterator
from dis import get_instructions
from enum import Enum
from functools import cached_property, lru_cache, partial
from gc import get_referents
from types import CellType, CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from roamcheck.nodes.analysis.determinism import (
    has_pure_defaults,
    is_pure_builtin,
    is_pure_library_value,
)
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.values.identity import (
    MUTABLE,
    SCALARS,
    SERIAL,
    attributes,
    clear_cache,
    encode_tuple,
    identity,
    is_standard,
    node_identity,
    referents,
)

UNFREEZING_NAMES = {"__setattr__", "__delattr__", "__dict__", "vars", "setattr", "delattr"}
# Code that seems deterministic runs twice on its first calls, and then at an interval.
REPEATED_CALLS = 500
REPEAT_INTERVAL = 32
UNSCANNED_LOADS = ("IMPORT_NAME", "LOAD_NAME")
CONSTRUCTORS = ("__init__", "__post_init__", "__new__", "__setattr__", "__delattr__")


def is_user_code(definition: Any) -> bool:
    """Return whether a class, function or module is outside the installed libraries."""
    name = definition.__name__ if isinstance(definition, ModuleType) else definition.__module__
    file = getattr(sys.modules.get(name), "__file__", None) or ""
    is_installed = "site-packages" in file or "dist-packages" in file
    return not (is_standard(definition) or is_installed or str(name).split(".")[0] == "roamcheck")


def nested_code(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from nested_code(constant)


@lru_cache(4096)
def operands(code: CodeType) -> frozenset[tuple[str, str]]:
    """Return each operation of a function that uses a name, with that name."""
    instructions = (op for part in nested_code(code) for op in get_instructions(part))
    return frozenset((op.opname, op.argval) for op in instructions if isinstance(op.argval, str))


def public_values(owner: Any) -> list[Any]:
    return [value for name, value in vars(owner).items() if not name.startswith("__")]


class ReachableState:
    """The variables and containers that some classes and functions can reach and change.

    `roots` are those classes and functions. `readers` and `namespaces` hold (name for messages,
    function that returns a shallow copy) pairs. `changed` compares what the readers return with
    `snapshot`.
    """

    def __init__(self, roots: list[Any]) -> None:
        self.roots = roots
        self.scan()

    def scan(self) -> None:
        """Find the mutable state that is reachable from the roots, and take a snapshot of it."""
        self.readers: list[tuple[str, Callable[[], Any]]] = []  # each returns a shallow copy
        # Readers of attributes, which are compared only if some code can assign attributes.
        self.namespaces: list[tuple[str, Callable[[], Any]]] = []
        # Whether some code may bypass `frozen=True`, as with `object.__setattr__`, and whether any
        # assigns or deletes an attribute.
        self.can_unfreeze = self.sets_attributes = False
        self.is_deterministic = True
        self.calls = 0  # counted by `should_repeat`
        queue = [(getattr(root, "__name__", type(root).__name__), root) for root in self.roots]
        visited = set()
        for name, value in queue:  # the queue grows during the loop
            if type(value) not in SCALARS and id(value) not in visited:
                visited.add(id(value))
                queue += self.visit(name, value)
                self.is_deterministic &= is_predictable(value)
        # Unless some code can assign attributes, comparing them would be wasted time.
        if self.sets_attributes or self.can_unfreeze:
            self.readers += self.namespaces
        self.snapshot = [read() for _, read in self.readers]

    def visit(self, name: str, value: Any) -> Iterator[tuple[str, Any]]:
        """Watch a value if it can change, and yield its named parts."""
        if isinstance(value, FunctionType):
            yield name, getattr(value, "__wrapped__", None)
            if is_user_code(value):
                yield from self.visit_function(value)
        elif isinstance(value, type | ModuleType):
            if value in self.roots or is_user_code(value):
                yield from self.visit_namespace(value)
        elif isinstance(value, list | set | deque | bytearray):
            self.readers.append((name, partial(list, value)))
            yield from ((name, part) for part in value)
        elif isinstance(value, dict):
            self.readers.append((name, partial(dict, value)))
            yield from ((name, part) for part in value.values())
        elif isinstance(
            value, tuple | frozenset | CellType | MethodType | property | staticmethod | classmethod
        ):
            yield from ((name, part) for part in get_referents(value) if not is_metadata(part))
        elif isinstance(value, partial | cached_property):
            yield from ((name, getattr(value, part, None)) for part in ("func", "args", "keywords"))
        elif isinstance(value, SimpleNamespace) or is_user_code(type(value)):
            yield name, type(value)
            if not isinstance(value, Enum):
                self.namespaces.append((name, partial(attributes, value)))
                yield from ((f"{name}.{key}", part) for key, part in attributes(value).items())

    def visit_namespace(self, owner: type | ModuleType) -> Iterator[tuple[str, Any]]:
        """Watch the attributes of a class or module, and yield a class's named bases and members.

        A module's members are not yielded: `visit_function` follows only those that code names.
        """
        if is_standard(owner):
            return
        self.namespaces.append((f"an attribute of {owner.__name__}", partial(public_values, owner)))
        if isinstance(owner, type):
            yield from ((base.__name__, base) for base in owner.__bases__)
            for key, member in vars(owner).items():
                # Names such as `__doc__`, Enum's `_member_map_` and this one of NamedTuple are
                # metadata.
                is_internal = key[0] == key[-1] == "_" or key == "_field_defaults"
                if isinstance(member, FunctionType) or not is_internal:
                    yield f"{owner.__name__}.{key}", member

    def visit_function(self, function: FunctionType) -> Iterator[tuple[str, Any]]:
        """Watch the variables that a function assigns, and yield the values it can reach."""
        code = function.__code__
        scope = function.__globals__
        if code.co_qualname != function.__qualname__ and function.__name__.startswith("__"):
            return  # generated by @dataclass
        used = operands(code)
        names = {name for _, name in used}
        # A frozen class's constructor may use `object.__setattr__` on its own new instance.
        self.can_unfreeze |= code.co_name not in CONSTRUCTORS and bool(names & UNFREEZING_NAMES)
        cells = dict(zip(code.co_freevars, function.__closure__ or (), strict=True))
        for operation, name in sorted(used):
            is_builtin = operation == "LOAD_GLOBAL" and name not in scope
            # The scan cannot vouch for a local import, or for a built-in such as `id` or `open`.
            if operation in UNSCANNED_LOADS or (is_builtin and not is_pure_builtin(name)):
                self.is_deterministic = False
            if operation in ("STORE_ATTR", "DELETE_ATTR"):
                self.sets_attributes = True
            elif operation in ("STORE_GLOBAL", "DELETE_GLOBAL"):
                self.readers.append((name, partial(scope.get, name)))
            elif operation == "STORE_DEREF" and name in cells:
                self.readers.append((name, partial(get_referents, cells[name])))
            elif operation in ("LOAD_GLOBAL", "IMPORT_NAME"):
                value = (scope if operation == "LOAD_GLOBAL" else sys.modules).get(name)
                yield name, value
                if isinstance(value, ModuleType) and is_user_code(value):
                    yield from ((f"{name}.{key}", vars(value).get(key)) for key in sorted(names))
        yield from cells.items()
        self.namespaces.append(
            (f"an attribute of {code.co_name}", partial(public_values, function))
        )
        yield f"an attribute of {code.co_name}", tuple(public_values(function))
        for default in (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()):
            yield f"a default argument of {code.co_name}", default

    def should_repeat(self) -> bool:
        """Count a call, and return whether it must run twice to show that it is deterministic.

        Code that the scan has cleared is still sampled, in case a global was rebound since.
        """
        self.calls = calls = self.calls + 1
        return not (self.is_deterministic and calls > REPEATED_CALLS and calls % REPEAT_INTERVAL)

    def changed(self) -> str | None:
        """Return the name of something that has changed since the last scan."""
        for (name, read), before in zip(self.readers, self.snapshot, strict=True):
            if (now := read()) is not before and now != before:
                return name
        return None


def is_predictable(value: Any) -> bool:
    """Return whether a value is deterministic, provided that the parts that the scan visits are."""
    if isinstance(value, type) and is_user_code(value):
        return has_pure_defaults(value)
    definition = value if isinstance(value, FunctionType) else type(value)
    return is_user_code(definition) or is_pure_library_value(value)


def is_metadata(part: Any) -> bool:
    """Return whether this is the attribute dictionary of a static or class method."""
    return type(part) is dict and "__qualname__" in part


@lru_cache(1024)
def shared_state_of(*serials: str) -> ReachableState:
    """Return the mutation watcher for the classes and functions in an encoded value.

    `serials` are their serial numbers in order of occurrence. Caching by that sequence spares most
    calls the construction of a set.
    """
    return shared_state(frozenset(serials))


@lru_cache(1024)
def shared_state(serials: frozenset[str]) -> ReachableState:
    """Return the mutation watcher for the objects with these `identity` serial numbers."""
    return ReachableState([referents[serial] for serial in sorted(serials)])


class MutationGuard:
    """Records the state before a handler is called; `verify` compares it afterwards."""

    __slots__ = ("arguments", "encoding", "is_needed", "node", "node_encoding", "shared")

    def __init__(self, node: Any, arguments: tuple[Any, ...]) -> None:
        """Record the encodings (see `identity`) of a node and of a handler's arguments.

        The serial numbers in an encoding identify the classes and functions in the value. `shared`
        watches the globals and containers that those can reach. `is_needed` is False if nothing can
        change, so that `verify` may be skipped.
        """
        self.node = node
        self.arguments = arguments
        self.node_encoding = node_encoding = node_identity(node)
        self.encoding = encoding = node_encoding + encode_tuple(arguments)
        self.shared = shared = shared_state_of(*SERIAL.findall(encoding))
        if shared.readers and shared.changed():  # by the caller, between two checks
            shared.scan()
        self.is_needed = shared.can_unfreeze or bool(shared.readers) or MUTABLE in encoding

    def verify(self, where: object) -> None:
        """Raise ModelError, naming the call `where`, if the node, input or shared state changed."""
        shared = self.shared
        # Cached encodings assume that frozen values never change, which this code may violate.
        if shared.can_unfreeze:
            clear_cache()
        # Otherwise the node and input are immutable, and need not be encoded again.
        if shared.can_unfreeze or MUTABLE in self.encoding:
            if node_identity(self.node) != self.node_encoding:
                raise ModelError(
                    f"{where} mutates its node; use @dataclass(frozen=True) with immutable fields,"
                    " and return replace(self, ...)"
                )
            if self.node_encoding + identity(self.arguments) != self.encoding:
                raise ModelError(f"{where} mutates its input; build a new value instead")
        if shared.readers and (name := shared.changed()):
            raise ModelError(
                f"{where} mutates shared state ({name}); keep it in a field of the node, or use"
                " functools.cache if it is a cache"
            )
