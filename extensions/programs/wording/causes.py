"""Find the source lines behind a program's changes, sends and disk writes, for display in a trace.

One handler call of the program is watched with `sys.settrace`. Hooks in the simulated runtime would
slow searches down.

Two cases have no user code on the stack:

* A library sends from its own task or callback. The cause is then the user's line that scheduled
  the callback.
* An executor job runs. It was submitted in an earlier step, which was not watched. So the cause is
  the line that waits for the job's result.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import pairwise
from traceback import walk_tb
from types import FrameType, TracebackType
from typing import Any, NamedTuple, override

from roamcheck.checker.counterexamples.wording.changes import SourceLine
from roamcheck.checker.counterexamples.wording.line_watch import (
    LineWatch,
    address,
    is_container,
    line_of,
)
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.support.inspection import is_a, is_module
from roamcheck.programs.runtime.describe import Witness
from roamcheck.programs.runtime.ending import cancel_tasks
from roamcheck.programs.runtime.lasting import lasting
from roamcheck.programs.runtime.sockets.kernel import Kernel

from .cancellations import Cancellations, Canceller

SCHEDULE = asyncio.Handle.__init__.__code__
RUN = asyncio.Handle._run.__code__
EMIT = Kernel.emit.__code__
POST = Kernel._post_to_node.__code__
SHUTDOWN = cancel_tasks.__code__
LASTING = lasting.__code__
# These end an `await` or a loop, and are no errors.
SIGNALS = (StopIteration, StopAsyncIteration)
Files = tuple[tuple[str, bytes | None], ...]  # as in a `ProgramStatus`


@dataclass
class Effect:
    """A send of `data` to the node `receiver`, or a disk write if `receiver` is None."""

    line: SourceLine | None
    receiver: str | None = None
    data: bytes = b""
    files: Files = ()  # before a write


class Raised(NamedTuple):
    """An exception, with the innermost line of user code that it has passed through."""

    kind: str
    summary: str
    function: str
    line: SourceLine

    @property
    def site(self) -> tuple[str, SourceLine]:
        """A key that identifies repeats of this error. It omits the message, which may vary."""
        return self.kind, self.line


@dataclass
class Causes:
    """The changes, sends, writes and errors of one call, each with its line of user code.

    It holds no reference to the program's objects.
    """

    changes: list[tuple[str, SourceLine]] = field(default_factory=list)
    effects: list[Effect] = field(default_factory=list)
    lines: set[SourceLine] = field(default_factory=set)  # the user's lines that have run
    errors: list[Raised] = field(default_factory=list)
    caught: list[Raised] = field(default_factory=list)  # errors that did not end a task

    def of_send(self, receiver: str, data: bytes) -> list[SourceLine]:
        """Return the lines that sent `data` to `receiver`, in one write or in several."""
        sends = [each for each in self.effects if each.receiver == receiver]
        same = [each for each in sends if each.data == data]
        parts = same or [each for each in sends if each.data in data]
        return [each.line for each in parts if each.line]

    def of_file(self, path: str, at_end: Files) -> list[SourceLine]:
        """Return the lines of the writes that have changed one file."""
        writes = [each for each in self.effects if each.receiver is None]
        states = [*(each.files for each in writes), at_end]
        contents = pairwise(dict(files).get(path, ...) for files in states)
        pairs = zip(writes, contents, strict=True)
        return [each.line for each, (old, new) in pairs if each.line and old != new]


class ProgramWatch(LineWatch):
    def __init__(self, witness: Witness) -> None:
        super().__init__(witness.program)
        self.program = witness.program
        self.cancellations = Cancellations(witness)
        self.causes = Causes(self.changes)
        self.cause: SourceLine | None = None  # of the running callback
        self.inherited: dict[int, SourceLine | None] = {}  # by the address of a callback's handle
        self.has_run_callback = False
        self.of_job: list[Effect] = []  # a job's effects, whose line is not known yet
        self.raised: dict[int, Raised] = {}  # by the address of the exception
        self.namespaces: dict[int, dict[str, Any]] = {}  # of the user's modules, by address

    @override
    def enter(self, frame: FrameType, event: str, argument: Any) -> Any:
        code = frame.f_code
        if code is SCHEDULE:
            self.inherited[address(frame.f_locals["self"])] = self.cause
            self.cancellations.note_schedule(frame.f_locals["self"], frame)
        elif code is RUN:
            self.cause = self.inherited.get(address(frame.f_locals["self"]))
            self.has_run_callback = True
            self.cancellations.note_run(frame.f_locals["self"])
        elif code is SHUTDOWN:
            self.cancellations.switch(Canceller("the end of its process"))
        elif code is EMIT:
            self.note_send(frame.f_locals["connection"][0], frame.f_locals["segment"].data)
        elif code is POST:
            self.note_send(frame.f_locals["node"], frame.f_locals["datagram"].data)
        elif code is LASTING and frame.f_locals["effect"] == "disk write":
            disk = self.program._loop.disk
            self.note(Effect(self.cause, files=tuple(disk.written()) if disk else ()))
        return super().enter(frame, event, argument)

    def note_send(self, receiver: str, data: object) -> None:
        if data and isinstance(data, bytes):  # other segments are the kernel's own
            self.note(Effect(self.cause, receiver, data))

    def note(self, effect: Effect) -> None:
        self.causes.effects.append(effect)
        if self.cause is None and not self.has_run_callback:
            self.of_job.append(effect)

    @override
    def follow(self, frame: FrameType, event: str, argument: Any) -> Any:
        if event == "call":
            self.add_module(frame.f_globals)
        else:  # outer frames resume first, so only now do we know the line that awaited the job
            for effect in self.of_job:
                effect.line = self.running
            self.of_job.clear()
        if event == "exception":
            self.note_error(argument[1], argument[2], frame)
        self.cancellations.follow(frame, event, argument)
        self.causes.lines.add(line_of(frame))
        tracer = super().follow(frame, event, argument)
        self.cause = self.running or line_of(frame)
        return tracer

    def note_error(self, error: BaseException, way: TracebackType | None, frame: FrameType) -> None:
        if not is_a(error, Exception) or is_a(error, SIGNALS):
            return
        # Skip an error that an inner frame has reported. Check its traceback too, since a known
        # address may be that of an earlier, freed error.
        inner = walk_tb(way.tb_next if way else None)
        if address(error) in self.raised and any(self.is_watched(each) for each, _ in inner):
            return
        # Use only the error's class and string arguments, since `str` may run the program's code.
        message = " ".join(" ".join(each for each in error.args if type(each) is str).split())
        kind = type(error).__name__
        summary = f"{kind}: {message}" if message else kind
        self.raised[address(error)] = Raised(kind, summary, frame.f_code.co_name, line_of(frame))
        self.causes.errors.append(self.raised[address(error)])

    def finish(self, witness: Witness) -> Causes:
        """Return the call's `Causes`. Errors that have ended a task are left out of `caught`."""
        fatal = {*map(self.raised.get, witness.fatal)}
        self.causes.caught = [error for error in self.causes.errors if error not in fatal]
        return self.causes

    def add_module(self, namespace: dict[str, Any]) -> None:
        """Watch the globals of running code, and those of the user's modules that it names."""
        if address(namespace) not in self.namespaces:
            named = (vars(each) for each in namespace.values() if is_module(each))
            own = [
                each for each in named if each.get("__file__") and origin_of(each) is Origin.USER
            ]
            self.namespaces |= {address(each): each for each in (namespace, *own)}

    @override
    def roots(self) -> Iterator[tuple[str, object, dict[str, Any]]]:
        """Yield the objects to watch for changes, with globals named as `outline` names them."""
        for path, node, parts in super().roots():
            yield path, node, {label: part for label, part in parts.items() if label[1] != "_"}
        for namespace in self.namespaces.values():
            yield ".global", namespace, self.variables(" ", namespace)
            for name, value in namespace.items():
                if is_a(value, type) and value.__module__ == namespace.get("__name__"):
                    yield f".global {name}", value, self.variables(".", vars(value))

    def variables(self, prefix: str, namespace: Any) -> dict[str, Any]:
        """Return the variables of `namespace` that traces show: no functions or library objects."""
        return {
            prefix + name: value
            for name, value in namespace.items()
            if not name.startswith("__")
            if is_container(value) or not (callable(value) or self.origin(value) is Origin.LIBRARY)
        }
