"""Trace a program's bytecode instructions with `sys.settrace`, to see how it uses the time.

Python has only one trace function. So events are also passed to the previous trace function, which
may belong to a debugger, coverage.py or an enclosing call of `tracing`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, NamedTuple

Tracer = Callable[[FrameType, str, Any], Any]
# The checker enters user code through these functions, so frames further out are not traced.
ENTRIES = ("Program._step", "Program._construct", "PropertyClocks.call")


class FrameWatch(NamedTuple):
    observe: Tracer  # gets all events of the frame, other than lines
    needs_instructions: bool


def frame_tracer(watch: FrameWatch, frame: FrameType, other: Tracer | None) -> Tracer:
    """Install and return a trace function for one frame, which serves both `watch` and `other`.

    `other` is the trace function that the frame would otherwise have had.
    """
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

    frame.f_trace = trace  # Python reports instructions only if `f_trace` is set
    # Trace events are slow, so ask only for the events that `watch` or `other` needs.
    frame.f_trace_lines = had_lines and other is not None
    frame.f_trace_opcodes = had_opcodes or watch.needs_instructions
    return trace


@contextmanager
def tracing(
    watch_of: Callable[[FrameType], FrameWatch | None],
    give_up: Callable[[], None],
    has_begun: bool = True,
) -> Iterator[None]:
    """During the block, trace each frame for which `watch_of` returns a watch.

    With `has_begun`, the step's frames that are already running are traced too. `give_up` is called
    if events were missed.

    The previous trace function still gets its events.
    """
    previous: Any = sys.gettrace()

    def trace_call(frame: FrameType, event: str, argument: Any) -> Tracer | None:
        """Pass a new frame to the previous tracer, and add our own if `watch_of` selects it."""
        local: Tracer | None = None
        if previous is not None:
            local = previous(frame, event, argument)
            if sys.gettrace() is not trace_call:  # coverage.py installs itself when it is called
                sys.settrace(trace_call)
        watch = watch_of(frame)
        return local if watch is None else frame_tracer(watch, frame, local)

    frame = sys._getframe() if has_begun else None
    while frame is not None and frame.f_code.co_qualname not in ENTRIES:
        if (watch := watch_of(frame)) is not None:
            frame_tracer(watch, frame, frame.f_trace)
        frame = frame.f_back
    sys.settrace(trace_call)
    try:
        yield
    finally:
        if sys.gettrace() is not trace_call:  # a breakpoint or a stack overflow has ended the watch
            give_up()
        else:
            sys.settrace(previous)
