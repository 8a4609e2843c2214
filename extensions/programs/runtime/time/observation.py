"""Let a property read the simulated clocks of asyncio programs, without changing the programs.

A property is a user's condition on states. It runs between steps, when no program is running. So if
it calls `time.time()`, the call stack must show whose clock is meant. In `a.lease.is_held()`,
`self` belongs to the program `a`, which owns it, so `a`'s clock is read. A function such as
`one_leader(a, b)` has no single owner. It can read the time only if all clocks move together.

The reading is usually a stand-in, which reports its uses. The search then keeps apart any two
states that the property could tell apart.

`unit` is always a reading's unit in nanoseconds. `is_wall` selects the wall clock rather than the
monotonic clock.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import zip_longest
from types import CodeType, FrameType, SimpleNamespace
from typing import Any, NoReturn, override

from roamcheck.model.network import Net
from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import reachable
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.external import is_only_printed
from roamcheck.nodes.guards.purity import IMPORT_CODE
from roamcheck.nodes.guards.watches import ATOMS
from roamcheck.programs.runtime.frames import is_program_code

from .functions import CLOCKS, CONVERSIONS, with_time
from .readings import ABSOLUTE, OBSERVING, Readings
from .stand_ins import CommonInstant, bare, revealed
from .timeline import SECOND
from .uses import Uses, module_of, place_of

NO_PROGRAM = "takes no program; let it take the one whose time it means"
NO_COMMON_CLOCK = (
    "its programs share no clock; set latency to give them one, pass --deviations 1, or let it take"
    " one program"
)
OWN_STUBS = "its programs have stubs for it; read it in a method of one of them"
NOT_SERVED = "a program has no such clock; use time.time or time.monotonic"


class PropertyUses(Uses):
    """Records how close a property's comparisons of times are to changing, and never warns."""

    def __init__(self, readings: Readings, margins: set[float]) -> None:
        super().__init__(readings.name, readings.precision)
        self.has_tick = True  # turns off the warnings that advise setting `tick`
        self.margins = margins

    @override
    def compared(self, outcome: bool, may_change: bool, margin: float) -> None:
        self.margins.add(margin)


class ClockObservation:
    """One call of a property on `programs`, and what it does with their clocks.

    `shared` has the addresses of the objects from import time, which belong to no program.
    `printed` caches, by instruction, whether a reading is only printed. `waits` has, by clock, the
    nanoseconds to add to its readings.
    """

    def __init__(
        self,
        programs: Sequence[Any],
        shared: Container[int],
        printed: dict[tuple[CodeType, int], bool],
        waits: Mapping[Readings, int] = {},
    ) -> None:
        self.programs = programs
        self.clocks: list[Readings] = [readings_of(program) for program in programs]
        self.shared = shared
        self.printed = printed
        self.waits = waits
        self.owners: dict[int, tuple[object, Any]] = {}  # by address: an object and its owner
        self.running_stubs: set[str] = set()  # a stub may call the function that it replaces
        self.place = ""  # the source location of the first reading
        self.refusal = ""  # the error's text, kept since the property may catch the error
        self.units: dict[Readings, set[int]] = {}  # the units in which each clock was read
        # For each comparison, how much more time would change its outcome, in the reading's unit.
        self.margins: set[float] = set()
        self.has_plain_readings = False  # whether some reading was a real number, and so untracked

    def run(self, function: Callable[[], Any]) -> Any:
        """Call the property `function` with this object as its clock, and return the result.

        The clock functions find this object in `OBSERVING`, and `callers` stops at this method's
        frame. Reading a clock changes its counters, so they are restored afterwards: a property
        must leave its programs as they were.
        """
        outer = OBSERVING.observer
        saved = [(clock, clock.calls, clock.latest, clock.uses) for clock in self.clocks]
        try:
            OBSERVING.observer = self
            return function()
        finally:
            OBSERVING.observer = outer
            for clock, calls, latest, uses in saved:
                clock.calls, clock.latest, clock.uses = calls, latest, uses

    # ---- the ways to read a clock ----------------------------------------------------------------

    def call(self, path: str, real: Callable[..., Any], *arguments: Any) -> Any:
        """Answer a call of a function of the module `time`, such as "time.monotonic"."""
        if not (frames := self.callers()):
            return real(*arguments)
        # If the owner has a user's stub for this function, the property gets that stub too.
        stubbed = [program for program in self.programs if path in type(program).stubs]
        if stubbed and path not in self.running_stubs:
            if (owner := self.owner(frames)) is None:
                self.refuse(OWN_STUBS)
            if path in type(owner).stubs:
                return self.call_stub(owner, path, arguments)
        name = path.removeprefix("time.")
        if name in CONVERSIONS:  # such as `gmtime`, whose time defaults to now
            return real(*with_time(name, arguments, self.date))
        if (kind := name.removesuffix("_ns")) not in CLOCKS:
            self.refuse(NOT_SERVED)
        return self.read_for(frames, unit=SECOND if kind == name else 1, is_wall=kind == "time")

    def call_stub(self, program: Any, path: str, arguments: tuple[Any, ...]) -> Any:
        """Call the user's stub for `path`. If the stub calls `path`, it gets the model's time."""
        self.begin_reading()
        self.running_stubs.add(path)
        try:
            return type(program).stubs[path](program, *arguments)
        finally:
            self.running_stubs.remove(path)

    def date(self) -> float | None:
        """Return the wall clock as a plain number, or None if the caller gets the real time."""
        if not (frames := self.callers()):
            return None
        self.has_plain_readings = True
        return float(bare(revealed(self.read_for(frames, SECOND, is_wall=True))))

    def loop(self) -> object:
        """Return the event loop that a property sees, or None if the caller gets the real loop.

        This serves `asyncio.get_running_loop().time()`. If no single program owns the calling code,
        the result has only the method `time`.
        """
        if not (frames := self.callers()):
            return None
        if (owner := self.owner(frames)) is not None:
            return owner._loop
        return SimpleNamespace(time=lambda: self.read_common(SECOND, is_wall=False))

    def read_for(self, frames: list[FrameType], unit: int, is_wall: bool) -> Any:
        if (owner := self.owner(frames)) is None:
            return self.read_common(unit, is_wall)
        return self.read(readings_of(owner), unit, is_wall)

    def read_common(self, unit: int, is_wall: bool) -> Any:
        """Return the time that all programs share, or raise an error if they share none.

        If states hold only relative times, the result is a `CommonInstant`. It stands for "now" on
        every program's clock.
        """
        if not self.clocks:
            self.refuse(NO_PROGRAM)
        if not self.clocks[0].precision.moves_clocks:
            self.refuse(NO_COMMON_CLOCK)
        if absolute := [clock for clock in self.clocks if clock.detail >= ABSOLUTE]:
            # A setting such as `clock_limit` may have stopped some clocks, so take the latest.
            latest = max(absolute, key=lambda clock: clock.time.now + clock.drift)
            return self.read(latest, unit, is_wall)
        # When this result is compared with a program's reading, it means "now" on that clock.
        return CommonInstant.of(self.read(self.clocks[0], unit, is_wall))

    def read(self, clock: Readings, unit: int, is_wall: bool) -> Any:
        """Return the time on a program's clock, plus the extra delay in `waits[clock]`.

        The clock does not advance. `units` and `has_plain_readings` record how it was read. The
        caller uses them to pick later times at which to recheck the property.
        """
        if clock not in self.clocks:
            self.refuse(NO_PROGRAM)
        self.begin_reading()
        self.units.setdefault(clock, set()).add(unit)
        self.has_plain_readings |= not clock.has_stand_ins
        with ahead(clock, self.waits.get(clock, 0)):
            return clock.read(unit, is_wall, is_exact=True)

    def begin_reading(self) -> None:
        """At the first reading, note its line, and begin to collect comparisons in `margins`."""
        if not self.place:
            self.place = place_of(sys._getframe())
            for clock in self.clocks:
                clock.uses = PropertyUses(clock, self.margins)

    def refuse(self, reason: str) -> NoReturn:
        self.refusal = f"reads the clock at {place_of(sys._getframe())}, but {reason}"
        raise ModelError(self.refusal)

    # ---- whose clock -----------------------------------------------------------------------------

    def callers(self) -> list[FrameType]:
        """Return the frames of the property's code, innermost first.

        The list is empty if the caller should get the real time: it is the checker, an import, or
        code that only prints the time.
        """
        frames: list[FrameType] = []
        frame: FrameType | None = sys._getframe(1)
        while frame is not None and frame.f_code is not ClockObservation.run.__code__:
            if frame.f_code is IMPORT_CODE:
                return []
            if is_program_code(frame):
                frames.append(frame)
            elif not frames and not is_relay(frame):
                return []
            frame = frame.f_back
        return [] if not frames or self.is_printed(frames[0]) else frames

    def is_printed(self, frame: FrameType) -> bool:
        if (key := (frame.f_code, frame.f_lasti)) not in self.printed:
            self.printed[key] = is_only_printed(frame)
        return self.printed[key]

    def owner(self, frames: list[FrameType]) -> Any:
        """Return the program whose clock the calling code means, or None if that is ambiguous.

        The innermost frame that uses a program's objects decides. A property may get the same node
        twice, before and after a step. The later clock is then used.
        """
        for frame in frames if len(self.programs) > 1 else ():
            values = subjects(frame)
            owners = {id(p): p for p in map(self.holder, values) if p is not None}
            if len(owners) > 1 or any(issubclass(type(value), Net) for value in values):
                break  # it works on several programs, so no outer frame can decide
            if owners:
                return owners.popitem()[1]
        return self.programs[-1] if len({clock.name for clock in self.clocks}) == 1 else None

    def holder(self, value: object) -> Any:
        """Return the program that holds `value` or is `value` itself, or else None.

        Strings, numbers and the like may be shared by accident, and so belong to no program.
        """
        if type(value) in ATOMS or id(value) in self.shared or issubclass(type(value), Net):
            return None
        for program in self.programs:  # the usual case needs no walk
            if value is program or id(value) in map(id, vars(program).values()):
                return program
        if id(value) not in self.owners:
            # Search all programs in lockstep, not one after another: each has thousands of parts,
            # but the object is usually near the top of its owner.
            rows = zip_longest(*map(reachable, self.programs))
            places = (place for row in rows for place, part in enumerate(row) if part is value)
            # The cache keeps the object alive, so that no other gets its address.
            self.owners[id(value)] = value, next((self.programs[place] for place in places), None)
        return self.owners[id(value)][1]


def readings_of(program: Any) -> Readings:
    readings: Readings = program._loop.clock.readings
    return readings


@contextmanager
def ahead(clock: Readings, wait: int) -> Iterator[None]:
    """Set a clock forward by `wait` nanoseconds during the block. No timer fires."""
    now = clock.time.now
    try:
        clock.time.now += wait
        yield
    finally:
        clock.time.now = now


def is_relay(frame: FrameType) -> bool:
    """Return whether a frame asks for the time on behalf of its caller, as `formatdate` does."""
    module = module_of(frame)
    if module.startswith(("asyncio.", "threading.", "queue.")):  # these time real waits
        return False
    return module.startswith(roles.CLOCK_RELAYS) or origin_of(frame.f_globals) is Origin.STANDARD


def subjects(frame: FrameType) -> list[object]:
    """Return what a call works on: a method's `self`, or else its arguments and closure."""
    code = frame.f_code
    if code.co_name == "<genexpr>":  # a part of the enclosing function
        return []
    names = (*code.co_varnames[: code.co_argcount + code.co_kwonlyargcount], *code.co_freevars)
    variables = frame.f_locals
    values = [variables.get(name) for name in (("self",) if "self" in names else names)]
    # Python may share an empty tuple or frozenset among all programs, so it shows no owner.
    return [value for value in values if type(value) not in (tuple, frozenset) or value]
