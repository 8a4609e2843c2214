"""Continue a search after its model has been rebuilt with more steps.

A model has one step for each possible outcome of a handler call, up to a *branch limit*. If a call
has more outcomes, the search is suspended and the model is rebuilt with a larger limit.

The added steps are disabled in every state expanded so far, or the old limit would have been
exceeded there. So the states and their order stay valid, and only the step indices change. A search
that cannot continue starts again, but keeps its memo tables.
"""

from __future__ import annotations

from array import array
from contextlib import suppress
from dataclasses import replace
from time import monotonic

from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.verdicts.verdict import StepFailed
from roamcheck.model.effects import BranchLimitExceeded
from roamcheck.model.interface import Model

from .engine import MemoizedSearch, task


def suspend(search: MemoizedSearch, failed: StepFailed) -> None:
    """Save a search that stopped at a branch limit, so that it can resume on the rebuilt model.

    The state whose expansion failed will be expanded again, so its steps are subtracted from the
    counts. If `failed_state` is None, the search will start afresh.
    """
    model = search.model
    if not isinstance(failed.cause, BranchLimitExceeded):
        return
    search.context.cache.put(search)
    # Start afresh if edges are stored and a step has a constraint. A violated constraint leaves one
    # pruned edge per outcome, so the stored graph would lack the edges of the new outcomes.
    if search.keeps_edges and any(step.constraints for step in model.steps):
        search.failed_state = None
    if (i := search.failed_state) is None:
        return
    # State i will be expanded again. Replay its steps up to the one that exceeds the limit, and
    # take back their counts. A pruned step, whose `after` is None, was never counted.
    with suppress(BranchLimitExceeded):
        for step, after in search.transitions(search.states[i], bool(search.quiescent[i])):
            search.fired[step] -= after is not None


def resume_or_start(
    model: Model, max_states: int | None, max_depth: int | None, first: bool, context: SearchContext
) -> MemoizedSearch:
    """Return the suspended search, switched to `model`, or a new search if it cannot be reused.

    It must have the same limits, initial states and properties. Its steps must all exist in
    `model`, unambiguously and in the same order.
    """
    search = context.cache.pop(MemoizedSearch)
    if (
        search is not None
        and (search.max_states, search.max_depth, search.first) == (max_states, max_depth, first)
        and adopt(search, model, context)
    ):
        if search.failed_state is None:
            search.start_afresh(max_states, max_depth, first)
        return search
    return MemoizedSearch(model, max_states, max_depth, first, context)


def adopt(search: MemoizedSearch, model: Model, context: SearchContext) -> bool:
    """Switch the search to `model` if that only adds steps, and return whether it does."""
    if task(search.model, search.context) != task(model, context):
        return False
    indices = {(step.action, step.arguments): i for i, step in enumerate(model.steps)}
    # By old step index: the new one, or -1 if the step is gone.
    moved = [indices.get((step.action, step.arguments), -1) for step in search.model.steps]
    if len(indices) != len(model.steps) or -1 in moved or moved != sorted(moved):
        return False
    search.context = context
    renumber_steps(search, model, moved)
    return True


def renumber_steps(search: MemoizedSearch, model: Model, moved: list[int]) -> None:
    """Switch the search to `model`, in which its step k has the index `moved[k]`."""
    # Keep the old counts per step, since the next two calls replace those lists.
    counts = zip(moved, search.fired, search.evaluated, strict=True)
    search.index_steps(model)
    search.classify_steps()
    for step, fired, evaluated in counts:
        search.fired[step], search.evaluated[step] = fired, evaluated
    # Renumber the step that discovered each state, and the step of each edge.
    for steps in (search.arrival, search.graph.steps):
        steps[:] = array(steps.typecode, map(moved.__getitem__, steps))
    for name, path in search.counterexamples.items():
        search.counterexamples[name] = replace(path, steps=tuple(moved[k] for k in path.steps))
    search.began = search.next_report = monotonic()
