"""Gather the cached results of a model's steps and predicates into arrays for the search.

The kernels cannot call the model, and only look results up. So the tables grow on demand. A kernel
reports the state and the step or predicate of each failed lookup, and Python then evaluates the
model's function, once. The stored results must equal those of `roamcheck.model.interface.fire`.
`TableArrays` documents the columns.
"""

from __future__ import annotations

from roamcheck.checker.engines.context import Cache
from roamcheck.model.interface import Model
from roamcheck.native.extension import TableArrays

from .lookup import TrieCopy
from .step_tables import StepTables
from .value_table import Memos

COMMIT_COPY = 1  # the trie copy of the thread that stores and checks new states


class Tables(StepTables):
    """All memo tables of one model."""

    def arrays(self, copy: int = 0) -> TableArrays:
        """Return the kernels' snapshot of the tables, valid until the next call for this copy.

        `copy` is the trie's copy to use: 0 for expansion, or COMMIT_COPY. With one worker, both
        are the same copy.
        """
        with self.lock:
            return self._arrays(self.lookup.copies[copy % len(self.lookup.copies)])

    def _arrays(self, copy: TrieCopy) -> TableArrays:
        """Return the tables as arrays, reusing the snapshot in `copy` if nothing was added."""
        # The tables only grow, so equal lengths mean that the snapshot is current.
        size = (
            self.entry_count,
            len(self.values),
            len(self.cases),
            len(self.patches.items),
            len(self.checks.triggered.items),
        )
        if copy.arrays is not None and copy.size == size:
            return copy.arrays
        self.lookup.sync(copy)
        copy.arrays = TableArrays(
            key=self.key.array,
            busy=self.busy.array,
            head=self.head.array,
            tail=self.tail.array,
            pop_delta=self.pop_delta.array,
            may_violate=self.checks.may_violate.array,
            index_in_slot=self.checks.index_in_slot.array,
            disabled_steps=self.disabled_steps.array,
            gate_slots=self.gate_slots.array[: len(self.gate_slots.items)],
            holds=self.lookup.holds.array,
            lookup=copy.table,
            shift=copy.shift,
            selector=self.selector.array[: len(self.selector.items)],
            selector_node=self.selector_node.array,
            guard=self.guard.array,
            guard_node=self.guard_node.array,
            input_channel=self.input_channel.array,
            needs_quiescence=self.needs_quiescence.array,
            is_protocol=self.is_protocol.array,
            flags=self.flags.array,
            takes=self.takes.array,
            start=self.start.array,
            read_range=self.read_range.array,
            read_slots=self.read_slots.array,
            patches=self.patches.array,
            delta=self.delta.array,
            change=self.change.array,
            append=self.appended.array,
            triggered_checks=self.checks.triggered.array,
            checks=self.checks.table.array,
            check_slots=self.checks.slots.array,
            members=self.checks.members.array,
        )
        copy.size = size
        return copy.arrays

    @property
    def entry_count(self) -> int:
        """The number of entries in the lookup trie."""
        return len(self.lookup.entries)


def tables_for(model: Model, cache: Cache, memos: Memos | None, wide: bool, copies: int) -> Tables:
    """Return the tables for `model`, reusing the previous search's if the model only gained steps.

    A model has one step for each outcome of an action. If a search finds more outcomes, the model
    is rebuilt with more steps. `cache` outlives that rebuild, and keeps the latest tables.

    `wide` selects 128-bit fingerprints, and `copies` is the number of array copies of the trie. New
    tables start from `memos`, the results of the Python engine if it began the search.
    """
    tables = cache.pop(Tables)
    # Do not reuse tables in which an action failed for only some outcomes. `widen` discards cached
    # failures, so those outcomes would look disabled.
    if (
        tables is not None
        and not tables.has_failed_outcome
        and len(tables.slots) == len(tables.values)  # no other code has interned values since
        and (tables.width > 1, len(tables.lookup.copies)) == (wide, copies)
        and only_has_more_steps(model, tables.model)
    ):
        tables.widen(model)
    else:
        tables = Tables(model, memos or Memos.empty(model), wide, copies)
    return cache.put(tables)


def only_has_more_steps(model: Model, old: Model) -> bool:
    """Return whether `model` is `old` with further steps, so that the tables of `old` stay valid.

    Sharing a cache does not prove this: either model may be a variant made for another task.
    """
    steps = {(step.action, step.arguments) for step in model.steps}
    old_steps = {(step.action, step.arguments) for step in old.steps}
    return (
        steps > old_steps
        and model.properties == old.properties
        and model.idle == old.idle
        and all(
            prop.predicates is old_prop.predicates  # `==` ignores their functions
            for prop, old_prop in zip(model.properties, old.properties, strict=True)
        )
        and model.constraints is old.constraints
    )
