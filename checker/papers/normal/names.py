"""Rename the brokers or events in a state or message, for the search's symmetry reduction.

`BrokerSymmetry` computes hash keys by which states that differ only in brokers' names count as one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from hashlib import blake2b
from itertools import permutations
from typing import Any, get_args

from roamcheck.model.compiler.layout import SlotName
from roamcheck.model.interface import Slot
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.values.identity import identity
from roamcheck.spec.declared import Use

from .numbers import SCALARS, declarations, plain_type, use_of, with_fields


class Renaming:
    """Replaces names wherever they occur in a value, and re-sorts each `SortedSet` field."""

    def __init__(self, names: Mapping[str, str]) -> None:
        self.names = names
        self.known: dict[tuple[str, int], Any] = {}

    def __call__(self, value: Any, set_depth: int = 0) -> Any:
        """Return the value with its names replaced.

        `set_depth` is 1 for a sorted set, 2 for a sorted set of sorted sets, and so on.
        """
        kind: Any = type(value)
        if kind is str:
            return self.names.get(value, value)
        if kind in SCALARS:
            return value
        key = identity(value), set_depth
        renamed = self.known.get(key)
        if renamed is None:
            renamed = self.known[key] = self.rename_parts(value, set_depth)
        return renamed

    def rename_parts(self, value: Any, set_depth: int) -> Any:
        kind: Any = type(value)
        if kind is tuple or kind is frozenset:
            items = [self(item, max(set_depth - 1, 0)) for item in value]
            return kind(sorted(items) if set_depth else items)
        changes = {}
        for name, depth in field_set_depths(kind).items():
            if (part := getattr(value, name)) != ():
                changes[name] = self(part, depth)
        return with_fields(value, changes)


@class_cache
def field_set_depths(kind: type) -> dict[str, int]:
    return {name: set_depth_of(hint) for name, hint in declarations(kind).items()}


def set_depth_of(hint: Any) -> int:
    if use_of(hint) is not Use.SORTED_SET:
        return 0
    return 1 + set_depth_of(get_args(plain_type(hint))[0])


class Orbits:
    """A cache of each interned value's *orbit*: its images under all renamings of the brokers.

    Only one member of an orbit is actually renamed. The other members have the same images in
    another order, so they reuse them.
    """

    def __init__(self, renamings: Sequence[Renaming], share: Callable[[Any], Any]) -> None:
        self.renamings = renamings
        self.share = share
        self.positions = {(*each.names.values(),): k for k, each in enumerate(renamings)}
        # `products[k][j]` is the index of the renaming that equals renaming k followed by j.
        self.products: dict[int, list[int]] = {}
        self.known: dict[int, tuple[list[Any], int]] = {}  # id(value): (its orbit, its index)

    def images(self, value: Any) -> list[Any]:
        if id(value) not in self.known:
            orbit = [self.share(rename(value)) for rename in self.renamings]
            self.known |= {id(image): (orbit, k) for k, image in enumerate(orbit)}
            return orbit
        orbit, k = self.known[id(value)]
        if k not in self.products:
            names = (*self.renamings[k].names.values(),)
            self.products[k] = [self.positions[then(names)] for then in self.renamings]
        return [orbit[position] for position in self.products[k]]


class BrokerSymmetry:
    """All renamings of the brokers; the first changes no name."""

    def __init__(self, brokers: Sequence[str], slots: Sequence[SlotName]) -> None:
        orders = permutations(brokers)
        self.renamings = [Renaming(dict(zip(brokers, order, strict=True))) for order in orders]
        self.slots = slots
        self.part_keys: dict[tuple[Slot, object, str], int] = {}

    def keys(self, slot: Slot, value: Any) -> bytes:
        """Return an 8-byte hash of the renamed slot and value for each renaming, concatenated.

        A value's hash is the XOR of the hashes of its fields or messages. Those are cached, since
        they recur in many values.
        """
        kind: Any = type(value)
        parts: list[tuple[object, Any, int]]
        if kind is tuple:
            parts = [(position, message, 0) for position, message in enumerate(value)]
        elif depths := field_set_depths(kind):
            parts = [(name, getattr(value, name), depths[name]) for name in depths]
            parts.append(("", kind.__qualname__, 0))
        else:
            parts = [("", value, 0)]
        keys = 0
        for place, part, set_depth in parts:
            known = slot, place, identity(part)
            if known not in self.part_keys:
                self.part_keys[known] = self.keys_of_part(slot, place, part, set_depth)
            keys ^= self.part_keys[known]
        return keys.to_bytes(8 * len(self.renamings))

    def keys_of_part(self, slot: Slot, place: object, part: Any, set_depth: int) -> int:
        texts = (
            f"{rename(self.slots[slot])} {place} {identity(rename(part, set_depth))}"
            for rename in self.renamings
        )
        digests = (blake2b(ascii(text).encode(), digest_size=8).digest() for text in texts)
        return int.from_bytes(b"".join(digests))
