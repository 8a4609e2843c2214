"""The reference explorer on normal forms, which defines the results of `RenumberingSearch`."""

from __future__ import annotations

from roamcheck.checker.core.liveness.graph import PRUNED
from roamcheck.model.interface import State
from roamcheck.nodes.values.identity import identity

from .reference import ReferenceSearch


class NormalReferenceSearch(ReferenceSearch):
    """Its context must have a form with a renumbering."""

    def encode(self, state: State) -> State:
        assert self.context.form is not None
        (normal,) = self.context.form.all(state)
        return normal

    def expand(self, i: int) -> None:
        form = self.context.form
        assert form is not None
        assert form.renumbering is not None
        source = self.states[i]
        steps, targets = [], []
        is_active = False
        for step, after in self.successors(i):
            self.fired[step] += after is not None
            # A step that only raises a number has an effect, although its form has not.
            if after != source:
                is_active = is_active or self.is_node_step[step]
            elif self.needs_effect[step]:
                continue
            if after is None or not self.admits(after):
                steps.append(step)
                targets.append(PRUNED)
                continue
            for state in form.all(after):
                if state not in self.ids:
                    self.add(state, i, step)
                elif state == source != after:
                    slots = [
                        s for s, old in enumerate(source) if identity(old) != identity(after[s])
                    ]
                    numbers = form.renumbering.numbers_at
                    form.renumbering.on_return(numbers(source, slots), numbers(after, slots))
                steps.append(step)
                targets.append(self.ids[state])
        form.renumbering.verify()
        if self.admissions.awaited:
            self.admissions.report(self.model, source, steps, targets, self.state)
        self.record_edges(i, steps, targets, is_active)
