"""Help the Python engines to warn about a handler whose results are always discarded.

The search discards a state that exceeds the model's bounds, such as the state constraint. A
`CutOffs` object lists the steps that may deserve the warning (`watched`). This module tells that
object when a listed step leads to a state within the bounds.
"""

from __future__ import annotations

from roamcheck.nodes.values.identity import ExactTuple
lazy from roamcheck.model.compiler.cut_offs import CutOffs

from .liveness.graph import PRUNED, Search


class Admissions:
    """Tells `cut_offs` when a step on its list leads to a state within the model's bounds.

    Each step is reported once per distinct input.
    """

    def __init__(self, cut_offs: CutOffs | None) -> None:
        self.cut_offs = cut_offs
        # `cut_offs` keeps this mapping up to date. It is nearly always empty.
        self.watched = {} if cut_offs is None else cut_offs.watched
        self.reported: set[ExactTuple] = set()

    def report(self, search: Search, i: int, steps: list[int], targets: list[int]) -> None:
        """Tell `cut_offs` which watched steps stay within the bounds when fired in state i."""
        model = search.model  # not cached: the model gains steps when a search resumes
        assert self.cut_offs is not None
        target_by_step = dict(zip(steps, targets, strict=True))
        for index in self.cut_offs.watched_steps(model):
            step = model.steps[index]
            # Skip a pruned or disabled step. A missing edge normally means disabled. But a step
            # with `needs_effect` also has no edge if it ran and changed nothing.
            has_edge = index in target_by_step
            if target_by_step.get(index) == PRUNED or not (has_edge or step.needs_effect):
                continue
            slots = (step.footprint.takes, *step.footprint.reads)
            inputs = [search.states[i][slot] for slot in slots if slot is not None]
            key = ExactTuple((step.action, step.arguments, *inputs))
            if key not in self.reported:
                self.reported.add(key)
                self.cut_offs.admit(model, index, search.state(search.states[i]))
