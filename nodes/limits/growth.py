"""Observe which attributes of the user's nodes keep growing while one action is repeated.

Random runs use such repetition, a burst, to reach limits in the code, such as a full queue. An
attribute that keeps growing may still hit a limit, even a limit hidden in a library. So may an
attribute that keeps shrinking, such as a count of credits or a pool of free identifiers.
"""

from __future__ import annotations

from array import array
from collections import Counter, deque
from collections.abc import Iterable
from typing import Any

from roamcheck.nodes.support.inspection import is_a

from .gauge import CONTAINERS, attributes, members

DEPTH = 5  # the levels of nesting to measure, enough for a client's table of session queues
# A container with more members than this is treated as a log or a cache. Only lengths are measured
# in it, since its numbers keep rising even when it is full.
MAX_RECORD = 32
# Identifies one measured size: an attribute's name, the index of the node among those with that
# attribute, and the indices and names that lead into the value.
Path = tuple[Any, ...]


class Growth:
    """Tracks the range of each length and number in the nodes, across calls of `observe`."""

    def __init__(self) -> None:
        self.ranges: dict[Path, tuple[int, int]] = {}  # the least and the greatest size so far
        self.fallen: set[Path] = set()  # the sizes that have wrapped, or that count down
        # The attributes that were still growing at the latest `observe`. Sizes in `fallen` do not
        # count.
        self.rising: list[str] = []

    def observe(self, values: Iterable[tuple[str, Any]]) -> list[str]:
        """Measure (name, value) pairs, and return the names in which a size set a new high or low.

        A name, such as "Broker.queue", occurs in `values` once for each node that has the
        attribute.
        """
        sizes = Counter[Path]()
        nodes = Counter[str]()
        for name, value in values:
            nodes[name] += 1
            measure(value, (name, nodes[name]), sizes, DEPTH)
        changed = set()
        rising = set()
        for path, size in sizes.items():
            least, greatest = self.ranges.get(path, (size, 0))
            self.ranges[path] = min(least, size), max(greatest, size)
            if size < greatest:
                self.fallen.add(path)
            if not least <= size <= greatest:
                changed.add(path[0])
                if path not in self.fallen:
                    rising.add(path[0])
        self.rising = sorted(rising)
        return sorted(changed)


def measure(value: Any, path: Path, sizes: Counter[Path], depth: int, in_log: bool = False) -> None:
    """Add the lengths and the integers in a value to `sizes`.

    Each part gets its own path, since a total would hide items that move from one part to another.
    """
    kind = type(value)
    if kind is int:
        sizes[path] += 0 if in_log else abs(value)
    elif kind in (bytes, bytearray, array, str):
        # Ignore strings in a log: they get longer even when it is full, as from "e99" to "e100".
        sizes[path] += 0 if in_log else len(value)
    elif is_a(value, CONTAINERS):
        parts = [*members(value)]
        sizes[path] += len(parts)
        in_log = in_log or len(parts) > MAX_RECORD or is_a(value, (deque, set, frozenset))
        for index, part in enumerate(parts if depth else ()):
            measure(part, (*path, None if in_log else index), sizes, depth - 1, in_log)
    elif depth:
        for name, part in attributes(value).items():
            measure(part, (*path, name), sizes, depth - 1, in_log)
