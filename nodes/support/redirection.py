"""Patch a function in place, so that checked code gets a simulated clock or file system.

Replacing a module's attribute would miss references taken at import time, such as
`default_factory=time.time` or `from os import replace`. So during a step of the model, the function
object itself is changed to call a replacement. All threads see the change, so the replacement must
call the original in any thread that is not running a step.

A C function object holds a pointer to its definition (`PyMethodDef`) and a hidden first argument,
usually its module. The patch points it to `PyObject_Vectorcall`, which calls its first argument,
and stores the replacement as that argument.

`nodes/guards/interception.py` patches the original definition, so it still sees each real call. Its
technique would not do here: it cannot pass keywords, as in `now(tz=UTC)`, or return None.

Invariants:

* Building a `Change` alters no function. Only entering `Redirections` does.
* No Python code runs while a function is half changed.
* Whatever a changed C function points to is never freed.
* The structs are private to CPython, so importing this module fails if their layout differs.
"""

from __future__ import annotations

import ctypes
import gc
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from ctypes import c_char_p, c_int, c_void_p, py_object, pythonapi
from functools import partial
from operator import call, setitem
from types import BuiltinFunctionType, FunctionType
from typing import Any, NamedTuple

from roamcheck.nodes.errors import ModelError

FASTCALL_WITH_KEYWORDS = 0x80 | 0x02  # CPython's METH_FASTCALL and METH_KEYWORDS
# The fields of a `PyCFunctionObject` after its header.
Fields = ctypes.c_size_t * 5
DEFINITION, OWNER, MODULE, WEAK_REFERENCES, VECTORCALL = range(5)
new_function = ctypes.PYFUNCTYPE(py_object, c_void_p, c_void_p, c_void_p)(
    ("PyCFunction_NewEx", pythonapi)
)
type_modified = ctypes.PYFUNCTYPE(None, py_object)(("PyType_Modified", pythonapi))


class Definition(ctypes.Structure):
    """CPython's `PyMethodDef`."""

    _fields_ = (("name", c_char_p), ("code", c_void_p), ("flags", c_int), ("doc", c_void_p))


class Change(NamedTuple):
    """The calls that apply one patch, and those that undo it. No call runs Python code."""

    make: list[Callable[[], object]]
    undo: list[Callable[[], object]]
    owner: object = None  # keeps alive the memory that the calls write to


class Redirections:
    """A reentrant context manager that applies `changes` on entry, and undoes them on exit."""

    def __init__(self, changes: Iterable[Change]) -> None:
        self.changes = [*changes]  # keeps their owners alive
        self.make = [each for change in self.changes for each in change.make]
        self.undo = [each for change in self.changes for each in change.undo]
        self.depth = 0  # the number of nested entries; only the last exit undoes the changes
        self.is_held = False  # whether `held` keeps the changes applied

    @contextmanager
    def held(self) -> Iterator[None]:
        """Keep the changes applied across many steps. Applying them is as slow as a simple step."""
        with self:
            was_held, self.is_held = self.is_held, True
            try:
                yield
            finally:
                self.is_held = was_held

    def __enter__(self) -> None:
        """Apply the changes, unless `held` has already done so."""
        self.depth += 1
        # The `deque` runs all calls from C, with no bytecode between them. So no thread or signal
        # handler sees a function half changed.
        if not self.is_held:
            deque(map(call, self.make), maxlen=0)

    def __exit__(self, *_: object) -> None:
        """Undo the changes when the outermost context ends."""
        self.depth -= 1
        if not self.depth:
            deque(map(call, self.undo), maxlen=0)


def fields_of(function: object) -> memoryview:
    """Return a writable view of a C function's five pointers, from `DEFINITION` to `VECTORCALL`."""
    return memoryview(Fields.from_address(id(function) + object.__basicsize__)).cast("B").cast("P")


def unredirected(function: Any) -> Any:
    """Return a copy of a C function, through which a replacement can call the original.

    Call this while the function is not redirected, since it copies the current pointers.
    """
    # Return a Python wrapper as it is. Without our C extension, the checker wraps some built-ins to
    # watch their calls.
    if type(function) is not BuiltinFunctionType:
        return function
    return new_function(*fields_of(function)[:WEAK_REFERENCES])


def native_change(function: Any, replacement: object) -> Change:
    """Return the change that makes a C function call `replacement`.

    The function keeps its name and docstring. CPython builds a template function, `model`, from the
    new definition. The change copies the pointers in which `model` differs from `function`.
    """
    fields = fields_of(function)
    definition = Definition.from_buffer_copy(Definition.from_address(fields[DEFINITION]))
    definition.code = ctypes.cast(pythonapi.PyObject_Vectorcall, c_void_p)
    definition.flags = FASTCALL_WITH_KEYWORDS
    # Never free the definition or the replacement. The garbage collector treats the function's
    # pointer as a counted reference, and another thread may still be in the call after the undo.
    for each in (definition, replacement):
        pythonapi.Py_IncRef(py_object(each))
    model = new_function(ctypes.addressof(definition), id(replacement), None)
    new = fields_of(model)
    places = [place for place in (DEFINITION, OWNER, VECTORCALL) if fields[place] != new[place]]
    return Change(
        make=[partial(setitem, fields, place, new[place]) for place in places],
        undo=[partial(setitem, fields, place, fields[place]) for place in places],
        owner=function,
    )


def class_change(kind: type, members: Mapping[str, object]) -> Change:
    """Return a change that replaces members of a C class, which may refuse `setattr`.

    `vars(kind)` is a read-only proxy, but the garbage collector reveals the dict behind it. CPython
    caches look-ups on classes, so it must be told of each change.
    """
    [namespace] = gc.get_referents(vars(kind))
    old = {name: namespace[name] for name in members}
    forget_lookups = partial(type_modified, kind)
    return Change(
        make=[partial(namespace.update, members), forget_lookups],
        undo=[partial(namespace.update, old), forget_lookups],
    )


def attribute_change(owner: object, name: str, value: object) -> Change:
    """Return a change that sets an attribute. Undoing it restores the value that it has now."""
    assign = partial(setattr, owner, name)
    return Change([partial(assign, value)], [partial(assign, getattr(owner, name))])


def forward(*arguments: Any, **options: Any) -> Any:
    """Call `target`. This is a template, in which `code_change` replaces the string by a function.

    The code will run with another function's globals and no closure, so it can reach its target
    only through a constant.
    """
    target: Any = "replacement"
    return target(*arguments, **options)


def code_change(function: FunctionType, replacement: Callable[..., Any]) -> Change:
    """Return a change that makes a Python function call `replacement(original, *arguments)`.

    `function` must have no closure. It gets the code of `forward`, under its own name. `original`
    is a new function with the old code.
    """
    code = function.__code__
    original = FunctionType(code, function.__globals__, None, function.__defaults__)
    original.__kwdefaults__ = function.__kwdefaults__

    def replace(*arguments: Any, **options: Any) -> Any:
        return replacement(original, *arguments, **options)

    constants = [replace if each == "replacement" else each for each in forward.__code__.co_consts]
    new = forward.__code__.replace(
        co_consts=tuple(constants), co_name=code.co_name, co_qualname=code.co_qualname
    )
    return attribute_change(function, "__code__", new)


def has_known_layout() -> bool:
    """Return whether this Python lays out its C functions as this module assumes.

    The last test redirects a private copy of `abs`. Each test makes the next one safe to run.
    """
    # Without the GIL, another thread could see a function half changed.
    if not sys._is_gil_enabled():
        return False
    if BuiltinFunctionType.__basicsize__ != object.__basicsize__ + ctypes.sizeof(Fields):
        return False
    fields = fields_of(abs)
    if (fields[OWNER], fields[MODULE]) != (id(abs.__self__), id(abs.__module__)):  # type: ignore[attr-defined]
        return False
    sample = unredirected(abs)
    if fields_of(sample)[WEAK_REFERENCES] or fields_of(sample)[VECTORCALL] != fields[VECTORCALL]:
        return False
    known = Definition.from_address(fields_of(sorted)[DEFINITION])
    if (known.name, known.flags) != (b"sorted", FASTCALL_WITH_KEYWORDS):
        return False
    with Redirections([native_change(sample, dict)]):
        redirected = sample({"a": 1}, b=2)
    return bool(redirected == {"a": 1, "b": 2} and sample(-1) == 1)


if not has_known_layout():
    raise ModelError(
        "a Program cannot be checked on this build of Python, nor can a node that reads a clock;"
        " use CPython with a GIL"
    )
