"""Choose which blocks of a list to try deleting, to shrink a counterexample by delta debugging.

A deletion is a *miss* if it has to be undone. A *burst* is many items of one kind, such as the 256
events that overflow a counter.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from math import inf

MAX_MISSES = 3
MIN_REPEATS = 12  # this many items of one kind make a burst; a race needs fewer moves in all
ALIKE_MISSES = 2
# Steps cost this many times more of the shrinking budget if the run has a burst. Shrinking then
# gives up sooner, since a burst cannot be made short.
BURST_COST = 4


def blocks[T](
    current: Callable[[], Sequence[T]], sampled_above: float = inf
) -> Iterator[Sequence[T]]:
    """Yield the halves of `current()`, then its quarters, down to single items.

    The caller may delete each block. If the list is longer than `sampled_above`, the next smaller
    size begins after `MAX_MISSES` misses in a row. So a long list that cannot shrink takes only a
    logarithmic number of tries.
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


def distinct_blocks[T](
    current: Callable[[], Sequence[T]], kind_of: Callable[[T], Hashable]
) -> Iterator[Sequence[T]]:
    """Yield blocks to delete, like `blocks`, but skip those that resemble recent misses.

    If 256 equal events overflow a counter, there is no point in trying to delete each. The misses
    are forgotten at an item outside the bursts, such as a client leaving: the events before it may
    be needless, even if those after it are needed.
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
