"""Elapsed time in traces. States hold no clock, so it is the sum of the ticks taken."""

from __future__ import annotations

from roamcheck.model.compiler.durations import MICROSECONDS, WAIT, format_microseconds
from roamcheck.model.interface import State, Step


class Microseconds(int):
    """A countdown in real time, in place of one in ticks."""

    __slots__ = ()


def tick_seconds(step: Step) -> float:
    """Return the length of a tick that has a fixed one, and 0 for any other step."""
    return float(dict(step.arguments).get("seconds", 0)) if step.action == "tick" else 0


def seconds_taken(step: Step, before: State) -> float:
    """Return how much time passes in a step from the state `before`."""
    if step.action != WAIT:
        return tick_seconds(step)
    # Few checks need it.
    from roamcheck.model.compiler.faults.common_clock import longest_wait, next_wait, time_passed

    return time_passed(next_wait(before), longest_wait(step)) / MICROSECONDS


def is_tick(step: Step) -> bool:
    """Return whether time passes in the step. A user's move may also be named `tick`."""
    return step.action == WAIT or tick_seconds(step) > 0


def format_seconds(seconds: float) -> str:
    return format_microseconds(round(seconds * MICROSECONDS))
