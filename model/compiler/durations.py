"""Parse and format latencies and timer durations, which are rounded to microseconds."""

from __future__ import annotations

from contextlib import suppress
from numbers import Number
from typing import Any

from roamcheck.model.interface import Model, Step
from roamcheck.nodes.errors import ModelError

MICROSECONDS = 1_000_000  # in a second
WAIT = "time passes"  # the action that advances a clock which all nodes share
# A tick that exceeds every duration, so that events may come in any order. Zones keep the times of
# such a model apart from its states (`checker/core/zones/`).
ENDLESS_TICK = 10**17
ENDLESS = "any"  # its length, as traces show it
UNITS = ((MICROSECONDS, "s"), (1_000, "ms"), (1, "µs"))


def parse_duration(value: Any, name: str, is_maximum: bool = False) -> tuple[int, int]:
    """Return (min, max) in microseconds for a pair of seconds or one number. Raises ModelError.

    One number is an exact duration or, with `is_maximum`, the end of a range that begins at 0.
    """
    pair = value if isinstance(value, tuple | list) else (0 if is_maximum else value, value)
    if all(isinstance(part, Number) and not isinstance(part, bool) for part in pair):
        # Infinity, NaN, a complex number or a wrong length ends in the error below.
        with suppress(TypeError, ValueError, OverflowError):
            low, high = (round(part * MICROSECONDS) for part in pair)
            if pair[0] >= 0 and low <= high and high > 0:
                return low, high
    raise ModelError(
        f"{name} must be seconds or (min, max), with 0 <= min <= max and a finite max of at least"
        f" a microsecond; got {value!r}"
    )


def parse_deadline(value: Any) -> int | None:
    """Return `converges_within` in microseconds, if it is given. Raises ModelError."""
    if value is None:
        return None
    with suppress(ModelError):
        return timer_duration((value, value), "converges_within")[1]
    raise ModelError(f"converges_within must be a finite number of seconds >= 0, got {value!r}")


def parse_time_limit(value: Any) -> int:
    """Return `time_limit` in microseconds. Raises ModelError."""
    with suppress(ModelError):
        if limit := timer_duration((value, value), "time_limit")[1]:
            return limit
    raise ModelError(f"time_limit must be a finite number of seconds > 0, got {value!r}")


def timer_duration(value: Any, name: str, least: int = 0) -> tuple[int, int]:
    """Return a timer's (min, max) in microseconds. Raises ModelError.

    A timer may take 0, unlike the latency, from which the clock tick is derived. A positive
    duration that would be rounded to 0 takes `least` microseconds.
    """
    parts = value if isinstance(value, tuple | list) else (value, value)
    if len(parts) == 2 and is_nearly_zero(parts[0]):
        low, high = parts
        if is_nearly_zero(high):
            return least if min(low, high) > 0 else 0, least if high > 0 else 0
        with suppress(ModelError):  # so that the error below quotes the user's own value
            return parse_duration((0, high), name)
    return parse_duration(value, name)


def is_nearly_zero(seconds: Any) -> bool:
    """Return whether a number is 0 but for rounding. `time.time()` has steps of 0.24 µs."""
    try:
        return seconds is not False and bool(abs(seconds) <= 1e-6 and seconds * MICROSECONDS <= 0.5)
    except TypeError, ValueError, ArithmeticError:
        return False


def timer_range(name: str, value: Any) -> tuple[float, float]:
    """Return (min, max) in seconds outside timed mode, where 0 and infinity are valid too."""
    with suppress(TypeError, ValueError, OverflowError):
        low, high = map(float, value if isinstance(value, tuple | list) else (value, value))
        if low <= high and (low >= 0 or is_nearly_zero(low)):
            return max(low, 0.0), max(high, 0.0)
    raise ModelError(
        f"timer {name!r} needs a non-negative number of seconds or (min, max), got {value!r}"
    )


def format_microseconds(*bounds: int) -> str:
    """Return a duration or range in one unit, such as "0–10 ms"."""
    size, unit = next((entry for entry in UNITS if max(bounds) >= entry[0]), UNITS[0])
    return f"{'–'.join(f'{bound / size:.12g}' for bound in dict.fromkeys(bounds))} {unit}"


def model_tick(model: Model) -> int | None:
    """Return a model's tick in microseconds, or None if it is not timed."""
    # In a timed model the last step is the tick.
    if model.steps and model.steps[-1].action == WAIT:
        return 1
    return (model.steps and round(tick_seconds(model.steps[-1]) * MICROSECONDS)) or None


def tick_seconds(step: Step) -> float:
    """Return the seconds that a fixed-length tick takes, and 0 for any other step."""
    seconds = dict(step.arguments).get("seconds", 0) if step.action == "tick" else 0
    return ENDLESS_TICK / MICROSECONDS if seconds == ENDLESS else float(seconds)
