"""A trie that maps the inputs of steps and predicates, as value ids, to their cached results.

Python code fills the trie, which is a dict. The kernels read copies of it in arrays.
"""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from itertools import chain

import numpy as np

from roamcheck.native.extension import TableArrays, store_entries

from .column import INITIAL_CAPACITY, Column


class TrieCopy:
    """A copy of the trie as a hash table in an array, for the kernels.

    One batch of states is expanded while the successors of another are stored and checked. Each of
    these two jobs has its own copy, which is updated only between that job's kernel calls.
    """

    def __init__(self) -> None:
        self.table = np.zeros((INITIAL_CAPACITY, 2), np.int64)  # (key, result); key 0 is free
        # Shifting a 64-bit hash right by this much gives a position in `table`.
        self.shift = np.uint64(64 - (INITIAL_CAPACITY.bit_length() - 1))
        self.synced = 0  # how much of the trie's pending list has been copied
        self.size: tuple[int, ...] = ()  # the memo tables' lengths when `arrays` was built
        self.arrays: TableArrays | None = None  # cached while the tables have this `size`

    def update(self, entries: array[int], total: int) -> None:
        """Copy the new (key, result) pairs of `entries` into `table`, resized for `total` pairs.

        `entries` alternates keys and results. Its first `synced` numbers are in the table already.
        """
        capacity = len(self.table)
        while 2 * total >= capacity:  # stay under half full, for linear probing
            capacity *= 2
        if capacity > len(self.table):
            table = np.zeros((capacity, 2), np.int64)
            self.shift = np.uint64(64 - (capacity.bit_length() - 1))
            store_entries(self.table, table, self.shift)
            self.table = table
        unseen = np.frombuffer(entries, np.int64)[self.synced :].reshape(-1, 2)
        store_entries(unseen, self.table, self.shift)
        self.synced = len(entries)


class LookupTrie:
    """Maps (node, value id) to a child node or, at the end of a path, to a result."""

    def __init__(self, copies: int) -> None:
        """Create an empty trie and `copies` in arrays, one for each group of kernel calls."""
        self.entries: dict[int, int] = {}  # keyed by node << 32 | value
        self.copies = [TrieCopy() for _ in range(copies)]
        # A bit mask of the values for which a predicate is known to hold at this node.
        self.holds = Column(np.uint64)  # by node
        self.holds.append(0)  # node 0 is unused, because the key 0 marks a free entry
        self._new = array("q")  # flat (key, result) pairs that some copy still lacks

    def new_node(self) -> int:
        """Allocate a trie node and return its id."""
        return self.holds.append(0)

    def get(self, node: int, value: int) -> int | None:
        """Return the entry for `value` at `node`, or None."""
        return self.entries.get(node << 32 | value)

    def put(self, node: int, value: int, result: int) -> int:
        """Store `result` for `value` at `node`, and return it."""
        key = node << 32 | value
        self.entries[key] = result
        self._new.append(key)
        self._new.append(result)
        return result

    def walk(self, node: int, values: Sequence[int]) -> int:
        """Follow `values` from `node`, creating missing nodes; return the last node."""
        # `get`, `new_node` and `put` are inlined, because this runs for every miss.
        entries = self.entries
        new = self._new
        nodes = self.holds.items
        for value in values:
            key = node << 32 | value
            child = entries.get(key)
            if child is None:
                child = entries[key] = len(nodes)
                nodes.append(0)
                new.append(key)
                new.append(child)
            node = child
        return node

    def discard(self, result: int) -> None:
        """Remove all entries with this result. No kernel may be running."""
        for key in [key for key, stored in self.entries.items() if stored == result]:
            del self.entries[key]
        # The array copies cannot delete entries, so empty them and queue every entry again.
        self.copies = [TrieCopy() for _ in self.copies]
        self._new = array("q", chain.from_iterable(self.entries.items()))

    def sync(self, copy: TrieCopy) -> None:
        """Copy the queued entries to `copy`, and empty the queue once every copy has them."""
        if copy.synced < len(self._new):
            copy.update(self._new, len(self.entries))
            if all(other.synced == len(self._new) for other in self.copies):
                self._new = array("q")
                for other in self.copies:
                    other.synced = 0
