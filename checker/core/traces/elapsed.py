"""Elapsed time in traces. States hold no clock, so it is the sum of the ticks taken."""

from __future__ import annotations

from roamcheck.model.compiler.durations import MICROSECONDS, format_microseconds
from roamcheck.model.interface import Step


class Microseconds(int):
    """A countdown in real time, in place of one in ticks."""

    __slots__ = ()


def tick_seconds(step: Step) -> float:
    """Return how long a step takes: 0 for all but the tick."""
    return float(dict(step.arguments).get("seconds", 0)) if step.action == "tick" else 0


def is_tick(step: Step) -> bool:
    """Return whether time passes in the step. A user's move may also be named `tick`."""
    return tick_seconds(step) > 0


def format_seconds(seconds: float) -> str:
    return format_microseconds(round(seconds * MICROSECONDS))
