"""Compute one key for all states that differ only by a renaming of interchangeable nodes.

Symmetry reduction stores this *canonical* key in the visited set. Each value of a slot has an id,
so renaming takes only table lookups.

If there are few renamings, all are tried, and the least result is the key. Otherwise the nodes are
sorted by a weight that reflects their role in the state. After a tie, equivalent states may get
different keys. The search then visits more states, but stays sound.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cache, lru_cache
from itertools import chain
from math import factorial, prod
from random import Random
from threading import RLock
from typing import Any

from roamcheck.nodes.values.identity import identity

from .orbits import require_small_orbit
from .structure import Automorphism

Row = tuple[int, ...]
RECENT_ROWS = 1 << 16
MAX_ENUMERATED = 36  # up to this many renamings are all tried
SIGNATURE_BITS = 48  # so that sums fit in a machine word


class Symmetry:
    """The renamings of a network's interchangeable nodes, as tables over value ids.

    An id stands for a (slot, value) pair in `values`. A *generator* swaps two adjacent names in a
    group of interchangeable nodes.
    """

    def __init__(self, groups: Sequence[Sequence[str]], generators: Iterable[Automorphism]) -> None:
        self.generators = [*generators]
        self.names = [*chain(*groups)]
        self.is_enumerated = prod(factorial(len(group)) for group in groups) <= MAX_ENUMERATED
        later_names = [name for group in groups for name in group[1:]]
        # For each node name: the index of the swap with the previous name, or -1 if it is first in
        # its group.
        self.swap_before = [later_names.index(n) if n in later_names else -1 for n in self.names]
        # By generator and name: the index of the name that it becomes.
        self.name_images = [
            [self.names.index(each.swap(name)) for name in self.names] for each in self.generators
        ]
        # Each entry builds a permutation of the names: (index of an earlier permutation, swap to
        # apply to it). The identity needs no entry.
        self.words = self.spanning_tree() if self.is_enumerated else []
        self.ids: dict[tuple[int, str], int] = {}  # (slot, the value's identity) -> id
        self.values: list[tuple[int, Any]] = []  # id -> (slot, value)
        self.swapped: list[list[int]] = []  # [id][generator] -> the id of the image
        self.permuted: list[list[int]] = []  # [id][permutation], if the group is enumerated
        self.signatures: list[list[int]] = []  # [id][name], otherwise
        self.random = Random(0)  # draws the weights; seeded, so that runs are repeatable
        self.lock = RLock()  # held while the tables grow

    def spanning_tree(self) -> list[tuple[int, int]]:
        """Return a recipe for each permutation of the names, except the identity.

        A recipe is (index of an earlier permutation, index of the swap to apply to it).
        """
        # A permutation lists the image of each name's index. Start from the identity.
        permutations = [[*range(len(self.names))]]
        words = []
        for index, permutation in enumerate(permutations):  # the list grows during the loop
            for generator, images in enumerate(self.name_images):
                if (product := [images[name] for name in permutation]) not in permutations:
                    permutations.append(product)
                    words.append((index, generator))
        return words

    def intern(self, slot: int, value: Any) -> int:
        """Return the id of a slot's value. A new value is added with its whole orbit."""
        key = slot, identity(value)
        if key not in self.ids:
            with self.lock:
                if key not in self.ids:
                    self.add_orbit(slot, value)
        return self.ids[key]

    def add_orbit(self, slot: int, value: Any) -> None:
        """Give ids to a new value of `slot` and to all its renamings.

        Also extend the tables by id: `swapped`, and either `permuted` or `signatures`. The caller
        holds the lock.
        """
        first = len(self.values)
        ids = {(slot, identity(value)): first}
        orbit = [(slot, value)]
        swapped = []
        for source, member in orbit:  # the list grows during the loop
            require_small_orbit(len(orbit))
            targets = []
            for generator in self.generators:
                # Renaming moves the value to another slot, such as that of the other node.
                target, image = generator.slots[source], generator.value(source, member)
                # An unseen image gets the next free id, that of the next entry of `orbit`.
                targets.append(ids.setdefault((target, identity(image)), first + len(orbit)))
                if len(ids) > len(orbit):  # the image is new
                    orbit.append((target, image))
            swapped.append(targets)
        self.values += orbit
        self.swapped += swapped
        if self.is_enumerated:
            self.permuted += map(self.all_images, ids.values())
        else:
            self.add_signatures(range(first, len(self.values)))
        self.ids |= ids  # last, because `intern` reads it without the lock

    def all_images(self, value_id: int) -> list[int]:
        """Return a value's image under each permutation, starting with the identity.

        Each entry of `words` builds a permutation from an earlier one and a generator.
        """
        images = [value_id]
        for earlier, generator in self.words:
            images.append(self.swapped[images[earlier]][generator])
        return images

    def add_signatures(self, orbit: range) -> None:
        """Store in `signatures` a weight for each node name in each new value of `orbit`.

        `canonical` sorts the names by these weights. A weight is random, but stays the same if the
        value and the name are renamed together. So it reflects only the name's role in the value.
        Zero means no weight yet.
        """
        signatures = self.signatures
        signatures += ([0] * len(self.names) for _ in orbit)
        # Start only from `orbit[0]`, once per name. Swaps lead from there to every other (value,
        # name) pair.
        for start in range(len(self.names)):
            weight = 1 + self.random.getrandbits(SIGNATURE_BITS)
            stack = [(orbit[0], start)]
            while stack:
                value_id, name = stack.pop()
                if not signatures[value_id][name]:
                    signatures[value_id][name] = weight
                    names = (images[name] for images in self.name_images)
                    stack += zip(self.swapped[value_id], names, strict=True)

    def canonical(self, ids: Sequence[int]) -> tuple[int, ...]:
        """Return a key that two states share only if one is a renaming of the other."""
        if self.is_enumerated:
            # An id determines its slot, so the sorted ids identify a state. The key is the least of
            # the state's images under all permutations.
            images = zip(*map(self.permuted.__getitem__, ids), strict=True)
            return tuple(min(map(sorted, images)))
        # A name's rank is the sum of its weights in all values of the state.
        ranks = [*map(sum, zip(*map(self.signatures.__getitem__, ids), strict=True))]
        # Sort each group by insertion, and apply every swap of two names to the state as well.
        for start in range(len(ranks)):
            name = start
            # The first name of a group has no predecessor, and -1 as its generator.
            while (generator := self.swap_before[name]) >= 0 and ranks[name - 1] > ranks[name]:
                ranks[name - 1], ranks[name] = ranks[name], ranks[name - 1]
                ids = [self.swapped[value_id][generator] for value_id in ids]
                name = name - 1
        return tuple(sorted(ids))

    def state_key(self, state: Sequence[Any]) -> tuple[int, ...]:
        """Return the canonical key of a state that is given by its values."""
        return self.canonical([self.intern(slot, value) for slot, value in enumerate(state)])

    def representatives(self, values: Sequence[Any]) -> Callable[[Row], Row]:
        """Return a function that maps equivalent states to one representative, the first seen.

        The function takes and returns a row: a state with one index into `values` per slot.
        """
        first_rows: dict[Row, Row] = {}  # a canonical key -> the first row that had it
        translate = cache(lambda slot, index: self.intern(slot, values[index]))

        @lru_cache(RECENT_ROWS)
        def representative(row: Row) -> Row:
            ids = [*map(translate, range(len(row)), row)]
            return first_rows.setdefault(self.canonical(ids), row)

        return representative
