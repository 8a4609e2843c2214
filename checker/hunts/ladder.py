"""Share a time limit between a hunt's random runs and the *ladder*: ever larger scopes.

Random runs find shallow bugs at any size, and exhaustive checks find deep bugs in small networks. A
user cannot know which kind a protocol has, so a hunt that is limited only by time tries both.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Generator
from time import monotonic
from typing import Any

from .search import SeedSearch

# The random runs start first, since they find a shallow bug within seconds. Then the ladder gets
# most of the time until it has used half of the limit, so that `--first` finds a deep bug early.
HEAD_START = 2.0  # seconds, but at most a tenth of the time limit
LADDER_PACE = 4  # the ladder's seconds for each second of random runs


class Ladder(ABC):
    """An exhaustive search of ever larger scopes, which takes turns with the random runs."""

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
    def climb(self) -> Generator[None]:
        """Search the scopes, and yield at each point where the random runs may take a turn."""

    def advance(self) -> None:
        if next(self.steps, StopIteration) is StopIteration:
            self.allowance = 0

    def take_turn(self) -> None:
        """Search scopes until it is the turn of the random runs again."""
        search = self.search
        while not search.is_over():
            self.seconds_left = min(self.allowance - self.spent, self.seconds - search.elapsed)
            is_ahead = self.spent > LADDER_PACE * (search.elapsed - self.spent - self.head_start)
            if is_ahead or self.seconds_left <= 0:
                return
            began = monotonic()
            self.advance()
            self.spent += monotonic() - began
