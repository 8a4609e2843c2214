"""Observe which attributes of the user's nodes grow during a burst.

Whatever keeps growing may yet meet a limit, however that limit is written, even in a library. So
may whatever keeps shrinking, such as a count of credits or a pool of free identifiers.
"""

from __future__ import annotations

from array import array
from collections import Counter, deque
from collections.abc import Iterable
from typing import Any

from roamcheck.nodes.support.inspection import is_a

from .gauge import CONTAINERS, attributes, members

DEPTH = 5  # as in a library's client, whose table of sessions has a queue in each
# A longer container is taken for a log or a cache. Its numbers get larger even when it is full, so
# only its lengths count.
MAX_RECORD = 32
# An attribute's name, which of the nodes with that attribute has it, and the way into its value.
Path = tuple[Any, ...]


class Growth:
    """Compares the nodes with all earlier looks at them."""

    def __init__(self) -> None:
        self.ranges: dict[Path, tuple[int, int]] = {}  # the least and the greatest size so far
        self.fallen: set[Path] = set()  # the sizes that have wrapped, or that count down
        self.rising: list[str] = []  # the names of the latest look with a size that has only risen

    def observe(self, values: Iterable[tuple[str, Any]]) -> list[str]:
        """Return the names of the values in which a size is larger or smaller than ever before.

        A name, such as "Broker.queue", comes once for each node that has the attribute.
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
    """Add the lengths and the whole numbers in a value to `sizes`.

    The parts have their own paths, since a sum would hide items that move from one to another.
    """
    kind = type(value)
    if kind is int:
        sizes[path] += 0 if in_log else abs(value)
    elif kind in (bytes, bytearray, array, str):
        # The names in a full table still get longer, as from e99 to e100.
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
