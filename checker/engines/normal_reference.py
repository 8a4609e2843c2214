"""A plain breadth-first search in which states that differ only by renumbering count as one.

Each successor is replaced by its normal forms (`normal_form.py`). This search defines the results
that the compiled `RenumberingSearch` must reproduce.
"""

from __future__ import annotations

from functools import cached_property

from roamcheck.model.interface import State
from roamcheck.nodes.values.identity import identity

from .liveness.graph import PRUNED
from .normal_form import NormalForm, Renumbering
from .reference import ReferenceSearch


class NormalReferenceSearch(ReferenceSearch):
    """The reference search on normal forms. `context.form` needs a renumbering, and no rules."""

    @cached_property
    def renumbering(self) -> Renumbering:
        assert self.context.form is not None
        assert self.context.form.renumbering is not None
        return self.context.form.renumbering

    def forms(self, state: State, /) -> list[State]:
        return NormalForm(renumbering=self.renumbering).all(state)

    def encode(self, state: State) -> State:
        (normal,) = self.forms(state)
        return normal

    def report_return(self, source: State, after: State) -> None:
        slots = [slot for slot, old in enumerate(source) if identity(old) != identity(after[slot])]
        numbers = self.renumbering.numbers_at
        self.renumbering.on_return(numbers(source, slots), numbers(after, slots))

    def expand(self, i: int) -> None:
        source = self.states[i]
        steps, targets = [], []
        is_active = False
        for step, after in self.successors(i):
            self.fired[step] += after is not None
            # Compare before renumbering: a step that only increases a number has an effect, even if
            # the normal form stays the same.
            if after != source:
                is_active = is_active or self.is_node_step[step]
            elif self.needs_effect[step]:
                continue
            if after is None or not self.admits(after):
                steps.append(step)
                targets.append(PRUNED)
                continue
            for state in self.forms(after):
                if state not in self.ids:
                    self.add(state, i, step)
                elif state == source != after:
                    self.report_return(self.state(source), self.state(after))
                steps.append(step)
                targets.append(self.ids[state])
        self.renumbering.verify()
        self.record_edges(i, steps, targets, is_active)
