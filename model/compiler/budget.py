"""What may still happen in a network, and what a step takes of it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from roamcheck.model.interface import Disabled
from roamcheck.model.network import ALL


@dataclass(frozen=True, slots=True)
class Left:
    """What may still happen."""

    moves: tuple[int, ...]
    at_most: float = ALL
    losses: float = 0
    duplicates: float = 0
    early: float = 0


@dataclass(frozen=True, slots=True)
class Takes:
    """What a step takes of what may still happen: a move of the network, after another one, or one
    more of what is counted.
    """

    what: int | str
    after: int | None = None

    def __call__(self, left: Any) -> Left | Disabled:
        """What is left then."""
        if isinstance(self.what, str):
            n = getattr(left, self.what)
            spent: Left = replace(left, **{self.what: n - 1})
            return spent if n else Disabled(f"{self.what} are left", permanent=True)
        if self.what not in left.moves:
            return Disabled("it has not happened yet", permanent=True)
        if self.after in left.moves:
            return Disabled("what comes before it has happened")
        return replace(left, moves=tuple(n for n in left.moves if n != self.what))  # type: ignore[no-any-return]

    def apart_from(self, other: Takes) -> bool:
        """Neither changes what the other looks at."""
        return not {self.what} & {other.what, other.after} and self.after != other.what
