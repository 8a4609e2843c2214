"""Memo tables of interned values, reactions and predicate results, as arrays for the kernels.

The tables grow on demand: a kernel reports the row and the step or check of each lookup miss, and
the model's pure function is then evaluated here, once. The stored results must equal those of
`roamcheck.model.interface.fire`. `TableArrays` documents the columns.
"""

from __future__ import annotations

from operator import is_

from roamcheck.checker.engines.compiled.kernels.expand import TableArrays
from roamcheck.model.interface import Model

from .lookup import LookupView
from .step_tables import StepTables

COMMIT_VIEW = 1  # used by the committing thread while others expand


class Tables(StepTables):
    """All memo tables of one model."""

    def arrays(self, view: int = 0) -> TableArrays:
        """Return the kernels' snapshot of the tables, valid until the next call for this view."""
        with self.lock:
            return self._arrays(self.lookup.views[view % len(self.lookup.views)])

    def _arrays(self, view: LookupView) -> TableArrays:
        """Return the tables as arrays, reusing the snapshot in `view` if nothing was added."""
        size = (
            self.entry_count,
            len(self.values),
            len(self.cases),
            len(self.reactions.items),
            len(self.checks.triggered.items),
        )
        if view.arrays is not None and view.size == size:
            return view.arrays
        self.lookup.sync(view)
        view.size, view.arrays = (
            size,
            TableArrays(
                self.key.array,
                self.busy.array,
                self.head.array,
                self.tail.array,
                self.pop_delta.array,
                self.checks.may_violate.array,
                self.checks.index_in_slot.array,
                self.disabled_steps.array,
                self.gate_slots.array[: len(self.gate_slots.items)],
                self.lookup.holds.array,
                view.table,
                view.shift,
                self.selector.array[: len(self.selector.items)],
                self.selector_node.array,
                self.guard.array,
                self.guard_node.array,
                self.input_channel.array,
                self.needs_quiescence.array,
                self.is_protocol.array,
                self.flags.array,
                self.takes.array,
                self.start.array,
                self.read_range.array,
                self.read_slots.array,
                self.reactions.array,
                self.delta.array,
                self.change.array,
                self.appended.array,
                self.checks.triggered.array,
                self.checks.table.array,
                self.checks.slots.array,
                self.checks.members.array,
            ),
        )
        return view.arrays

    @property
    def entry_count(self) -> int:
        """The number of entries in the lookup trie."""
        return len(self.lookup.entries)


def tables_for(model: Model, wide: bool, views: int) -> Tables:
    """Return new tables, or those of the search that ended because a branch limit had to grow."""
    learned = {} if model.hints.learned is None else model.hints.learned
    tables: Tables | None = learned.pop("compiled", None)
    if (
        tables is not None
        and not tables.has_failed_outcome
        and (tables.width > 1, len(tables.lookup.views)) == (wide, views)
        and only_has_more_steps(model, tables.model)
    ):
        tables.widen(model)
    else:
        tables = Tables(model, wide, views)
    learned["compiled"] = tables
    return tables


def only_has_more_steps(model: Model, old: Model) -> bool:
    """Compare two models that share their `learned`. Either may be derived for another task."""
    labels = [{(step.action, step.arguments) for step in each.steps} for each in (model, old)]
    predicates = [[prop.predicates for prop in each.properties] for each in (model, old)]
    return (
        labels[0] > labels[1]
        and (model.properties, model.idle) == (old.properties, old.idle)
        and all(map(is_, *predicates))  # `==` ignores their functions
        and model.constraints is old.constraints
    )
