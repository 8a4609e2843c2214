"""Choose which blocks of a list to try deleting, to shrink a counterexample by delta debugging.

A deletion fails if it has to be undone. A *burst* is many items of one kind, such as the 256 events
that overflow a counter.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from math import inf

MAX_FAILED_DELETIONS = 3
MIN_REPEATS = 12  # this many items of one kind make a burst; a race needs fewer moves in all
MAX_ALIKE_FAILURES = 2
# Steps cost this many times more of the shrinking budget if the run has a burst. Shrinking then
# gives up sooner, since a burst cannot be made short.
BURST_COST = 4


def blocks[T](
    current: Callable[[], Sequence[T]], sampled_above: float = inf
) -> Iterator[Sequence[T]]:
    """Yield the halves of `current()`, then its quarters, down to single items.

    The caller may delete each block. If the list is longer than `sampled_above`, the next smaller
    size begins after `MAX_FAILED_DELETIONS` failures in a row. So a long list that cannot shrink
    takes only a logarithmic number of tries.
    """
    size = len(current())
    while size:
        size = (min(size, len(current())) + 1) // 2
        failures = 0
        for end in range(len(current()), 0, -max(size, 1)):
            length = len(current())
            if length > sampled_above and failures >= MAX_FAILED_DELETIONS:
                break
            if block := current()[max(end - size, 0) : end]:
                yield block
                failures = 0 if len(current()) < length else failures + 1
        if size == 1:
            return


def repeated(kinds: Iterable[Hashable]) -> set[Hashable]:
    return {kind for kind, count in Counter(kinds).items() if count >= MIN_REPEATS}


def distinct_blocks[T](
    current: Callable[[], Sequence[T]], kind_of: Callable[[T], Hashable]
) -> Iterator[Sequence[T]]:
    """Yield blocks to delete, like `blocks`, but skip those that resemble recent failed deletions.

    If 256 equal events overflow a counter, there is no point in trying to delete each. The failures
    are forgotten at an item outside the bursts, such as a client leaving: the events before it may
    be needless, even if those after it are needed.
    """
    failures = Counter[Hashable]()
    length = None
    for block in blocks(current):
        if length != len(current()):
            length = len(current())
            common = repeated(map(kind_of, current()))
            failures.clear()
        kinds = frozenset(map(kind_of, block))
        if not kinds <= common:
            failures.clear()
        failures[len(block), kinds] += 1
        if failures[len(block), kinds] <= MAX_ALIKE_FAILURES:
            yield block
