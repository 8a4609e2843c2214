"""How an execution differs from the natural run, in which nothing is late and nothing fails.

A search by deviations knows this, and the steps alone do not show it. So it travels with a
counterexample, into the trace and its file. It is only an explanation: no verdict depends on it.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple


class DeviationKind(StrEnum):
    DELAY = "delay"
    SWAP = "swap"
    FAULT = "fault"
    CHOICE = "choice"
    OVERLAP = "overlap"
    SPLIT = "split"
    MERGE = "merge"


class Postponed(NamedTuple):
    """The step that the natural run would have taken. The execution may end without it."""

    action: str
    arguments: tuple[tuple[str, str], ...]
    timer: str | None = None  # for a timeout, the name of the model's timer
    step: int | None = None  # its number, if it is taken later


class Deviation(NamedTuple):
    kind: DeviationKind
    # The number of the first step that differs, from 1; 0 is the start. For an overlap, the loop
    # pauses in this step, and the input arrives in a later one.
    step: int
    seconds: float = 0.0  # how long it makes something wait, or how long a fault lasts
    postponed: Postponed | None = None  # by a delay or a swap


class DeviationText(NamedTuple):
    """A deviation as a trace tells it."""

    kind: DeviationKind
    text: str
    steps: tuple[int, ...]  # the numbers of those that the text mentions

    def __str__(self) -> str:
        numbers = " and ".join(map(str, self.steps))
        numbers = numbers.replace(" and ", ", ", len(self.steps) - 2)
        return f"{self.text} ({'step' if len(self.steps) == 1 else 'steps'} {numbers})"

    def to_json(self) -> dict[str, object]:
        return {"kind": self.kind.value, "text": self.text, "steps": [*self.steps]}
