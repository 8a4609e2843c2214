"""Find, from its bytecode, which fields of a node a property can read.

The analysis is conservative. If the node is used for anything but reading an attribute, such as
passing it to another function, the result is None: all of it may matter.
"""

from __future__ import annotations

from collections.abc import Iterator
from dis import get_instructions, hasfree, haslocal
from functools import partial
from inspect import getattr_static
from itertools import pairwise
from types import CodeType, FunctionType
from typing import Any

REFLECTION = {"locals", "vars", "eval", "exec", "super", "f_locals", "__self__", "__closure__"}
FIELD_DESCRIPTORS = ("member_descriptor", "_tuplegetter")  # of __slots__ and NamedTuple


class Escapes(Exception):
    """The node is used as a whole."""


def fields_read(function: Any, parameter: str, kind: Any) -> tuple[str, ...] | None:
    """Return the attributes that `function` may read from an argument of class `kind`."""
    function = function.func if type(function) is partial else function
    if hasattr(kind, "__getattr__") or isinstance(kind.__getattribute__, FunctionType):
        return None
    fields, visited = set(), set()
    try:
        names = [*attributes_used(function, parameter)]
        for name in names:  # the list grows during the loop
            if name in visited:
                continue
            visited.add(name)
            member = getattr_static(kind, name, None)
            if isinstance(member, FunctionType | property):
                names += attributes_used(getattr(member, "fget", member))
            elif hasattr(member, "__get__") and type(member).__name__ not in FIELD_DESCRIPTORS:
                return None
            fields.add(name)  # an instance attribute may shadow a method
    except Escapes:
        return None
    return tuple(sorted(fields))


def attributes_used(function: Any, parameter: str | None = None) -> Iterator[str]:
    """Yield the attributes read from a parameter, by default the first. Raises Escapes."""
    if type(function) is not FunctionType:
        raise Escapes
    code = function.__code__
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    if parameter is None and code.co_argcount:
        parameter = parameters[0]
    if parameter is None or parameter not in parameters:
        raise Escapes
    return attributes_in(code, parameter)


def attributes_in(code: CodeType, variable: str) -> Iterator[str]:
    """Yield the attributes read from a variable, also by nested functions. Raises Escapes."""
    if REFLECTION.intersection(code.co_names):
        raise Escapes
    is_cell = variable in code.co_cellvars + code.co_freevars
    instructions = (op for op in get_instructions(code) if op.opname != "EXTENDED_ARG")
    for op, following in pairwise(instructions):
        # From Python 3.13 on, one instruction may name two variables.
        names = op.argval if isinstance(op.argval, tuple) else (op.argval,)
        if op.opcode not in (*haslocal, *hasfree) or variable not in names:
            continue
        if is_cell and "DEREF" not in op.opname:
            continue  # it builds a closure, which is analyzed below
        is_last_load = "LOAD" in op.opname and variable not in names[:-1]
        if not is_last_load or following.opname not in ("LOAD_ATTR", "LOAD_METHOD"):
            raise Escapes
        yield following.argval
    for nested in code.co_consts:
        if isinstance(nested, CodeType) and variable in nested.co_freevars:
            yield from attributes_in(nested, variable)
