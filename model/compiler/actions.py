"""The steps in which a node's application does one of its `actions()`. None has to happen."""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.model.interface import Disabled, Step, StepKind
from roamcheck.nodes.errors import HandlerError

from .execution import Outcome
from .steps import SlotValues, StepFactory


def action_steps(factory: StepFactory, node: str) -> Iterator[Step]:
    """Yield the node's "act" steps. Each outcome has its action as the fairness key."""
    layout = factory.layout

    def act(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
        actions = layout.actions(slots[node])
        if not actions:
            yield Disabled(f"{node} is running and lists an action")
        for action in actions:
            try:
                branches = [*layout.begin_step(slots).call_branching(node, "act", action)]
            except HandlerError as error:  # the other actions are still possible
                yield Outcome(slots, {}, action, error=error)
            else:
                yield from (after.outcome(action) for after in branches)

    accesses = layout.handler_accesses(node)
    return factory.make_steps("act", (("node", node),), StepKind.MAY, act, accesses)
