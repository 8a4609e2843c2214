"""A variant of the compiled search in which states that behave alike count as one.

States may differ only in ways that do not matter, such as node names or the size of sequence
numbers. A `NormalForm` (`checker/engines/normal_form.py`) maps them all to one state. It flags each
value of a state with *marks*, such as "holds the number 3". The marks decide which rules rewrite
the values.

This module caches marks and rewrites in arrays, so that native code can normalise whole batches of
states.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from operator import itemgetter
from typing import Any

import numpy as np
from numpy.typing import DTypeLike, NDArray

from roamcheck.checker.engines.normal_form import LOADED, NOT_LOADED, NormalForm
from roamcheck.model.interface import Model, State
from roamcheck.native import extension as kernels

from .expand import NO_STEPS
from .reconstruct import rebuild
from .search import CompiledSearch
from .storage.arrays import I64, U8, U16, U32, U64, Integers, StateVectors
from .storage.candidates import aligned_zeros
from .storage.store import Chunk
from .tables.model_tables import Tables
from .workers import Workers


class NormalTables:
    """Arrays that cache each distinct value's marks, rewrites, hash keys and load.

    `form.load` gives each value a number, its *load*. A state gets the mark LOADED if its values'
    loads sum to `form.limit` or more.
    """

    def __init__(self, tables: Tables, form: NormalForm, threads: Workers) -> None:
        self.threads = threads
        self.tables = tables
        self.form = form
        self.used_marks = LOADED | NOT_LOADED
        for rule in form.rules:
            self.used_marks |= rule.needs | rule.unless
        self.words = -(-self.used_marks.bit_length() // 64)
        self.needs = self.as_words([rule.needs for rule in form.rules])
        self.unless = self.as_words([rule.unless for rule in form.rules])
        self.size = 0  # the number of values in the arrays below, which have spare rows
        self.marks = np.zeros((0, self.words), np.uint64)
        self.load = np.zeros(0, np.uint32)
        self.is_marked = np.zeros(0, np.uint8)
        self.keys = np.zeros((0, form.renamings), np.uint64)
        self.rewritten = np.zeros((0, len(form.rules)), np.int32)

    def as_words(self, marks: Sequence[int]) -> U64:
        data = b"".join([(m & self.used_marks).to_bytes(8 * self.words, "little") for m in marks])
        return np.frombuffer(data, "<u8").astype(np.uint64).reshape(len(marks), self.words)

    def add_values(self) -> None:
        """Add the values that were interned since the last call."""
        form = self.form
        new = slice(self.size, len(self.tables.values))
        if new.stop > len(self.load):
            self.marks = grown(self.marks, new.stop)
            self.load = grown(self.load, new.stop)
            self.is_marked = grown(self.is_marked, new.stop)
            self.keys = grown(self.keys, new.stop)
            self.rewritten = grown(self.rewritten, new.stop)
        slots, values = self.tables.slots[new], self.tables.values[new]
        self.marks[new] = self.as_words([*map(form.marks, slots, values)])
        self.load[new] = [*map(form.load, slots, values)]
        self.is_marked[new] = self.marks[new].any(axis=1) | (self.load[new] > 0)
        self.rewritten[new] = kernels.NOT_REWRITTEN
        # If nodes are never renamed, use the engine's usual hash keys. The cycle check computes
        # fingerprints from those, and they must match.
        if form.renamings == 1:
            self.keys[new] = self.tables.key.array[new]
        else:
            keys = np.frombuffer(b"".join(map(form.keys, slots, values)), np.uint64)
            self.keys[new] = keys.reshape(len(values), form.renamings)
        self.size = new.stop

    def arrays(self) -> kernels.NormalArrays:
        """Return the up-to-date arrays for a native call, with scratch space for one thread."""
        if self.size < len(self.tables.values):
            with self.tables.lock:  # `form.load` may run the user's code
                self.add_values()
        return kernels.NormalArrays(
            marks=self.marks,
            load=self.load,
            is_marked=self.is_marked,
            limit=self.form.limit,
            needs=self.needs,
            unless=self.unless,
            rewritten=self.rewritten,
            keys=self.keys,
            total=aligned_zeros((self.words,), np.uint64),
            marked=aligned_zeros((len(self.tables.model.layout.slots),), np.uint32),
        )

    def run(self, kernel: Callable[[kernels.NormalArrays, U32], int], rows: int) -> None:
        """Run a native `kernel` on the first `rows` states, in passes until all are finished.

        Between two passes, Python computes the rewrites that the kernel found missing.
        """
        parts = [np.arange(lo, hi, dtype=np.uint32) for lo, hi in self.threads.split(rows)]
        while parts:
            counts = self.threads.starmap(kernel, [(self.arrays(), todo) for todo in parts])
            parts = [todo[:left] for todo, left in zip(parts, counts, strict=True) if left]
            if parts:
                self.rewrite_wanted()

    def rewrite_wanted(self) -> None:
        tables = self.tables
        wanted = np.flatnonzero(self.rewritten[: self.size] == kernels.REWRITE_WANTED)
        with tables.lock:
            for position in wanted.tolist():
                old, rule = divmod(position, len(self.form.rules))
                slot = tables.slots[old]
                value = self.form.rules[rule].rewrite(slot, tables.values[old])
                self.rewritten[old, rule] = tables.intern(slot, value)

    def normalise(self, rows: StateVectors) -> None:
        self.run(lambda form, todo: kernels.normalise_rows(form, rows, todo), len(rows))

    def fingerprints(self, rows: StateVectors) -> U64:
        """Return the fingerprint of each row, which is in normal form."""
        out = np.empty(len(rows), np.uint64)
        kernels.fingerprint_rows(self.arrays(), rows, np.empty(self.form.renamings, np.uint64), out)
        return out.reshape(-1, 1)


def grown(array: NDArray[Any], size: int) -> NDArray[Any]:
    larger = np.zeros((2 * size, *array.shape[1:]), array.dtype)
    larger[: len(array)] = array
    return larger


class NormalSearch(CompiledSearch):
    """A search that identifies each state by the fingerprint (hash) of its normal form.

    A new state is stored and checked just as its step produced it. It is normalised only when it is
    expanded, and is never renamed. So storing states and building paths work as in any search. With
    rules or renamings, fingerprints must have 64 bits.
    """

    def __init__(self, model: Model, form: NormalForm, **keywords: Any) -> None:
        initial_states = tuple(map(form.of, model.initial_states))
        super().__init__(replace(model, initial_states=initial_states), **keywords)
        self.normal = NormalTables(self.tables, form, self.threads)
        self.has_rules = bool(form.rules) or form.renamings > 1
        # The cycle check usually skips edges that no step can undo. Turn that off: a step may raise
        # a number that a rewrite rule lowers again, which forms a cycle.
        self.has_edge_patches = False

    def row_type(self) -> DTypeLike:
        return np.uint32  # rewriting states may create value ids beyond 16 bits

    def _distinct_initial_states(self) -> Chunk:
        states = super()._distinct_initial_states()
        if not self.has_rules:
            return states
        fingerprints = self.normal.fingerprints(states.rows)
        first = np.sort(np.unique(fingerprints, return_index=True)[1])
        self.initial = [self.initial[k] for k in first]
        return Chunk(states.rows[first], fingerprints[first], states.busy[first], first=0)

    def expand(self, batch: Chunk, full: U8, only_step: U16 = NO_STEPS) -> I64:
        if not self.has_rules:
            return super().expand(batch, full, only_step)
        self.normal.normalise(batch.rows)
        fired = super().expand(batch, full, only_step)
        self.normal.run(
            partial(self.fingerprint_successors, self.tables.arrays(), batch.rows), len(batch)
        )
        return fired

    def resolve_misses(self, batch: Chunk, misses: list[list[int]], resolved: set[int]) -> None:
        """Evaluate the missing steps, grouped by step so that its code stays in the CPU cache."""
        super().resolve_misses(batch, sorted(misses, key=itemgetter(1)), resolved)

    def fingerprint_successors(
        self, tables: kernels.TableArrays, rows: StateVectors, form: kernels.NormalArrays, todo: U32
    ) -> int:
        candidates = self.candidates
        return kernels.fingerprint_successors(
            tables,
            form,
            rows,
            candidates.start,
            candidates.size,
            candidates.patch,
            candidates.fingerprints,
            aligned_zeros((rows.shape[1],), np.uint32),
            aligned_zeros((2, self.normal.form.renamings), np.uint64),
            todo,
        )

    def normal_states(self, state_ids: Integers) -> list[State]:
        """Return the normal forms of the states with these sorted ids."""
        rows = rebuild(self, state_ids).rows
        self.normal.normalise(rows)
        return [*map(self.tables.state, rows.tolist())]
