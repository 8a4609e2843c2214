"""Limit the CPU time and handler calls spent on explaining why a running search takes long."""

from __future__ import annotations

from math import inf
from time import thread_time

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.nodes.errors import RoamcheckError


class OutOfTime(RoamcheckError):
    """The deadline has passed. The diagnosis is abandoned, since a partial result could mislead."""


class Deadline:
    """A limit that expires after `seconds` of this thread's CPU time, or `max_calls` handler calls.

    Code that runs handlers must add the number of its calls to `calls`.
    """

    def __init__(self, seconds: float, max_calls: float = inf) -> None:
        self.end = thread_time() + seconds
        self.max_calls = max_calls
        self.calls = 0

    def check(self) -> None:
        """Raise OutOfTime if the deadline has expired, or KeyboardInterrupt after Ctrl-C."""
        check_interrupt()
        if self.calls >= self.max_calls or thread_time() >= self.end:
            raise OutOfTime
