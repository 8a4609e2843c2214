"""Shorten the text of a large value, or of a change to it, by leaving out unimportant items.

These functions take texts and not objects, because a value may be printed by the user's own
`__repr__`, and a property's violation stores only texts. A text is split into items at its brackets
and commas. If its brackets are not balanced, it is cut by characters.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import groupby

from roamcheck.checker.support.text import plural

from .paths import MAX_VALUE, format_replacement
from .readable import bracketed

Rank = Callable[[str], int]  # scores the importance of an item; 0 is the default and the lowest

KEYWORD = re.compile(r"[\w ]+=")  # begins an attribute, as in "term=1" or "global log=[]"
GAP_WIDTH = len("… 100 more, ")
MIN_ITEM = 30  # an item that is cut to fewer characters than this says nothing
MAX_SHARES = 3  # the width of a container is divided among at most this many long items
MAX_EDITS = 4  # the most groups of added or removed items that are shown for one change
MAX_COMPARED = 500  # longer lists are compared with difflib's faster `autojunk` heuristic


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


def format_change(old: str, new: str) -> str:
    """Return "old → new", or for a long collection the items that were removed and added."""
    if max(len(old), len(new)) <= MAX_VALUE:
        return f"{old} → {new}"
    before, after = bracketed(old), bracketed(new)
    if before is None and after is None:
        return format_replacement(old, new)
    if before is None or after is None or before.opening != after.opening:
        return f"{abridged(old, MAX_VALUE)} → {abridged(new, MAX_VALUE)}"
    was, now = before.items, after.items
    if "…" in was or "…" in now:  # an item that was not printed cannot be compared
        return format_replacement(old, new)
    if len(was) == len(now):
        pairs = [(a, b) for a, b in zip(was, now, strict=True) if a != b]
        if len(now) == 1 and pairs:  # as in deque([…])
            return format_change(*pairs[0])
        names = [match[0] for a, _ in pairs if (match := KEYWORD.match(a))]
        if len(names) == len(pairs) > 0 and all(map(str.startswith, (b for _, b in pairs), names)):
            return "; ".join(
                f"{name[:-1]}: {format_change(a.removeprefix(name), b.removeprefix(name))}"
                for name, (a, b) in zip(names, pairs, strict=True)
            )
    edits = [*(set_edits if after.closing == "}" else list_edits)(was, now)]
    if not edits:
        return format_replacement(old, new)
    if len(edits) > MAX_EDITS:
        edits[MAX_EDITS:] = ["…"]
    return f"{'; '.join(edits)} (now {plural(len(now), 'item')})"


def listed(items: Sequence[str]) -> str:
    return abridged(f"[{', '.join(items)}]", MAX_VALUE)[1:-1]


def set_edits(old: Sequence[str], new: Sequence[str]) -> Iterator[str]:
    for sign, items, others in (("−", old, set(new)), ("+", new, set(old))):
        if missing := [item for item in items if item not in others]:
            yield f"{sign} {listed(missing)}"


def list_edits(old: Sequence[str], new: Sequence[str]) -> Iterator[str]:
    """Yield each run of removed items with its old index, and of added items with its new index."""
    from difflib import SequenceMatcher  # slow to import

    start = 0
    while start < min(len(old), len(new)) and old[start] == new[start]:
        start += 1
    old, new = old[start:], new[start:]
    while old and new and old[-1] == new[-1]:
        old, new = old[:-1], new[:-1]
    matcher = SequenceMatcher(None, old, new, autojunk=len(new) > MAX_COMPARED)
    for tag, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        removed, added = old[old_start:old_end], new[new_start:new_end]
        if tag == "replace" and len(removed) == len(added) == 1 and old_start == new_start:
            yield f"[{start + new_start}] {format_change(removed[0], added[0])}"
        elif tag != "equal":
            if removed:
                yield f"− {listed(removed)} at [{start + old_start}]"
            if added:
                yield f"+ {listed(added)} at [{start + new_start}]"
