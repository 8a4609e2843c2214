"""Limit the work and CPU time of a diagnosis that interrupts a running search."""

from __future__ import annotations

from math import inf
from time import thread_time

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.nodes.errors import RoamcheckError


class OutOfTime(RoamcheckError):
    """The diagnosis is abandoned, because a part of it could mislead."""


class Deadline:
    """Expires once this thread has used `seconds` more of CPU time, or after `max_calls`.

    Whoever runs handlers adds their number to `calls`.
    """

    def __init__(self, seconds: float, max_calls: float = inf) -> None:
        self.end = thread_time() + seconds
        self.max_calls = max_calls
        self.calls = 0

    def check(self) -> None:
        """Raise OutOfTime if it has expired, or KeyboardInterrupt after Ctrl-C."""
        check_interrupt()
        if self.calls >= self.max_calls or thread_time() >= self.end:
            raise OutOfTime
