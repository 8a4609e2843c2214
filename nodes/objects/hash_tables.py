"""Detect keys whose hash has changed since they were added to a dict or set.

That is a bug in the user's code, which the checker would hide when it copies the table.

`key in table` cannot detect it for a dict. CPython accepts an identical key without comparing
hashes, so the lookup succeeds whenever the new hash happens to lead to the old slot.
"""

from __future__ import annotations

from enum import Enum
from typing import Any

from roamcheck.nodes.support.inspection import is_a

from .forms import ATOMS

CHANGED_KEY = "a dict or set with a key whose hash has changed since it was added"


class KeyProbe:
    """A stand-in that equals one key without being that object, so a dict must compare hashes."""

    __slots__ = ("key",)

    def __init__(self, key: object) -> None:
        self.key = key

    def __hash__(self) -> int:
        return hash(self.key)

    def __eq__(self, other: object) -> bool:
        return other is self.key


def has_current_hashes(base: Any, table: Any) -> bool:
    """Return whether every key is stored under its present hash. `base` is the table's C type."""
    is_dict = issubclass(base, dict)
    keys = [*(dict if is_dict else base).__iter__(table)]
    # Strings, integers, classes and the like keep their hash.
    if ATOMS.issuperset(map(type, keys)) or all(is_a(key, (type, Enum)) for key in keys):
        return True
    # A new set hashes the keys afresh, so a key with an outdated hash is left in the difference.
    if not is_dict:
        return not base.difference(table, {*keys})
    if type(table).__iter__ is dict.__iter__:  # then the copy and its set reuse the stored hashes
        return set(dict.copy(table)) == {*keys}
    # The comparison looks up each entry of `table` among the probes, by its stored hash.
    return dict.__eq__(table, {KeyProbe(key): item for key, item in dict.items(table)})
