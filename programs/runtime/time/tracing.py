"""Watch the instructions of a program, and the values that they are about to take.

Python has only one trace function. So that of a debugger, of coverage.py or of `Recorder` gets its
events passed on, and one watch may run within another.

No event shows an instruction's operands, so `Operands` reads them from the frame's stack. A running
frame does not store its stack's height in every version, but the bytecode determines it.
"""

from __future__ import annotations

import ctypes
import dis
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import CodeType, FrameType
from typing import Any, NamedTuple

from roamcheck.nodes.recording import ACTIVE

Tracer = Callable[[FrameType, str, Any], Any]
WORD = ctypes.sizeof(ctypes.c_void_p)
TAG_BITS = 3  # from Python 3.14, they mark a reference as borrowed, or as no reference at all
# No instruction follows these.
ENDS = {"RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE"}
ENDS |= {"JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT"}
# The target of END_ASYNC_FOR only tells a debugger where the loop began.
JUMPS = {dis.opname[opcode] for opcode in dis.hasjrel} - {"END_ASYNC_FOR"}
# In Python 3.11, the operands of a call are complete at PRECALL.
CALL = "PRECALL" if "PRECALL" in dis.opmap else "CALL"
# The frames beyond these are those of the checker's caller.
ENTRIES = ("Program._step", "Program._construct", "PropertyClocks.call")


# ---- operands ------------------------------------------------------------------------------------


def address_of(frame: FrameType) -> int:
    """Return where the interpreter keeps a frame's data. That pointer follows `f_back`."""
    return ctypes.c_size_t.from_address(id(frame) + object.__basicsize__ + WORD).value


def header_size(first_variable: object) -> int:
    """Return how many words of a frame's data precede its variables, which precede its stack."""
    words = (ctypes.c_size_t * 12).from_address(address_of(sys._getframe()))
    return [word & ~TAG_BITS for word in words].index(id(first_variable))


HEADER = header_size(object())


class Operands(NamedTuple):
    """An instruction, and the height of the stack before it, in words from the frame's start."""

    instruction: dis.Instruction
    height: int

    def read(self, frame: FrameType, count: int) -> list[Any]:
        """Return the top values, from a frame that is about to run this. NULL is left out."""
        start = address_of(frame) + (self.height - count) * WORD
        words = (ctypes.c_size_t * count).from_address(start)
        addresses = [word & ~TAG_BITS for word in words if word & TAG_BITS != TAG_BITS]
        return [ctypes.cast(address, ctypes.py_object).value for address in addresses if address]


def operands_in(
    code: CodeType, is_wanted: Callable[[dis.Instruction], bool]
) -> dict[int, Operands]:
    """Return the wanted instructions, by the `f_lasti` of their trace event."""
    bytecode: Any = dis.Bytecode(code)
    instructions = [*bytecode]
    index_of = {each.offset: index for index, each in enumerate(instructions)}
    base = HEADER + len({*code.co_varnames, *code.co_cellvars}) + len(code.co_freevars)
    heights: dict[int, int] = {}
    pending = [(0, base)]
    for entry in bytecode.exception_entries:  # a handler starts with the error on the stack
        pending.append((index_of[entry.target], base + entry.depth + entry.lasti + 1))
    while pending:
        index, height = pending.pop()
        if index in heights:
            continue
        heights[index] = height
        each = instructions[index]
        if each.opname in JUMPS:
            effect = dis.stack_effect(each.opcode, each.arg, jump=True)
            pending.append((index_of[each.argval], height + effect))
        if each.opname == "RETURN_GENERATOR":  # it resumes with a value, which `dis` may not count
            pending.append((index + 1, height + 1))
        elif each.opname not in ENDS:
            effect = dis.stack_effect(each.opcode, each.arg, jump=False)
            pending.append((index + 1, height + effect))
    found = {}
    for index, height in heights.items():
        if is_wanted(each := instructions[index]):
            found[each.offset] = Operands(each, height)
            while instructions[index - 1].opname == "EXTENDED_ARG":  # which may get the event
                index -= 1
                found[instructions[index].offset] = found[each.offset]
    return found


# ---- trace functions -----------------------------------------------------------------------------


class FrameWatch(NamedTuple):
    observe: Tracer  # gets all events of the frame, other than lines
    needs_instructions: bool


def frame_tracer(watch: FrameWatch, frame: FrameType, other: Tracer | None) -> Tracer:
    """Return the trace function of one frame. `other` is the one that it would have had."""
    had_lines = frame.f_trace_lines
    had_opcodes = frame.f_trace_opcodes
    observe = watch.observe

    def trace(frame: FrameType, event: str, argument: Any) -> None:
        nonlocal other
        if event != "line":
            observe(frame, event, argument)
        if event == "opcode" and not had_opcodes:
            return
        if other is not None:
            other = other(frame, event, argument) or other
        if event == "return":  # a coroutine's frame outlives the step
            frame.f_trace = other
            frame.f_trace_lines = had_lines
            frame.f_trace_opcodes = had_opcodes

    frame.f_trace = trace  # newer versions report instructions only to a frame that has one
    # Events are slow, so ask only for those that somebody needs.
    frame.f_trace_lines = had_lines and other is not None
    frame.f_trace_opcodes = had_opcodes or watch.needs_instructions
    return trace


@contextmanager
def tracing(
    watch_of: Callable[[FrameType], FrameWatch | None], give_up: Callable[[], None]
) -> Iterator[None]:
    """Trace the frames for which `watch_of` has a watch, both running and new.

    The previous trace function still gets its events. If that is the checker's recorder in C, its
    Python counterpart gets them instead. `give_up` is called if some events were missed.
    """
    previous: Any = sys.gettrace()
    recorder = ACTIVE.value  # notes which code the search has reached
    is_native = previous is not None and recorder is not None and previous is recorder.native_tracer
    other: Any = recorder.trace_call if recorder is not None and is_native else previous

    def trace_call(frame: FrameType, event: str, argument: Any) -> Tracer | None:
        """Show a new frame to the previous tracer, and wrap its answer if the frame matters."""
        local: Tracer | None = None
        if other is not None:
            local = other(frame, event, argument)
            if sys.gettrace() is not trace_call:  # coverage.py installs itself when it is called
                sys.settrace(trace_call)
        watch = watch_of(frame)
        return local if watch is None else frame_tracer(watch, frame, local)

    # The step may have begun already.
    frame: FrameType | None = sys._getframe()
    while frame is not None and frame.f_code.co_qualname not in ENTRIES:
        if (watch := watch_of(frame)) is not None:
            frame_tracer(watch, frame, other(frame, "call", None) if is_native else frame.f_trace)
        frame = frame.f_back
    # Python 3.12 reports no instructions at all, unless some frame has asked before `settrace`.
    sys._getframe().f_trace_opcodes = True
    sys.settrace(trace_call)
    try:
        yield
    finally:
        if sys.gettrace() is not trace_call:  # a breakpoint or a stack overflow has ended the watch
            give_up()
        elif is_native:
            previous.install()
        else:
            sys.settrace(previous)
