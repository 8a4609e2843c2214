"""Tell the C threads that work for the model from those of its host, such as a pytest fixture's.

Such a thread has no Python stack to say for whom it dials. So two other questions decide.

Has the model started it? Linux records no parent of a thread, but a thread inherits its *timer
slack*, the nanoseconds by which a sleep may end late. A check marks its own thread with an unusual
value, and thereby all that descend from it.

Can the model hand it work? One store to memory may do that, and no hook sees it. So every library
counts that the model's code and data lead to. To count too many stops a thread with a warning,
whereas to count too few would let the model dial.
"""

from __future__ import annotations

import ctypes
import gc
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FunctionType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import global_names, imports, nested_code
from roamcheck.nodes.analysis.origins import (
    Origin,
    is_user_code,
    module_origin,
    origin_of,
    top_level,
)
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.inspection import is_a, own_dict, stored_attribute

from .linkage import LIBC
from .reachability import DYNAMIC_IMPORT, REFLECTION
from .watches import ATOMS

PR_SET_TIMERSLACK = 29
PR_GET_TIMERSLACK = 30
MARKS = range(50_001, 60_000)  # just above Linux's default
HEAP_TYPE = 1 << 9  # in `type.__flags__`


def own_mark() -> int:
    return int(LIBC.prctl(PR_GET_TIMERSLACK, 0, 0, 0, 0))


@contextmanager
def marked(mark: int) -> Iterator[bool]:
    """Mark this thread and those that it starts. Yield whether the system has allowed that."""
    former = own_mark()
    try:
        LIBC.prctl(PR_SET_TIMERSLACK, ctypes.c_long(mark), 0, 0, 0)
        yield own_mark() == mark
    finally:
        LIBC.prctl(PR_SET_TIMERSLACK, ctypes.c_long(former), 0, 0, 0)


def python_threads() -> set[str]:
    threads = threading.enumerate()  # a C thread that has called Python may be there as a dummy
    return {str(each.native_id) for each in threads if type(each) is not threading._DummyThread}


def reachable_addresses(model: object) -> set[int]:
    """Return the pointers in the C objects that a model leads to, whichever binding made them.

    Unlike `Scan`, this runs and imports nothing, enters what is harmless or sealed, and leaves out
    what a node has stubbed. Raises LookupError if the model imports code that is not loaded yet.
    """
    addresses: set[int] = set()
    visited: dict[tuple[int, frozenset[str]], object] = {}
    queue: list[tuple[Any, frozenset[str]]] = [(model, frozenset())]
    while queue:
        value, stubs = queue.pop()
        kind = type(value)
        if kind in ATOMS or (id(value), stubs) in visited:
            continue
        visited[id(value), stubs] = value
        is_class = issubclass(kind, type)
        owner: Any = value if is_class else kind
        origin = module_origin(getattr(owner, "__module__", None))
        if origin is Origin.DIAGNOSTIC:
            continue
        if is_class and not value.__flags__ & HEAP_TYPE:  # it lies within its library
            addresses.add(id(value))
        elif origin.is_checked or callable(value) or kind is ModuleType or is_c_data(kind):
            words = kind.__basicsize__ // ctypes.sizeof(ctypes.c_uint64)
            addresses.update((ctypes.c_uint64 * words).from_address(id(value)))
        if not stubs and issubclass(owner, Node) and is_a(stored_attribute(owner, "stubs"), dict):
            stubs = frozenset(owner.stubs)
        parts: list[object]
        if kind is FunctionType:
            parts = [value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value)]
            parts += named_values(value, stubs)
        elif issubclass(kind, ModuleType):
            parts = [own_dict(value)] if origin_of(own_dict(value)).is_checked else []
        elif is_class and not origin.is_checked and not is_user_code(value):
            parts = []
        else:
            parts = [kind, *gc.get_referents(value)]
        queue += [(part, stubs) for part in parts if part is not sys.modules]
    return addresses


def is_c_data(kind: type) -> bool:
    return ctypes.Structure.__base__ in kind.__mro__


def named_values(function: FunctionType, stubs: frozenset[str]) -> Iterator[object]:
    """Yield the globals that a function under test names, and the members of modules."""
    namespace = function.__globals__
    if not (origin := origin_of(namespace)).is_checked:
        return
    codes = [*nested_code(function.__code__)]
    names = {name for code in codes for name in code.co_names}
    values = members(namespace, {name for code in codes for name in global_names(code)}, stubs)
    for name, _, level in (each for code in codes for each in imports(code)):
        package = str(namespace.get("__package__")).rsplit(".", level - 1)[0] if level else ""
        name = f"{package}.{name}".strip(".")
        is_unknown = name not in sys.modules and top_level(name) != "roamcheck"
        if is_unknown and origin is Origin.USER and module_origin(name).is_checked:
            raise LookupError(name)
        values.append(sys.modules.get(name))
    if origin is Origin.USER and names & DYNAMIC_IMPORT:
        values += [sys.modules.get(text) for code in codes for text in code.co_consts]
    if origin is Origin.USER and names & {"globals", "eval", "exec"}:
        yield namespace
    entered = set()
    for value in values:  # which grows
        if not is_a(value, ModuleType) or names & REFLECTION or names.isdisjoint(own_dict(value)):
            yield value
        elif id(value) not in entered and origin_of(own_dict(value)).is_checked:
            entered.add(id(value))
            values += members(own_dict(value), names, stubs)


def members(namespace: dict[str, Any], names: set[str], stubs: frozenset[str]) -> list[Any]:
    module = namespace.get("__name__")
    return [namespace.get(name) for name in names if f"{module}.{name}" not in stubs]
