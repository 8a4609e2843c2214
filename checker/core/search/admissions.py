"""Tell a model's `CutOffs` which transitions of a search in Python stay inside the bounds."""

from __future__ import annotations

from collections.abc import Callable

from roamcheck.checker.core.liveness.graph import PRUNED
from roamcheck.model.interface import Model, State
from roamcheck.nodes.values.identity import ExactTuple


class Admissions:
    """Reports each input of an awaited step once."""

    def __init__(self, model: Model) -> None:
        # `model.cut_offs` keeps this mapping up to date. It is nearly always empty.
        self.awaited = {} if model.cut_offs is None else model.cut_offs.awaited
        self.reported: set[ExactTuple] = set()

    def report(
        self,
        model: Model,
        row: State,
        steps: list[int],
        targets: list[int],
        decode: Callable[[State], State],
    ) -> None:
        """Report the transitions from one state, which is `decode(row)`.

        `steps` are numbered as in `model`, which gains steps when a search resumes.
        """
        target_by_step = dict(zip(steps, targets, strict=True))
        for index in model.cut_offs.awaited_steps(model):
            step = model.steps[index]
            # A step that needs an effect has no edge where it is a self-loop.
            has_edge = index in target_by_step
            if target_by_step.get(index) == PRUNED or not (has_edge or step.needs_effect):
                continue
            slots = (step.footprint.takes, *step.footprint.reads)
            inputs = [row[slot] for slot in slots if slot is not None]
            key = ExactTuple((step.action, step.arguments, *inputs))
            if key not in self.reported:
                self.reported.add(key)
                model.cut_offs.admit(model, index, decode(row))
