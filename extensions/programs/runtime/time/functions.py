"""Stubs that make `time.time()`, `datetime.now()` and the like use a program's simulated clock.

The result `t` is usually a proxy for a number, which records how the program uses it
(`stand_ins.py`). `bare(revealed(t))` converts it to a real number, after which states must hold the
absolute time.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from datetime import UTC, date, datetime, tzinfo
from time import localtime  # stubs replace the attributes of the module
from types import FrameType
from typing import Any

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.class_node import CURRENT

from .dates import is_date
from .readings import current_observer
from .stand_ins import bare, revealed
from .timeline import SECOND
from .uses import LIBRARY, module_of, note_decision

CLOCKS = ("time", "monotonic", "perf_counter")
# These functions read the clock unless they are given a time. Each value is the position of that
# optional argument.
CONVERSIONS = {"localtime": 0, "gmtime": 0, "ctime": 0, "asctime": 0, "strftime": 1}
STUB_PACKAGES = (roles.NODES, roles.PROGRAMS)


def read(program: Any, unit: int = SECOND, is_wall: bool = True, as_date: bool = False) -> Any:
    """Return the program's simulated time, on behalf of a stub such as `time.time`.

    `unit` is the result's unit in nanoseconds. With `as_date`, the result is a real number. The
    stub's caller is passed to the clock, which tracks uses by the program but not by asyncio.
    """
    frame: FrameType = sys._getframe(1)
    while module_of(frame).startswith(STUB_PACKAGES) and frame.f_back is not None:
        frame = frame.f_back
    return program._loop.clock.readings.read_for(frame, unit, is_wall, as_date)


def reader(name: str, unit: int) -> Callable[[Any], Any]:
    # On Linux, `perf_counter` is the monotonic clock.
    return lambda program: read(program, unit, is_wall=name == "time")


def deadline(program: Any, timer: Any) -> Any:
    """Replace `when()` of a timer or timeout: return its deadline, which is a clock reading.

    Unless the caller is asyncio or the checker, this counts as reading the time, so the clock
    tracks the caller's uses from now on.
    """
    caller = sys._getframe(2)  # skip the wrapper that passes `program` to this stub
    if not module_of(caller).startswith(LIBRARY):
        program._loop.clock.readings.hand_out(is_wall=False)
    return timer._when


def with_time(name: str, arguments: tuple[Any, ...], now: Callable[[], Any]) -> tuple[Any, ...]:
    """Return the arguments for a function such as `time.gmtime`, with `now()` if they lack a time.

    The function is written in C, so a reading that is passed to it becomes a plain number first.
    """
    position = CONVERSIONS[name]
    given = arguments[position:]
    if not given or (len(given) == 1 and given[0] is None):
        # `asctime` and `strftime` take a `struct_time`; the other functions take seconds.
        given = (localtime(now()) if name in ("asctime", "strftime") else now(),)
    return *arguments[:position], *map(bare, map(revealed, given))


def conversion(name: str) -> Callable[..., Any]:
    """Return the stub for a function such as `time.gmtime`, whose default is the current time."""
    original = getattr(time, name)

    def convert(program: Any, *arguments: Any) -> Any:
        arguments = with_time(name, arguments, lambda: read(program, as_date=True))
        # Pause the guards that forbid the real clock. They cannot see that this call is given a
        # time, and so reads no clock.
        effects: Any = CURRENT.value
        result = effects.unguarded(original, *arguments)
        if name == "strftime" and not is_date(result):  # only a part of a date, such as the hour
            note_decision(program._loop.clock.precision, sys._getframe())
        return result

    return convert


TIME_STUBS: dict[str, Callable[..., Any]] = {
    **{f"time.{name}": reader(name, SECOND) for name in CLOCKS},
    **{f"time.{name}_ns": reader(name, 1) for name in CLOCKS},
    **{f"time.{name}": conversion(name) for name in CONVERSIONS},
    "asyncio.TimerHandle.when": deadline,
    "asyncio.Timeout.when": deadline,
}


def now(kind: type[datetime], seconds: float, tz: tzinfo | None = None) -> datetime:
    return kind.fromtimestamp(seconds, tz)


def utcnow(kind: type[datetime], seconds: float) -> datetime:
    return kind.fromtimestamp(seconds, UTC).replace(tzinfo=None)


def today(kind: type[date], seconds: float) -> date:
    return kind.fromtimestamp(seconds)


def date_method(owner: type, function: Callable[..., Any]) -> tuple[type, str, Any, Any]:
    """Return (class, method name, original, replacement) for a method such as `datetime.now`.

    The replacement reads the simulated clock.
    """
    original = vars(owner)[function.__name__]

    def method(kind: type, *arguments: Any, **options: Any) -> Any:
        """Use the clock of the running property or step, or else the real clock."""
        if (observer := current_observer()) and (seconds := observer.date()) is not None:
            return function(kind, seconds, *arguments, **options)
        program = getattr(CURRENT.value, "node", None)
        if program is None:  # in another thread
            return original.__get__(None, kind)(*arguments, **options)
        return function(kind, read(program, as_date=True), *arguments, **options)

    return owner, function.__name__, original, classmethod(method)


# The methods are patched in the real classes. A substitute subclass would not reach existing
# aliases, and existing objects would fail `isinstance`.
DATE_METHODS = date_method(datetime, now), date_method(datetime, utcnow), date_method(date, today)
