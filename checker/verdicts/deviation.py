"""Describe what went wrong in a counterexample, such as a late message or a crash.

A trace's steps do not show which of them were deviations, so `check --deviations` stores that with
the trace. It only helps the reader: no verdict depends on it.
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
    step: int | None = None  # the step's number, if the execution takes it later


class Deviation(NamedTuple):
    kind: DeviationKind
    # The number of the first step that differs from the natural run. Steps count from 1, and 0 is
    # the start. For an OVERLAP, a program's event loop pauses in this step, and the overlapping
    # input arrives in a later step.
    step: int
    seconds: float = 0.0  # the length of the delay or of the fault
    postponed: Postponed | None = None  # the step that a DELAY or SWAP has put off


class DeviationText(NamedTuple):
    """The sentence that describes a deviation in a printed trace."""

    kind: DeviationKind
    text: str
    steps: tuple[int, ...]  # the numbers of the steps that `text` mentions

    def __str__(self) -> str:
        numbers = " and ".join(map(str, self.steps))
        numbers = numbers.replace(" and ", ", ", len(self.steps) - 2)
        return f"{self.text} ({'step' if len(self.steps) == 1 else 'steps'} {numbers})"

    def to_json(self) -> dict[str, object]:
        return {"kind": self.kind.value, "text": self.text, "steps": [*self.steps]}
