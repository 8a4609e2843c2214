"""Give a part of a hunt's time to a *ladder* of scopes, the smallest first.

Random runs find shallow bugs at any size, and scopes find deep bugs in small networks. A user
cannot know which kind a protocol has, so a hunt that is limited by time alone tries both.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Generator
from time import monotonic
from typing import Any

from roamcheck.checker.hunts.search import SeedSearch

# The runs come first, since they find a shallow bug within a second or two. Then the ladder gets
# most of the time until it has had its half, so that `--first` need not wait long for a deep bug.
HEAD_START = 2.0  # seconds, or a tenth of the hunt
LADDER_PACE = 4  # its seconds for each of the runs


class Ladder(ABC):
    """Takes turns with the runs of a hunt."""

    def __init__(self, search: SeedSearch[Any, Any, Any]) -> None:
        assert search.options.seconds is not None
        self.search = search
        self.seconds = search.options.seconds
        self.head_start = min(HEAD_START, self.seconds / 10)
        self.allowance = self.seconds / 2
        self.spent = 0.0
        self.seconds_left = 0.0  # at the start of the current turn
        self.steps = self.climb()

    @abstractmethod
    def climb(self) -> Generator[None, None, None]:
        """Search the scopes, and yield wherever the runs may go on."""

    def advance(self) -> None:
        if next(self.steps, StopIteration) is StopIteration:
            self.allowance = 0

    def take_turn(self) -> None:
        """Climb until the runs are due again."""
        search = self.search
        while not search.is_over():
            self.seconds_left = min(self.allowance - self.spent, self.seconds - search.elapsed)
            is_ahead = self.spent > LADDER_PACE * (search.elapsed - self.spent - self.head_start)
            if is_ahead or self.seconds_left <= 0:
                return
            began = monotonic()
            self.advance()
            self.spent += monotonic() - began
