"""Limit the CPU time of a diagnosis that interrupts a running search."""

from __future__ import annotations

from time import thread_time

from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.nodes.errors import RoamcheckError


class OutOfTime(RoamcheckError):
    """The diagnosis is abandoned, because a part of it could mislead."""


class Deadline:
    """Expires once this thread has used `seconds` more of CPU time."""

    def __init__(self, seconds: float) -> None:
        self.end = thread_time() + seconds

    def check(self) -> None:
        """Raise OutOfTime if it has expired, or KeyboardInterrupt after Ctrl-C."""
        check_interrupt()
        if thread_time() >= self.end:
            raise OutOfTime
