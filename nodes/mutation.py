"""The guards of the running call of a frozen node, for code that is not handed them."""

from __future__ import annotations

from typing import Protocol

from .support.per_thread import PerThread
from .warning_codes import CodedWarning


class CodeGuards(Protocol):
    """What is known about the code of the running call; see `functions.FunctionGuards`."""

    sampled_sets: set[str]
    unsettled_sets: set[str]
    deciding_sets: set[str]
    explores_built_sets: bool

    @property
    def can_unfreeze(self) -> bool: ...
    def add_input(self, encoding: str) -> bool: ...
    def compare(self, where: object) -> None: ...
    def should_repeat(self) -> bool: ...
    def warn(self, warning: CodedWarning) -> None: ...


ACTIVE = PerThread[CodeGuards]()


def warn(warning: CodedWarning) -> None:
    """Leave a warning about the running call, if it is a guarded one."""
    if (guards := ACTIVE.value) is not None:
        guards.warn(warning)
