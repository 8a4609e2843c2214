"""A variant of the compiled search that renumbers counters, so that the states are finitely many.

A `Renumbering` (`checker/engines/normal_form.py`) rewrites a state to a normal form, which may
record only that two numbers are far apart. After a step brings them closer, they may or may not
still be far apart. So one step can have several successors.

Native code finds one candidate for each enabled step. If its numbers changed, this module replaces
it by all its normal forms.

Each state records the mapping of old to new numbers that produced it, since the step alone does not
identify the state. Counterexamples are replayed with exact numbers, and need no mappings.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from roamcheck.checker.engines.normal_form import NormalForm
from roamcheck.model.interface import Disabled, Model, State, fire

from .commit import NewStates, SafetyChecker
from .constraint import prune_candidates
from .normal_search import NormalSearch
from .reconstruct import chunk_from_rows, materialise_candidates
from .storage.arrays import U64, Integers, StateVectors
from .storage.candidates import ExpandedBatch
from .storage.store import Chunk, SpillableLog
from .tables.predicates import group_rows
from .tables.renumbering_tables import RenumberingTables

UNCHANGED = -1  # the id of the mapping for a successor that needs no renumbering


class RenumberingSearch(NormalSearch):
    """A search that stores and checks each state in its normal form, with its numbers renumbered.

    If `form` has no renumbering, it behaves as a `NormalSearch`. Each initial state must have only
    one normal form, which is so if its numbers are exact.
    """

    def __init__(self, model: Model, form: NormalForm, **keywords: Any) -> None:
        self.renumbers = form.renumbering is not None
        if self.renumbers:
            starts = tuple(state for (state,) in map(form.all, model.initial_states))
            model = replace(model, initial_states=starts)
        super().__init__(model, form, **keywords)
        self.choices = SpillableLog(np.int32, self.folder)  # each non-initial state's mapping
        # The mapping of each candidate of the batch.
        self.mappings: Integers = np.empty(0, np.int64)
        if form.renumbering is not None:
            kept = self.context.cache.get(RenumberingTables)
            if not kept or kept.tables is not self.tables or kept.renumbering != form.renumbering:
                kept = self.context.cache.put(RenumberingTables(self.tables, form.renumbering))
            self.numbers = kept

    def process_batch(self, batch: Chunk, starts_level: bool) -> None:
        if not self.renumbers:
            super().process_batch(batch, starts_level)
            return
        # Storing a batch's new states renumbers them too, so it must not overlap the next
        # expansion.
        expansion = self.expand_batch(batch, starts_level)
        self.renumber_candidates(batch)
        expansion.candidates = self.candidates
        expansion.fired_by_range = self.fired_by_range
        self.numbers.renumbering.verify()
        self.pending.append(expansion)
        self.drain()

    def expand_again(self, batch: Chunk) -> None:
        super().expand_again(batch)
        if self.renumbers:
            if self.model.constraints:
                prune_candidates(self, batch)
            self.renumber_candidates(batch)

    def successors(self, batch: Chunk, origin: Integers, indices: Integers) -> Chunk:
        """Return the successors at `indices`, rewritten by the form's rules but not renumbered."""
        states = materialise_candidates(self, batch, origin, indices)
        if self.has_rules:
            self.normal.normalise(states.rows)
        return states

    def fingerprints(self, rows: StateVectors) -> U64:
        if self.has_rules:
            return self.normal.fingerprints(rows)
        return chunk_from_rows(self, rows).fingerprints

    def renumber_candidates(self, batch: Chunk) -> None:
        """Replace each successor of a batch by one candidate for each of its normal forms."""
        numbers = self.numbers
        origin, indices = self.candidates.by_row(len(batch))
        # Skip the successors that have their parent's fingerprint: self-loops, and steps that leave
        # the state constraint. `edges` indexes the others in `origin` and `indices`.
        has_effect = self.candidates.fingerprints[indices, 0] != batch.fingerprints[origin, 0]
        edges = np.flatnonzero(has_effect)
        raw = self.successors(batch, origin[edges], indices[edges]).rows
        masks = numbers.masks_of(raw)
        differs = (masks != numbers.masks_of(batch.rows)[origin[edges]]).any(axis=1)
        edges, raw = edges[differs], raw[differs]

        first, counts = numbers.mappings_of(raw)
        choices = np.arange(counts.sum()) - np.repeat(np.cumsum(counts) - counts, counts)
        mappings = np.repeat(first, counts) + choices
        raw = np.repeat(raw, counts, axis=0)
        rows = raw.copy()
        numbers.apply(rows, mappings)
        fingerprints = self.fingerprints(rows)
        parents = np.repeat(origin[edges], counts)
        returns = fingerprints[:, 0] == batch.fingerprints[parents, 0]
        self.report_returns(rows[returns], raw[returns])

        if choices.any():
            copies = np.ones(len(indices), np.int64)
            copies[edges] = counts
            indices = self.repeat_candidates(len(batch), origin, indices, copies).astype(np.int64)
            has_effect = np.repeat(has_effect, copies)
        self.candidates.has_effect = has_effect
        replaced = np.repeat(indices[edges], counts) + choices
        self.candidates.fingerprints[replaced] = fingerprints
        self.mappings = np.full(len(self.candidates.step), UNCHANGED, np.int32)
        self.mappings[replaced] = mappings

    def report_returns(self, sources: StateVectors, successors: StateVectors) -> None:
        """Report the steps that change a state, but whose change the renumbering undoes.

        `Renumbering.on_return` is called once for each distinct change from `sources` to
        `successors`.
        """
        if not len(sources):
            return
        numbers = self.numbers
        numbers.add_values()
        is_changed = sources != successors
        changes = np.hstack([sources * is_changed, successors * is_changed])
        examples, _ = group_rows(changes, np.flatnonzero(changes.any(axis=0)).tolist())
        for k in examples.tolist():
            old, new = sources[k, is_changed[k]], successors[k, is_changed[k]]
            numbers.renumbering.on_return(numbers.numbers_of(old), numbers.numbers_of(new))

    def repeat_candidates(
        self, rows: int, origin: Integers, indices: Integers, copies: Integers
    ) -> Integers:
        """Repeat each successor `indices[i]` `copies[i]` times; return the first copies'
        indices.
        """
        old = self.candidates
        ranges = self.split(rows)
        size = np.bincount(origin, copies, rows).astype(np.int64)
        if size.max() > np.iinfo(old.size.dtype).max:
            raise MemoryError
        per_row = max(int(size[lo:hi].mean()) + 1 for lo, hi in ranges)
        new = self.reserve_candidates(rows, len(ranges), per_row)  # `new` may be `old`
        new.size[:rows] = size
        for task, (lo, hi) in enumerate(ranges):
            new.start[lo:hi] = new.range_offset(task, lo) + np.cumsum(size[lo:hi]) - size[lo:hi]
        sources = np.repeat(indices, copies)
        _, targets = new.by_row(rows)
        new.fingerprints[targets] = old.fingerprints[sources]
        new.step[targets] = old.step[sources]
        new.patch[targets] = old.patch[sources]
        new.enabled_flags[:rows] = old.enabled_flags[:rows]
        new.pruned = old.pruned
        moved = np.empty(len(old.step), np.int64)
        moved[indices] = targets[np.cumsum(copies) - copies]
        new.outside = [(parents, moved[outside]) for parents, outside in old.outside]
        steps = [new.step[lo:hi] for lo, hi in self.candidate_spans(rows)]
        self.fired_by_range = np.array([np.bincount(s, minlength=len(self.fired)) for s in steps])
        return moved[indices]

    def new_states(
        self, expansion: ExpandedBatch, count: int, side_tasks: Sequence[Callable[[], None]]
    ) -> NewStates:
        if not self.renumbers:
            return super().new_states(expansion, count, side_tasks)
        for task in side_tasks:
            task()
        candidates = expansion.candidates
        origin, indices = candidates.origin[:count], candidates.new[:count]
        states = self.successors(expansion.batch, origin, indices)
        states.first = self.states
        self.renumber(states, self.mappings[indices])
        new = NewStates(
            states=states,
            may_violate=np.ones(count, np.uint8),
            parents=origin + np.uint32(expansion.batch.first),
            arrivals=candidates.step[indices],
            kept=min(count, self.max_states - self.states),
        )
        # Any slot may have changed, so every invariant is checked.
        candidates.patch[indices] = self.tables.initial_patch()
        SafetyChecker(self, candidates, new).finish()
        new.quiescent = int(np.count_nonzero(states.busy[: new.kept] == 0))
        self.choices.extend(self.mappings[indices[: new.kept]])
        return new

    def renumber(self, states: Chunk, mappings: Integers) -> None:
        changed = np.flatnonzero(mappings != UNCHANGED)
        rows = states.rows[changed]
        self.numbers.apply(rows, mappings[changed])
        states.rows[changed] = rows
        states.fingerprints[changed] = self.fingerprints(rows)

    def finish_rebuilt(self, states: Chunk, state_ids: Integers) -> None:
        if self.renumbers:
            if self.has_rules:
                self.normal.normalise(states.rows)
            self.renumber(states, self.choices.take(state_ids - len(self.initial)))

    def vector(self, i: int) -> State:
        """Return the normal form of state i, by replaying its path in Python."""
        form = self.normal.form
        ancestors = []
        while i >= len(self.initial):
            ancestors.append(i)
            i = self.parent[i]
        state = self.model.initial_states[self.initial[i]]
        for each in reversed(ancestors):
            after = fire(self.model, self.model.steps[self.arrival[each]], state)
            assert not isinstance(after, Disabled)
            state = form.of(after)
            if self.renumbers and (choice := self.choices[each - len(self.initial)]) != UNCHANGED:
                state = self.numbers.renumbering.applied(state, self.numbers.mappings[choice])
        return state
