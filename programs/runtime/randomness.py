"""Random values for stubs, which are the same in every copy of a program but never repeat."""

from __future__ import annotations

from random import Random
from typing import Any

MAX_OPTIONS = 10
MAX_DELAYS = 10_000  # a larger range is taken to be one of identifiers


def fresh_random(program: Any) -> Random:
    """Return a generator whose seed differs between nodes and calls, also across restarts."""
    program._loop.draws += 1
    return Random(f"{program.name} {program._loop.draws}")


def random_number(program: Any, numbers: range) -> int:
    """Try each of a few numbers, and the extremes of a delay. An identifier is a fresh one."""
    if numbers[MAX_DELAYS:]:
        return fresh_random(program).randrange(numbers.start, numbers.stop, numbers.step)
    return int(program.choose([numbers[0], numbers[-1]] if numbers[MAX_OPTIONS:] else numbers))
