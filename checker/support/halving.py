"""The cuts that delta debugging tries, for any list that is to be shrunk."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from math import inf
from typing import TypeVar

MAX_MISSES = 3
MIN_REPEATS = 12  # of one kind of item, in a burst; a race needs fewer moves in all
ALIKE_MISSES = 2
# A burst cannot get short, so it would use up any budget. Its steps count so many times.
BURST_COST = 4
T = TypeVar("T")


def blocks(current: Callable[[], Sequence[T]], sampled_above: float = inf) -> Iterator[Sequence[T]]:
    """Yield the halves of a list that shrinks meanwhile, then its quarters, down to its items.

    While the list is longer than `sampled_above`, a few vain cuts in a row end those of their size.
    So a list that needs its length takes a logarithmic number of tries.
    """
    size = len(current())
    while size:
        size = (min(size, len(current())) + 1) // 2
        misses = 0
        for end in range(len(current()), 0, -max(size, 1)):
            length = len(current())
            if length > sampled_above and misses >= MAX_MISSES:
                break
            if block := current()[max(end - size, 0) : end]:
                yield block
                misses = 0 if len(current()) < length else misses + 1
        if size == 1:
            return


def repeated(kinds: Iterable[Hashable]) -> set[Hashable]:
    return {kind for kind, count in Counter(kinds).items() if count >= MIN_REPEATS}


def distinct_blocks(
    current: Callable[[], Sequence[T]], kind_of: Callable[[T], Hashable]
) -> Iterator[Sequence[T]]:
    """As `blocks`, without the cuts of a burst that are like those that have just been in vain.

    If 256 events wrap a number, it does not matter which of them is dropped. A rarer item ends the
    burst, though: the events before a client leaves may be needless, and those after it needed.
    """
    misses = Counter[Hashable]()
    length = None
    for block in blocks(current):
        if length != len(current()):
            length = len(current())
            common = repeated(map(kind_of, current()))
            misses.clear()
        kinds = frozenset(map(kind_of, block))
        if not kinds <= common:
            misses.clear()
        misses[len(block), kinds] += 1
        if misses[len(block), kinds] <= ALIKE_MISSES:
            yield block
