"""Count and limit a search's calls of handlers. Unlike a time limit, that is repeatable."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from math import inf
from threading import local

from roamcheck.nodes.errors import ModelError


class TooManyCalls(ModelError):
    """The limit of `limited_calls` is reached."""


class Calls(local):
    count = 0
    limit = inf
    inputs: set[object] | None = None  # see `recorded_inputs`

    def add(self, outcomes: int) -> None:
        """Count a call once for each of its outcomes, since each is tabled as a step."""
        self.count += outcomes
        if self.count > self.limit:
            raise TooManyCalls


CALLS = Calls()


@contextmanager
def limited_calls(most: int) -> Iterator[None]:
    former, CALLS.limit = CALLS.limit, CALLS.count + most
    try:
        yield
    finally:
        CALLS.limit = former


@contextmanager
def recorded_inputs() -> Iterator[set[object]]:
    """Collect the distinct inputs of handlers: the node, its state, the event and its arguments."""
    former, CALLS.inputs = CALLS.inputs, set()
    try:
        yield CALLS.inputs
    finally:
        CALLS.inputs = former
