"""Define `Violation`, which describes how a checked property of a model has failed."""

from __future__ import annotations

from dataclasses import field

from .support.records import record


@record(frozen=True, slots=True)
class Violation:
    """How a property fails.

    Attributes:
        conjunct: The condition that failed.
        values: The relevant values, as (name, text) pairs.
    """

    conjunct: str
    values: tuple[tuple[str, str], ...] = ()
    # True if `conjunct` says what went wrong, not what should hold. Only affects the display.
    describes_failure: bool = field(default=False, compare=False, repr=False)

    def __str__(self) -> str:
        return self.conjunct + "".join(f"; {name} = {text}" for name, text in self.values)
