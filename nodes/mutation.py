"""Let helper code reach the purity checks of the user's function that is now running.

The user's functions, such as an immutable node's handlers, run under *guards*, which check that
they are pure. `ACTIVE` holds the guards of the running call, so they need not be passed down as an
argument.
"""

from __future__ import annotations

from typing import Protocol

from .support.per_thread import PerThread
from .warning_codes import CodedWarning


class CodeGuards(Protocol):
    """The interface of the running call's guards, which `functions.FunctionGuards` implements."""

    sampled_sets: set[str]
    unsettled_sets: set[str]
    explores_built_sets: bool
    samples_set_orders: bool

    @property
    def can_unfreeze(self) -> bool: ...
    def add_input(self, encoding: str) -> bool: ...
    def compare(self, where: object) -> None: ...
    def should_repeat(self) -> bool: ...
    def warn(self, warning: CodedWarning) -> None: ...


ACTIVE = PerThread[CodeGuards]()


def warn(warning: CodedWarning) -> None:
    """Record a warning with the guards of the running call. Do nothing if no guards are active."""
    if (guards := ACTIVE.value) is not None:
        guards.warn(warning)
