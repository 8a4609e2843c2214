"""Record the clock values that a node reads in a real run, for the key `clock` of its log."""

from __future__ import annotations

from collections.abc import Callable, Collection

from roamcheck.nodes.clock import ClockSource

Reading = tuple[str, float]  # the name of a function of `time`, and what it returned


class Recording(ClockSource):
    """Lets a node read the real clocks, and appends each value that it uses to `readings`."""

    def __init__(self, readings: list[Reading], harmless: Collection[str]) -> None:
        self.readings = readings
        self.harmless = harmless

    def answer(self, name: str, real: Callable[[], float], is_used: bool) -> float:
        value = real()
        if is_used:
            self.readings.append((name, value))
        return value
