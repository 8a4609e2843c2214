"""The default engine: memoized search for small models, the compiled engine for large ones.

Its results match the reference explorer's wherever the switch happens.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from time import monotonic
from typing import TYPE_CHECKING

from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.verdict import RECURRENCE_KINDS, Exploration, Progress
from roamcheck.model.interface import Model

from . import memoized
from .growth import fastest_growing, with_growth_note
from .handover import Handover
from .partial_order.trial import ReductionTrial, is_reducible
from .resumption import resume_or_start, suspend

if TYPE_CHECKING:
    from .compiled.checkpoint import Checkpoint

COMPILE_THRESHOLD = 10_000  # Python explores this many states faster than the kernels load


def explore(
    model: Model,
    *,
    max_states: int | None = None,
    max_depth: int | None = None,
    first: bool = False,
    observe: Callable[[Progress], None] | None = None,
    workers: int = 1,
    wide: bool = False,
    reduce: bool = False,
    max_memory: int | None = None,
    checkpoint: Checkpoint | None = None,
    debug: bool = False,
) -> Exploration:
    """Explore `model` and return a verdict for each property, like `reference.explore`.

    The options are those of `compiled.engine.explore`. Small models are never reduced.
    `max_memory`, `checkpoint` and `debug` select the compiled engine from the start. Raises
    EngineSetupError.
    """
    began, growth, discovered = monotonic(), "", 0
    result: Exploration | None = None
    search: memoized.MemoizedSearch | None
    may_diverge = not model.declares_quiescence
    # The compiled engine does not check recurrence properties.
    needs_python = any(prop.kind in RECURRENCE_KINDS for prop in model.properties)
    if (max_memory is None and checkpoint is None and not debug) or needs_python:
        search = resume_or_start(model, max_states, max_depth, first)
        handover = Handover(always_compiles=workers > 1)
        if not needs_python:
            search.milestone = COMPILE_THRESHOLD
            if COMPILE_THRESHOLD and not (reduce and model.declares_quiescence):
                search.on_milestone = handover
        if may_diverge:
            observe = with_growth_note(
                observe, lambda: fastest_growing(search) if search else growth
            )
        trial = ReductionTrial(handover, observe)
        is_untried = search.on_milestone is handover and len(search.states) <= COMPILE_THRESHOLD
        if reduce and is_untried and is_reducible(model):
            search.on_milestone = trial
        result = search.explore(observe)
        if trial.reduced is not None:
            return with_diagnosis(trial.result(search, result), "")
        if may_diverge and not result.complete and result.failed is None:
            growth = fastest_growing(search)
        suspend(search, result)
        if result.failed is None:
            handover.finish(search)
        if result.interrupted or not search.hands_over:
            return with_diagnosis(result, growth) if may_diverge else result
        # A reduction must not depend on whether the kernels happen to be cached.
        reduce = reduce and search.on_milestone is not handover
        discovered = len(search.states)
        search = None  # frees its states
    try:
        with defer_interrupts():  # an interrupted import would leave numba half loaded
            from .compiled import engine as compiled  # slow to import

        result = compiled.explore(
            model,
            max_states=max_states,
            max_depth=max_depth,
            first=first,
            observe=observe,
            workers=workers,
            wide=wide,
            reduce=reduce,
            max_memory=max_memory,
            checkpoint=checkpoint,
            debug=debug,
            reduction_threshold=COMPILE_THRESHOLD if discovered < COMPILE_THRESHOLD else 0,
        )
    except KeyboardInterrupt:  # outside the compiled search loop, which handles its own
        if result is None:
            raise
        result = replace(result, interrupted=True)
    result = with_diagnosis(result, growth) if may_diverge else result
    return replace(result, seconds=monotonic() - began)


def with_diagnosis(exploration: Exploration, growth: str) -> Exploration:
    """Return the result with a "did not finish" message, if it ended early for no stated reason.

    `growth` describes the part of the state that keeps taking new values, or is empty.
    """
    if exploration.complete or exploration.failed or exploration.stopped:
        return exploration
    hint = growth and f": if the model is unbounded, add within=; {growth}"
    return replace(exploration, stopped=f"the search did not finish{hint}")
