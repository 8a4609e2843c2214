"""Replace a function for every reference to it, and not just under its name.

A stub replaces an attribute of a module. That misses `default_factory=time.time`, a default
argument, and the schema of a pydantic model, all of which took the function during an import. So
for the length of a step, the function object itself is changed to call another.

`nodes/guards/interception.py` does so for the barrier. It cannot serve here: it passes no keywords,
as in `now(tz=UTC)`, has no way to return None, and would slow down the checker's own clocks.
"""

from __future__ import annotations

import ctypes
import gc
from collections.abc import Callable, Mapping
from functools import cache
from types import CodeType, FunctionType
from typing import Any, NamedTuple

FASTCALL_WITH_KEYWORDS = 0x80 | 0x02  # CPython's METH_FASTCALL and METH_KEYWORDS
# The fields of a `PyCFunctionObject` after its header.
Fields = ctypes.c_size_t * 5
DEFINITION, OWNER, MODULE, WEAK_REFERENCES, VECTORCALL = range(5)
new_function = ctypes.PYFUNCTYPE(ctypes.py_object, *[ctypes.c_void_p] * 3)(
    ("PyCFunction_NewEx", ctypes.pythonapi)
)
type_modified = ctypes.PYFUNCTYPE(None, ctypes.py_object)(("PyType_Modified", ctypes.pythonapi))


class MethodDefinition(ctypes.Structure):
    """CPython's `PyMethodDef`."""

    _fields_ = (
        ("name", ctypes.c_char_p),
        ("function", ctypes.c_void_p),
        ("flags", ctypes.c_int),
        ("doc", ctypes.c_char_p),
    )


class Change(NamedTuple):
    """`assign(owner, key, value)` makes a change with `new`, and undoes it with `old`."""

    assign: Callable[[Any, Any, Any], None]
    owner: Any
    key: Any
    old: Any
    new: Any


def fields_of(function: object) -> Any:
    return Fields.from_address(id(function) + object.__basicsize__)


def unredirected(function: object) -> Any:
    """Return a copy of a C function, which stays as it is."""
    return new_function(*fields_of(function)[:WEAK_REFERENCES])


@cache
def forwarding_definition(name: str) -> MethodDefinition:
    """Return a C method that calls its own `self`, with all arguments."""
    call = ctypes.cast(ctypes.pythonapi.PyObject_Vectorcall, ctypes.c_void_p)
    return MethodDefinition(name.encode(), call, FASTCALL_WITH_KEYWORDS, None)


def native_change(function: Any, replacement: Callable[..., Any]) -> Change:
    """Make a function object that is written in C call `replacement`, which is never freed."""
    fields = fields_of(function)
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(replacement))  # the reference that `fields` gets
    definition = ctypes.addressof(forwarding_definition(function.__name__))
    model = new_function(definition, id(replacement), None)
    old = fields[DEFINITION], fields[OWNER], fields[VECTORCALL]
    new = definition, id(replacement), fields_of(model)[VECTORCALL]
    return Change(write_fields, function, fields, old, new)


def write_fields(_function: object, fields: Any, values: tuple[int, int, int]) -> None:
    # One statement without a call, so that no other thread or signal handler sees a mixture.
    fields[DEFINITION], fields[OWNER], fields[VECTORCALL] = values


def class_change(kind: type, members: Mapping[str, object]) -> Change:
    """Replace members of a class that is written in C, and so may refuse `setattr`."""
    [namespace] = gc.get_referents(vars(kind))
    old = {name: namespace[name] for name in members}
    return Change(write_members, kind, namespace, old, members)


def write_members(kind: type, namespace: dict[str, object], members: Mapping[str, object]) -> None:
    namespace.update(members)
    type_modified(kind)


def forward(*arguments: Any, **options: Any) -> Any:
    target: Any = "replacement"
    return target(*arguments, **options)


def code_change(function: FunctionType, replacement: Callable[..., Any]) -> Change:
    """Make a Python function without a closure call `replacement(original, *arguments)`."""
    code = function.__code__
    original = FunctionType(code, function.__globals__, None, function.__defaults__)
    original.__kwdefaults__ = function.__kwdefaults__

    def call(*arguments: Any, **options: Any) -> Any:
        return replacement(original, *arguments, **options)

    constants = [call if each == "replacement" else each for each in forward.__code__.co_consts]
    new: CodeType = forward.__code__.replace(
        co_consts=tuple(constants), co_name=code.co_name, co_qualname=code.co_qualname
    )
    return Change(setattr, function, "__code__", code, new)
