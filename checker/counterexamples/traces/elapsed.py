"""Represent and format the elapsed time that a trace shows.

States hold no clock, so the elapsed time is the sum of the clock ticks taken.
"""

from __future__ import annotations

from roamcheck.model.compiler.durations import MICROSECONDS, format_microseconds
from roamcheck.model.compiler.durations import tick_seconds as tick_seconds
from roamcheck.model.compiler.step_times import is_tick as is_tick
from roamcheck.model.compiler.step_times import seconds_taken as seconds_taken


class Microseconds(int):
    """The time left on a timer or message, in microseconds instead of ticks."""

    __slots__ = ()


def format_seconds(seconds: float) -> str:
    return format_microseconds(round(seconds * MICROSECONDS))
