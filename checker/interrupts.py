"""Requests to end, heeded where nothing is half done: Ctrl-C, a batch system's SIGTERM, and the
SIGHUP of a terminal that closes.

Python raises one wherever it happens to be.  In a finaliser, or in a callback of the garbage
collector, it is told on standard error and lost: Z3's objects have finalisers, and Hypothesis has
such a callback.  So it is noted, and those who work in a loop heed it.  Who asks soon kills a
process that does not end: after some seconds the request is raised wherever Python is.
"""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

REQUESTS = tuple(
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)
)
PATIENCE = 8  # seconds
_came = threading.Event()


def like_ctrl_c() -> None:
    """Have every request to end raise KeyboardInterrupt, unless whoever called ignores it."""
    for number in REQUESTS:
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)


@contextmanager
def held_back() -> Iterator[None]:
    """Note an interrupt until it is heeded, at the end at the latest; a second one
    does not wait.  Within another one, that one notes it.
    """
    mine = [one for one in REQUESTS if signal.getsignal(one) is signal.default_int_handler]
    if threading.current_thread() is not threading.main_thread() or not mine:
        yield
        heed()
        return
    for number in mine:
        signal.signal(number, _note)
    try:
        yield
        heed()
    finally:
        _set_alarm(0)
        for number in mine:
            signal.signal(number, signal.default_int_handler)
        _came.clear()


def heed() -> None:
    """Raises KeyboardInterrupt if one was noted."""
    if _came.is_set():
        _set_alarm(0)
        raise KeyboardInterrupt


def _note(signum: int, frame: FrameType | None) -> None:
    heed()
    _came.set()
    _set_alarm(PATIENCE)


def _set_alarm(seconds: int) -> None:
    """Repeat the interrupt after `seconds`, or cancel that with 0. Windows has no alarms."""
    if hasattr(signal, "SIGALRM") and hasattr(signal, "alarm"):
        if seconds:
            signal.signal(signal.SIGALRM, _note)
        signal.alarm(seconds)
