"""Explain why an execution that a timed search has found cannot happen in real time.

A search may round durations to a coarse clock tick, and so allow orders of events that the exact
durations rule out.
"""

from __future__ import annotations

from typing import NamedTuple

from roamcheck.model.compiler.durations import format_microseconds
from roamcheck.nodes.support.records import record


class Duration(NamedTuple):
    """The latency or a timer, with its exact bounds in microseconds."""

    name: str
    low: int
    high: int

    def __str__(self) -> str:
        return f"{self.name} ({format_microseconds(self.low, self.high)})"


@record(frozen=True)
class Conflict:
    """The durations whose exact bounds an execution cannot satisfy together."""

    durations: tuple[Duration, ...]

    def __str__(self) -> str:
        return f"no times satisfy {' and '.join(map(str, self.durations))}"
