"""Defer Ctrl-C, SIGTERM and SIGHUP to a point where the search state is consistent.

Python raises KeyboardInterrupt at an arbitrary instruction. Inside a finalizer (Z3 has them) or a
garbage collector callback (Hypothesis has one), the exception is printed and lost. So the signal
handler only sets a flag, which long loops poll with `check_interrupt`. Batch systems soon kill a
process that ignores SIGTERM, so after `GRACE_SECONDS` the exception is raised regardless.
"""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

STOP_SIGNALS = tuple(
    getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name)
)
GRACE_SECONDS = 8
_pending = threading.Event()


def install_signal_handlers() -> None:
    """Make every stop signal raise KeyboardInterrupt, unless it is ignored, as under `nohup`."""
    for number in STOP_SIGNALS:
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)


@contextmanager
def defer_interrupts() -> Iterator[None]:
    """Postpone an interrupt until `check_interrupt` is called or the block ends.

    A second interrupt is raised immediately. Blocks may be nested.
    """
    deferred = [sig for sig in STOP_SIGNALS if signal.getsignal(sig) is signal.default_int_handler]
    # Only the main thread can set handlers. In a nested block, they are already replaced.
    if threading.current_thread() is not threading.main_thread() or not deferred:
        yield
        check_interrupt()
        return
    for number in deferred:
        signal.signal(number, _record_interrupt)
    try:
        yield
        check_interrupt()
    except Exception:
        check_interrupt()  # the caller might handle the error, and carry on
        raise
    finally:
        _set_alarm(0)
        for number in deferred:
            signal.signal(number, signal.default_int_handler)
        _pending.clear()


def is_interrupt_pending() -> bool:
    return _pending.is_set()


def check_interrupt() -> None:
    """Raise KeyboardInterrupt if an interrupt is pending."""
    if _pending.is_set():
        _set_alarm(0)
        raise KeyboardInterrupt


def _record_interrupt(signum: int, frame: FrameType | None) -> None:
    """Signal handler: record a first interrupt and start its grace period; raise on a second."""
    check_interrupt()
    _pending.set()
    _set_alarm(GRACE_SECONDS)


def _set_alarm(seconds: int) -> None:
    """Repeat the interrupt after `seconds`, or cancel that with 0. Windows has no alarms."""
    if hasattr(signal, "SIGALRM") and hasattr(signal, "alarm"):
        if seconds:
            signal.signal(signal.SIGALRM, _record_interrupt)
        signal.alarm(seconds)
