"""Shorten the text of a large value by leaving out unimportant items.

These functions take texts and not objects, because a value may be printed by the user's own
`__repr__`, and a property's violation stores only texts. A text is split into items at its brackets
and commas. If its brackets are not balanced, it is cut by characters.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import groupby

from .readable import bracketed

Rank = Callable[[str], int]  # scores the importance of an item; 0 is the default and the lowest

KEYWORD = re.compile(r"[\w ]+=")  # begins an attribute, as in "term=1" or "global log=[]"
GAP_WIDTH = len("… 100 more, ")
MIN_ITEM = 30  # an item that is cut to fewer characters than this says nothing
MAX_SHARES = 3  # the width of a container is divided among at most this many long items


def unranked(item: str) -> int:
    return 0


def cut_middle(text: str, limit: int) -> str:
    """Return the start and the end of a text, in at most `limit` characters."""
    kept = (limit - 1) // 2
    return text if len(text) <= limit else f"{text[:kept]}…{text[-kept:]}"


def abridged(text: str, limit: int, rank: Rank = unranked) -> str:
    """Shorten the text of a value to about `limit` characters, by leaving out items.

    Each container keeps the items that `rank` scores highest. Among equal scores, it prefers the
    items near its two ends.
    """
    parts = bracketed(text) if len(text) > limit else None
    if parts is None or len(parts.opening) > limit:
        return cut_middle(text, limit)
    items = parts.items
    ranks = [*map(rank, items)]
    best = max(ranks)
    # Try to keep all attributes of an object, whatever their rank: unlike list items, they are not
    # alike.
    wanted = [i for i, item in enumerate(items) if ranks[i] == best or KEYWORD.match(item)]
    wanted.sort(key=lambda i: (-ranks[i], min(i, len(items) - 1 - i)))
    room = limit - len(parts.opening) - GAP_WIDTH * (len(items) > 1)
    long_items = sum(len(items[i]) > room for i in wanted if ranks[i] == best)
    share = max(MIN_ITEM, room // min(max(long_items, 1), MAX_SHARES))
    kept: dict[int, str] = {}
    for index in wanted:
        width = share if ranks[index] == best else MIN_ITEM
        item = abridged(items[index], width, rank)
        is_isolated = bool(kept) and kept.keys().isdisjoint((index - 1, index + 1))
        cost = len(item) + 2 + GAP_WIDTH * (is_isolated and 0 < index < len(items) - 1)
        if kept and cost > room:
            break
        kept[index] = item
        room -= cost
    return parts.opening + ", ".join(with_gaps(items, kept)) + parts.closing


def with_gaps(items: Sequence[str], kept: dict[int, str]) -> Iterator[str]:
    """Yield the kept items in order, with a text such as "… 3 more" where items are left out."""
    is_complete = items[-1] != "…"  # otherwise the text has already lost some items
    for is_kept, run in groupby(range(len(items)), kept.__contains__):
        if is_kept:
            yield from (kept[index] for index in run)
        else:
            yield f"… {len([*run]):,} more" if is_complete else "…"
