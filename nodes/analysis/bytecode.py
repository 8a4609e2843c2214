"""Find the globals, attributes and modules that a function's bytecode names."""

from __future__ import annotations

from collections.abc import Iterator
from dis import EXTENDED_ARG, get_instructions, opmap
from functools import lru_cache
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR
from types import CodeType

LOAD_GLOBAL = opmap["LOAD_GLOBAL"]
STORE_ATTR = opmap["STORE_ATTR"]
OTHER_GLOBAL_OPCODES = {opmap[name] for name in ("STORE_GLOBAL", "DELETE_GLOBAL", "LOAD_NAME")}
CONSTANT_LOADS = ("LOAD_CONST", "LOAD_COMMON_CONSTANT")
SUSPENDS = CO_GENERATOR | CO_COROUTINE | CO_ASYNC_GENERATOR  # a call does not yet run the body


def nested_code(code: CodeType) -> Iterator[CodeType]:
    """Yield `code` and the code of the functions and generator expressions inside it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from nested_code(constant)


def global_names(code: CodeType, only_reads: bool = False) -> Iterator[str]:
    """Yield the globals that `code` reads or writes. Avoids `dis`, which is slow on libraries."""
    prefix = 0  # the high bits of the next argument, from EXTENDED_ARG
    for opcode, argument in zip(code.co_code[::2], code.co_code[1::2], strict=True):
        if opcode == LOAD_GLOBAL:
            yield code.co_names[(prefix | argument) >> 1]  # the lowest bit is a flag
        elif opcode in OTHER_GLOBAL_OPCODES and not only_reads:
            yield code.co_names[prefix | argument]
        prefix = (prefix | argument) << 8 if opcode == EXTENDED_ARG else 0


def assigned_attributes(code: CodeType) -> Iterator[str]:
    """Yield the names of the attributes that `code` assigns to."""
    if STORE_ATTR not in code.co_code[::2]:
        return
    prefix = 0
    for opcode, argument in zip(code.co_code[::2], code.co_code[1::2], strict=True):
        if opcode == STORE_ATTR:
            yield code.co_names[prefix | argument]
        prefix = (prefix | argument) << 8 if opcode == EXTENDED_ARG else 0


def imports(code: CodeType) -> Iterator[tuple[str, tuple[str, ...], int]]:
    """Yield the module, the imported members and the relative level of each import statement."""
    if opmap["IMPORT_NAME"] in code.co_code[::2]:
        yield from import_statements(code)


@lru_cache(4096)  # `dis` is slow, and a check scans a library several times
def import_statements(code: CodeType) -> list[tuple[str, tuple[str, ...], int]]:
    steps = [step for step in get_instructions(code) if step.opcode != EXTENDED_ARG]
    # The two instructions before IMPORT_NAME load the level and the members as constants.
    return [
        (step.argval, members.argval or (), level.argval)
        for level, members, step in zip(steps, steps[1:], steps[2:], strict=False)
        if step.opname == "IMPORT_NAME"
    ]


def argument_count(code: CodeType, offset: int) -> int:
    """Return the number of arguments of the call at `offset`, or 0 if it is not known."""
    return code.co_code[offset + 1] if code.co_code[offset] == opmap["CALL"] else 0


@lru_cache(4096)
def enclosing_loops(code: CodeType, offset: int) -> list[list[str]]:
    """Return the operations of each `for` or `while` loop around the instruction at `offset`.

    A loop ends with an instruction that jumps back over `offset`, to its `argval`.
    """
    steps = [*get_instructions(code)]
    # Skip `JUMP_BACKWARD_NO_INTERRUPT`, which belongs to the small loop of each `await`.
    return [
        [step.opname for step in steps if jump.argval <= step.offset < jump.offset]
        for jump in steps
        if "JUMP_BACKWARD" in jump.opname and "NO_INTERRUPT" not in jump.opname
        if jump.argval <= offset < jump.offset
    ]


def is_for_display(code: CodeType) -> bool:
    """Return whether `code` only formats an object for display, or computes annotations."""
    return not {"__repr__", "__str__", "__annotate__"}.isdisjoint(code.co_qualname.split("."))
