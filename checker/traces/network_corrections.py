"""Recognize steps of stored network traces whose label or effect a later release has corrected."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from roamcheck.model.compiler.dialling import enqueue
from roamcheck.model.compiler.moves import MOVE_SUFFIX
from roamcheck.model.interface import State, Step, step_input

from .recording import RecordedStep
from .trace import TraceStep


def had_label(step: Step, recorded: RecordedStep) -> bool:
    """Return whether an earlier release may have recorded this step under that label.

    Moves used to share labels, and sets in a message were printed in hash order. That order also
    numbered the alternatives (`way`) of a handler that iterates over a set.
    """
    # The suffix and the "move" argument, which now tell moves apart, may be absent from an old
    # label.
    if step.action.removesuffix(MOVE_SUFFIX) != recorded.kind:
        return False
    # Sorting the characters of a text makes the order of a set's items irrelevant.
    current, stored = (
        {
            key: sorted(text) if "frozenset(" in text else text
            for key, text in arguments
            if key != "way"
        }
        for arguments in (step.arguments, recorded.arguments)
    )
    if "move" not in stored:
        current.pop("move", None)
    return current == stored


def former_states(executed: TraceStep) -> Iterator[tuple[State, str]]:
    """Yield each state that an earlier release may have reached by this step, for old traces.

    Each comes with a description of the bug fix that has changed the step since.
    """
    from .aodv_corrections import CORRECTION, former_aodv_state  # slow to import

    if executed.error is not None:
        return
    step = executed.step
    state = list(executed.after)
    # Run the step again to see what it sent, by slot, before that was merged into queues.
    context = step_input(step, executed.before)
    step.act(context)
    # Link requests used to be appended to their queue as they came, without merging.
    for slot, spec in enumerate(executed.model.layout.slots):
        if spec.append is enqueue:
            queue: Any = executed.before[slot]
            # A "relink" step that changed this queue has served its first request.
            if step.action == "relink" and context.get(slot, queue) != queue:
                queue = queue[1:]
            state[slot] = (*queue, *context.sent.get(slot, ()))
    yield (
        tuple(state),
        "a redial reopens the link; repeated requests and a crashed node's are dropped",
    )
    # Function moves used to leave the budget unchanged.
    if step.cost is not None:
        # A cost is (the budget's slot, the function that charges it).
        budget, _ = step.cost
        state[budget] = executed.before[budget]
        yield tuple(state), "a function move counts against `moves` and `at_most`"
    if (former := former_aodv_state(executed)) is not None:
        yield former, CORRECTION
