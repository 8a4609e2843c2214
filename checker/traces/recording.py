"""What the replayer needs from a parsed trace file, whatever its format."""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import Any

from roamcheck.model.interface import State
from roamcheck.spec.breach import Breach

from .trace import TraceStep


@dataclass(frozen=True, slots=True)
class RecordedStep:
    number: int  # from 1
    kind: str  # the action
    arguments: tuple[tuple[str, str], ...]
    message: Any  # None if the step consumes none, or the format does not store it
    digest: str  # of the state after the step

    def __str__(self) -> str:
        return f"{self.kind}({', '.join(value for _, value in self.arguments)})"


@dataclass(frozen=True, kw_only=True)
class RecordedHeader:
    """The header fields that all formats have."""

    property: str | None  # None: a plain execution
    breach: Breach | None
    loop: int | None  # the steps from this one on (counted from 0) form a cycle
    length: int
    engine: str
    seed: int | None
    initial: int  # which initial state of the model
    digest: str  # of that state


@dataclass(frozen=True)
class Recording(ABC):
    """A trace file as data. Nothing in it is trusted until it has been replayed."""

    header: RecordedHeader
    steps: tuple[RecordedStep, ...]

    @abstractmethod
    def digest(self, state: State) -> str:
        """Return the digest that the file's writer would have stored for `state`."""

    def has_message(self, step: TraceStep) -> bool:
        """Return whether an executed step consumed the recorded message."""
        return True

    def has_violation(self, violation: Breach | None) -> bool:
        """Return whether `violation` is acceptable in place of the recorded one."""
        return True

    def correction(self, step: TraceStep) -> str | None:
        """Return the later correction of the semantics that changes this step's effect, if any."""
        return None
