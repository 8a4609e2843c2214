"""Word a change to a large value as the items that were removed and added.

Like `shortening.py`, these functions take texts and not objects.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
lazy from difflib import SequenceMatcher

from roamcheck.checker.support.text import plural

from .paths import MAX_VALUE, format_replacement
from .readable import bracketed
from .shortening import KEYWORD, abridged

MAX_EDITS = 4  # the most groups of added or removed items that are shown for one change
MAX_COMPARED = 500  # longer lists are compared with difflib's faster `autojunk` heuristic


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
