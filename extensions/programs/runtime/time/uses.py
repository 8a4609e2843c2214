"""Warn if a program could notice that its simulated clock stands still between timers.

Most inexact readings are only logged, stored or used as deadlines, which is harmless. Three uses
get a warning:

* a comparison that always had the same outcome, although more time could change it,
* sending the reading,
* converting the reading to a value that cannot be tracked.

The warning advises the setting `tick`, which lets time pass between timers but adds states.

Dates are an exception, since they stay recognizable after being sent or converted. They get the
warning only once some code branches on a date. Until then, the verdict only states an assumption.

`precision` collects the uses and warnings of the whole search.
"""

from __future__ import annotations

import re
import struct
import sys
import time
from collections.abc import Iterable
from functools import lru_cache
from types import FrameType

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import GENERAL_PACKAGES, Origin, location, origin_of
from roamcheck.nodes.learned import WATCHED_DATES
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.runtime.precision import Precision

from .dates import is_date

LIBRARY = (*roles.MACHINERY, "asyncio.", "contextlib.")
# These modules only display a reading, or compare a deadline to decide whether it needs a timer.
HARMLESS: tuple[str, ...] = (
    *roles.MACHINERY,
    "asyncio.tasks.",
    "asyncio.timeouts.",
    "anyio._",
    "logging.",
)
HARMLESS += ("sqlalchemy.pool.",)  # uses the time only to replace idle connections
STANDARD_PACKAGES = sys.stdlib_module_names | GENERAL_PACKAGES
NEVER_SET_BACK = "the wall clock of {} is never set back"
UNSEEN_DATES = "no C code decides by the dates that {} stores or sends"
HEADER_DATES = "nothing decides by the dates that {} puts into HTTP or gzip headers"


def module_of(frame: FrameType) -> str:
    """Return the module's name and a dot, so that the prefix "abc." does not match `abcd`."""
    return f"{frame.f_globals.get('__name__')}."


def caller() -> FrameType:
    """Return the frame that is using a reading or the clock.

    This skips the frames of this package, and of `abc`, through which `isinstance` asks for a
    class.
    """
    frame = sys._getframe(1)
    helpers = ("abc.", roles.PROGRAM_TIME)
    while frame.f_back is not None and module_of(frame).startswith(helpers):
        frame = frame.f_back
    return frame


def place_of(frame: FrameType) -> str:
    """Return the innermost file and line outside the checker and general libraries."""
    outer: FrameType | None = frame
    # Stop at the callback that the loop is running: outer frames belong to whoever started the
    # check.
    while outer is not None and (code := outer.f_code).co_qualname != "Handle._run":
        # The `__init__` of a dataclass has no file.
        if not is_general(module_of(outer)) and code.co_filename != "<string>":
            return location(code, outer.f_lineno)
        outer = outer.f_back
    return "a task of asyncio"


@lru_cache(10_000)
def is_general(module: str) -> bool:
    """Return whether a result of `module_of` names the checker or a general library."""
    is_standard = module.partition(".")[0] in STANDARD_PACKAGES
    return is_standard or module.startswith((*roles.MACHINERY, "anyio.", "sqlalchemy."))


def is_harmless(frame: FrameType) -> bool:
    """Return whether a reading cannot influence the program through this code."""
    module = module_of(frame)
    # A cookie jar reads the time for each request, which matters only if a cookie expires.
    if module == "http.cookiejar." and frame.f_code.co_qualname.startswith("CookieJar."):
        return all(cookie.expires is None for cookie in frame.f_locals["self"])
    return module.startswith(HARMLESS)


def is_header(frame: FrameType) -> bool:
    """Return whether `frame` makes the date for a gzip or HTTP header, on which no peer acts.

    Such dates are exempt because every web server makes them, and tracing dates is slow.
    """
    module = module_of(frame)
    if module.startswith(("email.utils.", "wsgiref.handlers.")) and frame.f_back is not None:
        return origin_of(frame.f_back.f_globals) is Origin.LIBRARY
    is_aiohttp = module == "aiohttp.helpers." and frame.f_code.co_name == "rfc822_formatted_time"
    return is_aiohttp or module == "gzip."


def note_decision(precision: Precision, frame: FrameType) -> None:
    """Record that `frame` branches on a date, and warn if some date has been inexact."""
    if not precision.date_decision:
        precision.date_decision = place_of(frame)
        warn_of_dates(precision)


def warn_of_dates(precision: Precision) -> None:
    if precision.first_date and precision.date_decision:
        use = f"{precision.first_date} for a decision at {precision.date_decision}"
        precision.readings["", "date"] = use
        update_warning(precision)


def update_warning(precision: Precision) -> None:
    """Update the verdict's warning to cite the first recorded use of an inexact reading.

    If no use is left, remove the warning.
    """
    use = next(iter(precision.readings.values()), None)
    if use is None:
        del precision.warnings["reading"]
    elif precision.tick is None:  # the network has no `latency`
        precision.warnings["reading"] = CodedWarning(
            Code.COARSE_CLOCK,
            f"{use}, but it moves only when a timer fires; set tick to let time pass between"
            " timers",
        )
    else:
        precision.warnings["reading"] = CodedWarning(
            Code.COARSE_CLOCK,
            f"{use}, but it moves in whole ticks of the model; set tick in the program's class to"
            " the precision that matters to it",
        )


class Uses:
    """Records the uses of one node's clock readings that may deserve the advice to set `tick`."""

    def __init__(self, name: str, precision: Precision) -> None:
        self.name = name
        self.precision = precision
        self.has_tick = precision.has_common_clock  # if so, nothing needs a warning
        # C code can format a float unnoticed, so outgoing data is searched for inexact readings.
        # Both tables map a reading's text or bytes to its source location.
        self.stamps: dict[bytes, str] = {}
        self.durations: dict[str, str] = {}  # cleared after each step, since "0.0" is a common text

    def assume_wall_clock(self) -> None:
        self.precision.assume(self.name, NEVER_SET_BACK)

    def compared(self, outcome: bool, may_change: bool, margin: float) -> None:
        """Record the outcome of a comparison of readings, for the instruction that made it.

        Warn if more time could change the outcome (`may_change`). Withdraw the warning once both
        outcomes have been seen. `margin` is how far the number must move to change the outcome.
        """
        if self.has_tick or is_harmless(frame := caller()):
            return
        key = self.name, frame.f_code.co_filename, frame.f_code.co_firstlineno, frame.f_lasti
        outcomes = self.precision.comparisons.setdefault(key, set())
        outcomes.add(outcome)
        self.precision.note_span(self.name, margin)
        if len(outcomes) == 2:  # the search takes both branches without a tick
            if self.precision.readings.pop(key, None):
                update_warning(self.precision)
        elif may_change and key not in self.precision.readings:
            self.record(key, f"at {place_of(frame)} to decide a branch")

    def converted(self, frame: FrameType, number: float | None) -> None:
        """Record that an inexact reading has been converted to a value that cannot be tracked.

        `number` is the result as a number, such as a date's timestamp, or None if it has no such
        form.
        """
        key = self.name, "converted"
        if self.has_tick or key in self.precision.readings or is_harmless(frame):
            return
        if is_header(frame):
            self.precision.assume(self.name, HEADER_DATES)
        elif not (is_date(number) and self.watch_date(place_of(frame))):
            self.record(key, f"at {place_of(frame)} as a date or a plain number")

    def watch_date(self, place: str) -> bool:
        """Have the search look for code that branches on a date. Return False if it cannot.

        `place` is the source location that made the date.
        """
        precision = self.precision
        if precision.limits is None:  # this search cannot restart
            return False
        precision.assume(self.name, UNSEEN_DATES)
        precision.need(WATCHED_DATES, 1)
        if not precision.first_date:
            precision.first_date = f"{self.name} reads the clock at {place}"
            warn_of_dates(precision)
        return True

    def look_for_stamp(self, seconds: float, frame: FrameType) -> None:
        """Add to `stamps` the byte strings by which to recognize an inexact time in a message.

        They are its decimal digits, its H:M:S text, and the leading bytes of its packed double.
        """
        if self.has_tick or is_header(frame):
            return
        # A date needs no search in messages, since it can be recognized wherever it goes.
        if not is_date(seconds) or not (is_harmless(frame) or self.watch_date(place_of(frame))):
            digits = str(int(seconds))[:-2]  # a prefix, so milliseconds and nearby times match too
            time_of_day = time.strftime("%H:%M:%S", time.gmtime(seconds))
            # Nearby times share the leading bytes of a double. Both byte orders are sought.
            packed = struct.pack(">d", seconds)[:5]
            forms = digits.encode(), time_of_day.encode(), packed, packed[::-1]
            self.stamps |= dict.fromkeys(forms, place_of(frame))

    def look_for_duration(self, text: str) -> None:
        """Remember the text of an inexact duration, in case this step sends it."""
        if self.has_tick or is_harmless(frame := caller()):
            return
        # The text may be a date, as for `time.time() * 1000`.
        if not (is_date(text) and self.watch_date(place_of(frame))):
            self.durations.setdefault(text, place_of(frame))

    def finish_step(self, sent: Iterable[bytes]) -> None:
        """Warn, once for each node, if the data sent in this step has an inexact reading."""
        key = self.name, "sent"
        if (self.stamps or self.durations) and key not in self.precision.readings:
            data = b"\n".join(sent)
            places = [place for form, place in self.stamps.items() if form in data]
            for text, place in self.durations.items():
                # Match a whole number, with any trailing zeros: "1.5" in "1.500", but not in
                # "21.5".
                if re.search(rb"(?<![\d.])%b0*(?![\d.])" % re.escape(text.encode()), data):
                    places.append(place)
            if places:
                self.record(key, f"at {places[0]} for a message")
        self.durations.clear()

    def record(self, key: tuple[object, ...], use: str) -> None:
        self.precision.readings[key] = f"{self.name} reads the clock {use}"
        update_warning(self.precision)
