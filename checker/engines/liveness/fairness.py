"""Define which cycles of a state graph are fair, and so can refute a liveness property.

* Weak fairness: a fairness class that is enabled in every state of a cycle must be taken in the
  cycle.
* Strong fairness: a *strong class* that is enabled in any state of a cycle must be taken in the
  cycle. A strongly fair step has such a class besides its fairness class. So the assumption only
  ever removes cycles, and leaves the other rules as they are.
* Fair loss: a cycle that loses a message must also deliver it.
* A *transient* step may happen only finitely often, so it is on no fair cycle. It is treated as the
  loss of a message that is never delivered.
* Fair draws: a cycle must not need endless bad luck; see `luck.py`.
"""

from __future__ import annotations

from collections.abc import Hashable

from roamcheck.model.interface import Model, Slot, StepContext

from .luck import DrawingSteps
lazy from .region import Edge

NO_CLASS = -1


class Fairness:
    """The fairness class and the fairness flags of each step of a model.

    Classes are numbered. If a class stays enabled, one of its steps must be taken. These lists are
    indexed by step:

    * `static`: its class, unless the step is in `dynamic`.
    * `is_fair`: whether it is weakly fair.
    * `is_strong`: whether it is also strongly fair.
    * `is_loss`: whether it is a fair loss or transient.
    * `is_internal`: whether it is not a step of the environment.
    """

    def __init__(self, model: Model) -> None:
        self.model = model
        steps = model.steps
        self.is_loss = [step.is_fair_loss or step.is_transient for step in steps]
        self.is_strong = [step.strong_class is not None for step in steps]
        semantics = model.semantics
        classes = (semantics.fairness_class(model, i) for i in range(len(steps)))
        self.static = [NO_CLASS if class_id is None else class_id for class_id in classes]
        self.is_internal = [*map(semantics.is_internal, steps)]
        self.is_fair = [class_id != NO_CLASS for class_id in self.static]
        # The steps whose class or draws depend on the state, with the slots that decide them.
        self.dynamic: dict[int, tuple[Slot, ...]] = {}
        for i, step in enumerate(steps):
            is_classified = self.is_fair[i] or self.is_loss[i]
            if step.draws or (semantics.has_dynamic_class(step) and is_classified):
                takes, reads = step.footprint.takes, step.footprint.reads
                self.dynamic[i] = (*reads,) if takes is None else (takes, *reads)
        self.drawing = DrawingSteps(model)
        self.class_ids: dict[Hashable, int] = {}  # a step's `fairness_class` result -> its number

    def dynamic_class(self, index: int, context: StepContext) -> int:
        """Return the fairness class of an enabled step whose class depends on the state.

        Losing a message has the same class as delivering it.
        """
        classify = self.model.steps[index].fairness_class
        assert classify is not None
        return self.number(classify(context))

    def strong_class(self, index: int, context: StepContext) -> int:
        """Return the strong class of an enabled step, or NO_CLASS if it has none in this state."""
        classify = self.model.steps[index].strong_class
        key = None if classify is None else classify(context)
        return NO_CLASS if key is None else self.number(("strong", key))

    def number(self, key: Hashable) -> int:
        """Return a class's number. These come after the static ones, in the order of first use."""
        return self.class_ids.setdefault(key, len(self.static) + len(self.class_ids))

    def edge(self, step: int, target: int, class_id: int) -> Edge:
        """Return the edge for a step in the given fairness class."""
        return Edge(
            step,
            target,
            taken=class_id if self.is_fair[step] else None,
            lost=class_id if self.is_loss[step] else None,
        )
