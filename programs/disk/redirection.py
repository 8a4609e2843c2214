"""Let a C function of the interpreter run other code for a while, under whatever name it is called.

A stub replaces a name, and so misses `from os import replace` in the standard library, a default
argument and a `partial`. The diversions of the barrier see all these, but get no keywords and
cannot return None. So this changes the function object itself, which all its references share.

Such an object has a C function and a first argument for it, usually its module. Here they become
`PyObject_Vectorcall`, which calls its first argument, and a stand-in for the module.
"""

from __future__ import annotations

import ctypes
from collections import deque
from collections.abc import Callable, Iterable
from ctypes import c_char, c_int, c_void_p, py_object
from operator import setitem
from types import BuiltinFunctionType, ModuleType
from typing import Any

FAST_CALL_WITH_KEYWORDS = 0x82  # CPython's METH_FASTCALL | METH_KEYWORDS
WORD = ctypes.sizeof(c_void_p)
# The fields of a function object follow its header: the definition, the first argument, the
# module's name, the weak references, and the entry that suits the definition's flags.
TARGET = slice(0, 2 * WORD)
ENTRY = slice(4 * WORD, 5 * WORD)
new_function = ctypes.PYFUNCTYPE(py_object, c_void_p, py_object, py_object)(
    ("PyCFunction_NewEx", ctypes.pythonapi)
)


class Definition(ctypes.Structure):
    """CPython's PyMethodDef."""

    _fields_ = (("name", c_void_p), ("code", c_void_p), ("flags", c_int), ("doc", c_void_p))


def fields_of(function: object) -> memoryview:
    memory = (c_char * ENTRY.stop).from_address(id(function) + object.__basicsize__)
    return memoryview(memory).cast("B")


def definition_of(function: object) -> int:
    return fields_of(function).cast("P")[0]


def copy_of(function: Any) -> Any:
    """Return a function that does the same, and is never redirected."""
    if type(function) is not BuiltinFunctionType:  # without the extension, the barrier wraps some
        return function
    return new_function(definition_of(function), function.__self__, function.__module__)


class Redirections:
    """A context in which a call of each function runs its replacement, if `applies()`.

    `applies` runs in any thread, two frames above the one that makes the call.
    """

    def __init__(self, pairs: Iterable[tuple[Any, Any]], applies: Callable[[], bool]) -> None:
        self.memory: list[memoryview] = []
        self.places: list[slice] = []
        self.original: list[bytes] = []
        self.redirected: list[bytes] = []
        self.depth = 0
        for function, replacement in pairs:
            if type(function) is BuiltinFunctionType:
                self.add(function, stand_in(copy_of(function), replacement, applies))

    def add(self, function: BuiltinFunctionType, target: ModuleType) -> None:
        definition = Definition.from_buffer_copy(Definition.from_address(definition_of(function)))
        definition.code = ctypes.cast(ctypes.pythonapi.PyObject_Vectorcall, c_void_p)
        definition.flags = FAST_CALL_WITH_KEYWORDS
        template = new_function(ctypes.addressof(definition), target, None)
        # The collector takes the function's pointer for a reference, which must have been counted.
        for each in (definition, target):
            ctypes.pythonapi.Py_IncRef(py_object(each))
        memory = fields_of(function)
        for place in (TARGET, ENTRY):
            if memory[place] != fields_of(template)[place]:
                self.memory.append(memory)
                self.places.append(place)
                self.original.append(bytes(memory[place]))
                self.redirected.append(bytes(fields_of(template)[place]))

    def __enter__(self) -> None:
        self.depth += 1
        self.write(self.redirected)

    def __exit__(self, *_: object) -> None:
        self.depth -= 1
        if not self.depth:
            self.write(self.original)

    def write(self, contents: list[bytes]) -> None:
        # No bytecode runs in between, so no other thread sees a function half changed.
        deque(map(setitem, self.memory, self.places, contents), maxlen=0)  # type: ignore[arg-type]


def stand_in(original: Any, replacement: Any, applies: Callable[[], bool]) -> ModuleType:
    """Return a module that can be called. A function of anything else would look like a method."""

    class StandIn(ModuleType):
        # A method would leave its frame on the stack, from which the barrier tells who is calling.
        @property
        def __call__(self) -> Any:
            return replacement if applies() else original

    return StandIn(__name__)
