"""The interface to a parsed trace file, whatever its format, through which it is replayed.

A file has a label for each step, and a digest of each state.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.model.interface import Model, State, Step
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.masking import split_at_names
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.verdicts.deviation import Deviation


class ModelNotNamed(UsageError):
    """A trace can be executed only with the user's network or variant, and none was named."""


@dataclass(frozen=True, slots=True)
class RecordedStep:
    number: int  # from 1
    kind: str  # the action
    arguments: tuple[tuple[str, str], ...]
    message: Any  # None if the step consumes none, or the format does not store it
    digest: str  # of the state after the step
    ticks: int = 0  # the clock ticks before the step, if the model rounds its durations

    def __str__(self) -> str:
        return f"{self.kind}({', '.join(value for _, value in self.arguments)})"


@dataclass(frozen=True, kw_only=True)
class RecordedHeader:
    """The header fields that all formats have."""

    property: str | None  # None: a plain execution
    violation: Violation | None
    loop: int | None  # the steps from this one on (counted from 0) form a cycle
    length: int
    engine: str
    seed: int | None
    initial: int  # which initial state of the model
    digest: str  # of that state
    deviations: tuple[Deviation, ...] | None = None


@dataclass(frozen=True)
class Recording(ABC):
    """A trace file as data. Nothing in it is trusted until it has been replayed."""

    header: RecordedHeader
    steps: tuple[RecordedStep, ...]

    @property
    @abstractmethod
    def subject(self) -> str:
        """The name of the recorded network or scenario."""

    @property
    def has_fixed_start(self) -> bool:
        """Whether every Python and release gives the initial state the same index."""
        return True

    @property
    def is_followed_portably(self) -> bool:
        """Whether the replay must use the coarse digests that all Python versions share."""
        return False

    @abstractmethod
    def digest(self, state: State) -> str:
        """Return the digest that the file's writer would have stored for `state`."""

    def for_model(self, model: Model) -> Recording:
        """Return the recording, prepared for the states of this build of its model."""
        return self

    def has_state(self, number: int, state: State) -> bool:
        """Return whether `state` is the recorded one after `number` steps."""
        return self.digest(state) == self.stored_digest(number)

    def stored_digest(self, number: int) -> str:
        return self.steps[number - 1].digest if number else self.header.digest

    @property
    def secrets(self) -> Sequence[str]:
        """The names of the secrets on which the states may depend. The file has them masked."""
        return ()

    def differing_arguments(self, recorded: RecordedStep, step: Step) -> set[str]:
        """Return the arguments in which two labels differ. A masked secret matches any text."""
        differing = {name for name, _ in {*step.arguments} ^ {*recorded.arguments}}
        actual = dict(step.arguments)
        for name, text in recorded.arguments if self.secrets else ():
            pattern = ".*".join(map(re.escape, split_at_names(text, self.secrets)[::2]))
            if name in actual and re.fullmatch(pattern, actual[name], re.DOTALL):
                differing.discard(name)
        return differing

    def has_message(self, step: TraceStep) -> bool:
        """Return whether an executed step consumed the recorded message."""
        return True

    def has_violation(self, violation: Violation | None) -> bool:
        """Return whether `violation` is acceptable in place of the recorded one."""
        return True

    def steps_with_legacy_label(self, model: Model, recorded: RecordedStep) -> list[int]:
        """Return the indices of the steps that earlier releases all recorded under this label."""
        return []

    def hash_seed_caveat(self) -> str | None:
        """Return a warning if the recorded run's hash seed may have ordered sets differently."""
        return None

    def general_correction(self) -> tuple[Recording, str] | None:
        """Return a more lenient copy of the recording and a warning, or None.

        The copy skips the old digests that this release cannot reproduce.
        """
        return None

    def correction(self, step: TraceStep) -> str | None:
        """Describe the later bug fix, if any, that makes an old trace differ at this step."""
        return None
