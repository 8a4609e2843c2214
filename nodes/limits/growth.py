"""Observe which attributes of the user's nodes grow during a burst.

Whatever keeps growing may yet meet a limit, however that limit is written, even in a library.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from roamcheck.nodes.inspection import is_a

from .gauge import CONTAINERS, DEPTH, TEXTS, attributes, members


class Growth:
    def __init__(self) -> None:
        self.peaks: dict[str, int] = {}

    def observe(self, values: Iterable[tuple[str, Any]]) -> list[str]:
        """Return the names whose values are larger than ever before.

        A name, such as "Broker.queue", comes once for each node that has the attribute.
        """
        sizes: dict[str, int] = {}
        for name, value in values:
            sizes[name] = sizes.get(name, 0) + size_of(value, DEPTH)
        grown = {name: size for name, size in sizes.items() if size > self.peaks.get(name, 0)}
        self.peaks |= grown
        return sorted(grown)


def size_of(value: Any, depth: int) -> int:
    """Add up the lengths and the whole numbers in a value."""
    if type(value) is int:
        return abs(value)
    if type(value) in TEXTS:
        # The names in a full table still get longer, as from e99 to e100.
        return 0 if type(value) is str and depth < DEPTH else len(value)
    parts = [*(members(value) if is_a(value, CONTAINERS) else attributes(value).values())]
    return len(parts) + sum(size_of(part, depth - 1) for part in parts if depth)
