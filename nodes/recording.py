"""Record what the steps of a search reach: lines of the user's code, and messages hit by faults.

A `Recorder` is active only while a step asks a node for its reaction. So properties, constructors
and executions on live objects add nothing to it. Memoization hides nothing either, since it records
the first call on each input and outlives the rebuilds of a model.

A line is watched only until it has run once. From Python 3.12, `sys.monitoring` then stops
reporting it. Python 3.11 has only `sys.settrace`, which slows down all code. There, `traced` wraps
just the call of the user's handler, and does nothing once every line has run.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache
from math import inf
from opcode import opmap
from types import CodeType, FrameType, FunctionType
from typing import TYPE_CHECKING, Any, Protocol, TypeVar
from weakref import WeakSet

from roamcheck import native

from .support.per_thread import PerThread

if native.is_built():
    from roamcheck.native import extension
if TYPE_CHECKING:
    from _typeshed import TraceFunction

T = TypeVar("T")
MONITORING: Any = getattr(sys, "monitoring", None)
UNRESERVED_TOOLS = (3, 4)  # the others are for debuggers, coverage, profilers and optimizers
BACKWARD_JUMPS = frozenset(opcode for name, opcode in opmap.items() if "BACKWARD" in name)
# Why a message from one node to another did not arrive as usual.
LINK_DOWN = "link down"
RECEIVER_DOWN = "receiver down"
LOST = "lost"
DUPLICATED = "duplicated"
DIAL_DROPPED = "dial dropped"
# The causes of a partition. A direction's slot holds them as bits, because they heal separately.
BY_MOVE, BY_BUDGET = 1, 2


def blocked_by(causes: int) -> str:
    """Return the reason for a direction that partitions block, given the value of its slot."""
    return f"blocked by {causes}"


class WatchedFunction(Protocol):
    @property
    def code(self) -> CodeType: ...

    @property
    def key(self) -> str:
        """A name that is the same in every process."""

    def line_groups(self) -> Iterable[frozenset[int]]:
        """Return the lines to watch. Those of one group count as executed together."""


class LineWatch:
    """The lines of one function that have yet to run."""

    def __init__(self, recorder: Recorder, function: WatchedFunction) -> None:
        self.recorder = recorder
        self.code = function.code
        self.key = function.key
        self.groups = {line: group for group in function.line_groups() for line in group}
        groups = self.groups
        self.has_loop = not BACKWARD_JUMPS.isdisjoint(self.code.co_code[::2])
        self.horizon = self.last_useful_line()

        def trace(frame: FrameType, event: str, _: object) -> TraceFunction | None:
            if event == "return":
                frame.f_trace = None  # a suspended generator may become part of a state
                return None
            line = frame.f_lineno or 0
            if line in groups and event == "line":
                self.hit(line)
            elif line > self.horizon:
                frame.f_trace = None
                return None
            return trace

        self.trace: TraceFunction = trace

    def last_useful_line(self) -> float:
        """Return the line after which a call cannot get to any that has yet to run."""
        return inf if self.has_loop else max(self.groups, default=0)

    def hit(self, line: int) -> None:
        for each in self.groups.get(line, ()):
            self.recorder.lines.add((self.key, each))
            self.groups.pop(each, None)
        self.horizon = self.last_useful_line()
        if not self.groups:
            self.recorder.watches.pop(id(self.code), None)


class Recorder:
    """What the steps of one check have reached in this process."""

    def __init__(self, functions: Iterable[WatchedFunction]) -> None:
        self.lines: set[tuple[str, int]] = set()  # the executed ones, with their function's key
        self.disturbed: set[tuple[str, str, str]] = set()  # (cause, sender, receiver) of messages
        self.has_gaps = False  # whether lines may have run unobserved
        self.observe_node: Callable[[object], None] | None = None  # if the nodes' code has limits
        watches = (LineWatch(self, function) for function in functions)
        # By address, since code objects compare by value.
        self.watches = {id(watch.code): watch for watch in watches if watch.groups}
        self.monitored: list[CodeType] = []
        self.uses_settrace = monitoring_tool() is None
        find_watch = self.watches.get

        def trace_call(frame: FrameType, event: str, _: object) -> TraceFunction | None:
            watch = find_watch(id(frame.f_code))
            return None if watch is None else watch.trace

        self.trace_call = trace_call
        self.native_tracer = None
        if native.is_built() and MONITORING is None:
            self.native_tracer = extension.LineTracer(self.watches)

    def start_monitoring(self) -> None:
        """Ask for the watched lines, including those that an earlier recorder has switched off."""
        MONITORED.add(self)
        self.monitored = [watch.code for watch in self.watches.values()]
        for code in self.monitored:
            MONITORING.set_local_events(monitoring_tool(), code, 0)
            MONITORING.set_local_events(monitoring_tool(), code, MONITORING.events.LINE)

    def stop_monitoring(self) -> None:
        """Leave the user's code uninstrumented, until the next call of `recorded`."""
        MONITORED.discard(self)
        while self.monitored:
            code = self.monitored.pop()
            if not any(id(code) in other.watches for other in MONITORED):
                MONITORING.set_local_events(monitoring_tool(), code, 0)


ACTIVE = PerThread[Recorder]()
MONITORED: WeakSet[Recorder] = WeakSet()  # several, if checks run in threads or within one another


def claim_tool(name: str, **callbacks: Callable[..., object]) -> int | None:
    """Return an identifier for `sys.monitoring` with these callbacks by event, if one is free."""
    for tool in UNRESERVED_TOOLS if MONITORING else ():
        if MONITORING.get_tool(tool) is None:
            MONITORING.use_tool_id(tool, name)
            for event, callback in callbacks.items():
                MONITORING.register_callback(tool, getattr(MONITORING.events, event), callback)
            return tool
    return None


@cache
def monitoring_tool() -> int | None:
    return claim_tool("roamcheck", LINE=on_line)


def on_line(code: CodeType, line: int) -> object:
    """Record a line for `sys.monitoring`, and switch it off unless a recorder still awaits it."""
    if (recorder := ACTIVE.value) is not None and (watch := recorder.watches.get(id(code))):
        watch.hit(line)
    watches = (each.watches.get(id(code)) for each in [*MONITORED])
    return None if any(watch and line in watch.groups for watch in watches) else MONITORING.DISABLE


def recorded(recorder: Recorder | None, function: Callable[..., T], *args: Any) -> T:
    """Call a function, and let `recorder` record the handlers that it runs."""
    if recorder and recorder.watches and not (recorder.uses_settrace or recorder.monitored):
        recorder.start_monitoring()
    outer = ACTIVE.value
    ACTIVE.value = recorder
    try:
        return function(*args)
    finally:
        ACTIVE.value = outer


def traced(function: Callable[..., T], *args: Any) -> T:
    """Call a function that runs a handler. Without `sys.monitoring`, only such calls are seen."""
    recorder = ACTIVE.value
    if recorder is None or not (recorder.uses_settrace and recorder.watches):
        return function(*args)
    native_tracer = recorder.native_tracer
    tracer = native_tracer or recorder.trace_call
    # There is only one trace function, and a debugger or coverage.py has the better claim to it.
    if (previous := sys.gettrace()) is not None:
        recorder.has_gaps |= previous is not tracer
        return function(*args)
    if native_tracer is None:
        sys.settrace(tracer)
    else:
        native_tracer.install()
    try:
        return function(*args)
    finally:
        if sys.gettrace() is tracer:
            recorder.has_gaps |= native_tracer is not None and not native_tracer.is_recording()
            sys.settrace(None)
        else:  # a breakpoint has replaced it, or a stack overflow has removed it
            recorder.has_gaps = True


@contextmanager
def tracer_restored() -> Iterator[None]:
    """Remove a trace function of roamcheck that is still installed when the block ends.

    An interrupt or a timeout can arrive at any instruction, even in the `finally` clause that
    would remove it. Later checks would take it for a debugger's, and report no unreached lines.
    """
    previous = sys.gettrace()
    try:
        yield
    finally:
        if (tracer := sys.gettrace()) is not previous and is_own_tracer(tracer):
            sys.settrace(previous)


def is_own_tracer(tracer: object) -> bool:
    module = getattr(tracer, "__module__", None) or type(tracer).__module__
    return module.startswith("roamcheck.")


def untraced(function: Callable[..., T], *args: Any) -> T:
    """Call a function of the checker from a handler, unseen and not slowed by the guards' hook."""
    if type(hook := sys.getprofile()) is not FunctionType:
        return function(*args)
    sys.setprofile(None)
    try:
        return function(*args)
    finally:
        sys.setprofile(hook)


if native.is_built():
    untraced = extension.untraced


def record_links_down(sender: str, receivers: Iterable[str]) -> None:
    """Record that a handler has sent messages over links that it knows to be down."""
    if (recorder := ACTIVE.value) is not None:
        recorder.disturbed.update((LINK_DOWN, sender, to) for to in receivers)


def record_node(node: object) -> None:
    """Record a new state of a node."""
    if (recorder := ACTIVE.value) is not None and recorder.observe_node is not None:
        recorder.observe_node(node)
