"""Rewrite bytecode so that an object of ours decides `is`, an operator that Python cannot overload.

The checker uses this when the user's code compares nodes with `is`. `a is b` becomes `(a, b) in
test`, and `a is not b` becomes `(a, b) not in test`. The later instructions move, so the jumps, the
line table and the exception table are rebuilt.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dis import EXTENDED_ARG, Bytecode, Instruction, get_instructions, hasjrel, opmap
from itertools import accumulate, pairwise
from types import CodeType
from typing import Any

from roamcheck.nodes.errors import ModelError

from .bytecode import CONSTANT_LOADS

LINE_ONLY = 13  # kinds of entry in a line table
NO_LINE = 15
MAX_ENTRY_UNITS = 8  # a unit is two bytes: an instruction, a prefix or a cache
# Every jump's argument takes this many bytes, so moving code never changes a jump's own size.
JUMP_BYTES = 2


def redirect_is(code: CodeType, test: Container[tuple[Any, Any]]) -> CodeType:
    """Return a copy of `code` in which `test` decides `is`, also in nested functions.

    Returns `code` itself if there is nothing to rewrite. Raises ModelError if the new jumps and
    exception handlers do not disassemble as intended.
    """
    constants = [redirect_is(c, test) if type(c) is CodeType else c for c in code.co_consts]
    if any(new is not old for new, old in zip(constants, code.co_consts, strict=True)):
        code = code.replace(co_consts=tuple(constants))
    if opmap["IS_OP"] not in code.co_code[::2]:  # `dis` is slow on libraries
        return code
    ops = [*get_instructions(code)]
    # Skip a comparison with a literal, as in `x is None`, since a literal is never a node.
    sites = {
        op.offset
        for previous, op in pairwise(ops)
        if op.opname == "IS_OP" and (previous.opname not in CONSTANT_LOADS or op.is_jump_target)
    }
    if not sites:
        return code
    chunks = [
        membership_test(len(constants), op.arg or 0) if op.offset in sites else assemble(op)
        for op in ops
    ]
    starts = [0, *accumulate(map(len, chunks))]
    moved = dict(zip([*(op.offset for op in ops), len(code.co_code)], starts, strict=True))
    for index, op in enumerate(ops):
        if op.opcode in hasjrel:
            # The opcode itself comes after the prefix.
            position = moved[op.offset] + 2 * (JUMP_BYTES - 1)
            growth = abs(moved[op.argval] - position) - abs(op.argval - op.offset)
            jump = instruction(op.opcode, (op.arg or 0) + growth // 2, JUMP_BYTES)
            chunks[index] = jump + chunks[index][len(jump) :]
    result = code.replace(
        co_code=b"".join(chunks),
        co_consts=(*constants, test),
        co_linetable=bytes(line_table(code.co_firstlineno, ops, chunks)),
        co_exceptiontable=bytes(exception_table(code, moved)),
    )
    # Wrong bytecode could crash the interpreter, so it is read back first.
    if control_flow(result, {start: start for start in starts}) != control_flow(code, moved):
        raise ModelError(f"{code.co_name}: this Python cannot compare nodes with `is`; use names")
    return result


def instruction(opcode: int, argument: int, width: int = 1) -> bytes:
    """Return an instruction whose argument has at least `width` bytes, without its caches."""
    *high, low = argument.to_bytes(max(width, (argument.bit_length() + 7) // 8), "big")
    return bytes([*(byte for part in high for byte in (EXTENDED_ARG, part)), opcode, low])


def caches(op: Instruction) -> bytes:
    """Return the blank inline cache that must follow the instruction `op`."""
    return bytes(op.end_offset - op.cache_offset)


def assemble(op: Instruction) -> bytes:
    """Return an unchanged instruction with its prefixes and caches."""
    if op.opcode == EXTENDED_ARG:  # it is written with the instruction that it belongs to
        return b""
    width = JUMP_BYTES if op.opcode in hasjrel else 1
    return instruction(op.opcode, op.arg or 0, width) + caches(op)


def membership_test(constant: int, is_negated: int) -> bytes:
    """Return bytecode for `(a, b) in co_consts[constant]`, with `a` and `b` on top of the stack."""
    sample = compile("a in b", "", "eval")
    contains = next(op for op in get_instructions(sample) if op.opname == "CONTAINS_OP")
    return (
        instruction(opmap["BUILD_TUPLE"], 2)
        + instruction(opmap["LOAD_CONST"], constant)
        + instruction(contains.opcode, is_negated)
        + caches(contains)
    )


def digits(number: int) -> list[int]:
    """Return the digits of a number in base 64, the lowest first."""
    return [number >> shift & 63 for shift in range(0, number.bit_length() or 1, 6)]


def continued(parts: list[int]) -> list[int]:
    """Return the digits with the continuation bit, 64, set on all but the last."""
    return [part | 64 for part in parts[:-1]] + parts[-1:]


def line_table(line: int, ops: list[Instruction], chunks: list[bytes]) -> Iterator[int]:
    """Yield the bytes of a line table that gives each chunk its instruction's source line.

    `line` is the first line of the code.
    """
    for op, chunk in zip(ops, chunks, strict=True):
        new_line = op.positions.lineno if op.positions else None
        kind = NO_LINE if new_line is None else LINE_ONLY
        for remaining in range(len(chunk) // 2, 0, -MAX_ENTRY_UNITS):
            yield 128 | kind << 3 | min(remaining, MAX_ENTRY_UNITS) - 1
            if new_line is not None:
                # The lowest bit is the sign.
                yield from continued(digits(abs(new_line - line) << 1 | (new_line < line)))
                line = new_line


def exception_table(code: CodeType, moved: dict[int, int]) -> Iterator[int]:
    """Yield the bytes of the code's exception table, with each offset translated by `moved`."""
    bytecode: Any = Bytecode(code)
    for entry in bytecode.exception_entries:
        start = moved[entry.start] // 2
        length = moved[entry.end] // 2 - start
        numbers = start, length, moved[entry.target] // 2, entry.depth << 1 | entry.lasti
        first, *rest = (part for number in numbers for part in continued(digits(number)[::-1]))
        yield first | 128  # marks the start of an entry
        yield from rest


def control_flow(code: CodeType, moved: dict[int, int]) -> list[tuple[Any, ...]]:
    """List the code's jumps and exception handlers, to compare them before and after a rewrite.

    Offsets are translated by `moved`, and each jump has its source line.
    """
    bytecode: Any = Bytecode(code)
    jumps = [
        (op.opname, moved.get(op.argval), op.positions.lineno)
        for op in bytecode
        if op.opcode in hasjrel
    ]
    handlers = [
        (moved.get(e.start), moved.get(e.end), moved.get(e.target), e.depth, e.lasti)
        for e in bytecode.exception_entries
    ]
    return [*jumps, *handlers]
