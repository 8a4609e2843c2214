"""Verify that renaming nodes in a function's input renames them in its result.

Symmetry reduction is sound only if the user's code has this property. Each new input is tested with
its whole orbit.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Sequence
from typing import Any

from roamcheck.nodes.errors import ModelError

from .renaming import Swap

MAX_ORBIT = 100_000
MAX_VERIFIED = 2_000_000  # remembered inputs per function
MAX_TEXT_LENGTH = 300
SET_HINT = "keep collections of names in a frozenset, not a tuple or list, and do not order by name"


def asymmetry(swap: Swap, example: str, hint: str = SET_HINT) -> ModelError:
    """Return the error for two nodes that are declared symmetric, but differ as in `example`."""
    return ModelError(f"symmetric: {swap} are not interchangeable: {example}; {hint}")


def shortened(text: str) -> str:
    return text if len(text) <= MAX_TEXT_LENGTH else text[:MAX_TEXT_LENGTH] + "…"


def require_small_orbit(size: int) -> None:
    """Raise ModelError if `size`, the number of renamings of one value, is too large."""
    if size > MAX_ORBIT:
        raise ModelError(
            f"symmetric: one value has more than {MAX_ORBIT:,} renamings, too many to verify;"
            " split the group into smaller ones"
        )


class Equivariance(ABC):
    """Checks f(swap(x)) == swap(f(x)) for each swap of two names and each x in an orbit.

    Every renaming is a sequence of these swaps, so all renamings are covered.
    """

    def __init__(self, swaps: Sequence[Swap]) -> None:
        self.swaps = swaps
        self.verified: set[Hashable] = set()

    @abstractmethod
    def key(self, argument: Any) -> Hashable:
        """Return a key that only identical inputs share."""

    @abstractmethod
    def rename(self, swap: Swap, argument: Any) -> Any:
        """Return the image of an input."""

    @abstractmethod
    def evaluate(self, argument: Any) -> Any:
        """Call the function."""

    @abstractmethod
    def compare(self, swap: Swap, argument: Any, result: Any, image: Any, actual: Any) -> None:
        """Raise ModelError unless `result`, renamed, equals `actual`.

        `result` is the function's result for `argument`, and `actual` for the renamed input
        `image`.
        """

    def verify(self, argument: Any) -> None:
        """Check the orbit of an input, unless that has been done. Raises ModelError."""
        if (key := self.key(argument)) in self.verified:
            return
        # `orbit` lists each renaming with the function's result. `positions` indexes it by key.
        positions = {key: 0}
        orbit = [(argument, self.evaluate(argument))]
        for position, (member, result) in enumerate(orbit):  # the list grows during the loop
            for swap in self.swaps:
                image = self.rename(swap, member)
                target = positions.setdefault(self.key(image), len(orbit))
                if target == len(orbit):  # the image is new
                    require_small_orbit(target)
                    orbit.append((image, self.evaluate(image)))
                # A swap is its own inverse, so a pair with an earlier member is already compared.
                if target >= position:
                    self.compare(swap, member, result, *orbit[target])
        # Bound the memory. A forgotten input is merely verified again.
        if len(self.verified) > MAX_VERIFIED:
            self.verified.clear()
        self.verified.update(positions)
