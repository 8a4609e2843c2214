"""The engine that is asked where nothing is said: by look-up, in plain Python as long as there are
few states, and by compiled loops beyond.

Its answers are those of the reference explorer, whenever it changes over.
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

if TYPE_CHECKING:
    from .compiled.checkpoint import Checkpoint

COMPILE_THRESHOLD = (
    10_000  # states: in plain Python they take less time than the compiled loops take to load
)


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
    """Explore `model` and give a verdict on each of its properties, as
    `roamcheck.checker.engines.reference.explore` does.

    The options are those of `roamcheck.checker.engines.compiled.engine.explore`.  What is small is
    explored whole, whatever may be reduced. With a limit of memory, a checkpoint or `debug` the
    compiled loops do all of it.  Raises EngineSetupError.
    """
    began, grows, known = monotonic(), "", 0
    found: Exploration | None = None
    search: memoized.MemoizedSearch | None
    may_diverge = not model.declares_quiescence
    # the compiled loops do not know what comes again and again
    only_plain = any(of.kind in RECURRENCE_KINDS for of in model.properties)
    if (max_memory is None and checkpoint is None and not debug) or only_plain:
        search = memoized.MemoizedSearch(model, max_states, max_depth, first)
        if not only_plain and (max_states is None or max_states > COMPILE_THRESHOLD):
            search.hand_over(COMPILE_THRESHOLD)
        if may_diverge:
            observe = with_growth_note(
                observe, lambda: fastest_growing(search) if search else grows
            )
        found = search.explore(observe)
        grows = fastest_growing(search) if may_diverge and not found.complete else ""
        if (
            found.interrupted
            or not search.full
            or len(search.states) == max_states
            or search.liveness.counterexamples
        ):
            return with_diagnosis(found, grows) if may_diverge else found
        known = len(search.states)
        search = None  # frees its states
    try:
        with defer_interrupts():  # an interrupted import would leave numba half loaded
            from .compiled import engine as compiled  # slow to import

        found = compiled.explore(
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
            reduction_threshold=COMPILE_THRESHOLD if known < COMPILE_THRESHOLD else 0,
        )
    except KeyboardInterrupt:  # outside the compiled search loop, which handles its own
        if found is None:
            raise
        found = replace(found, interrupted=True)
    found = with_diagnosis(found, grows) if may_diverge else found
    return replace(found, seconds=monotonic() - began)


def with_diagnosis(exploration: Exploration, growth: str) -> Exploration:
    """Add to an unfinished search what keeps growing, unless something else stopped it."""
    if exploration.complete or exploration.failed or exploration.stopped:
        return exploration
    return replace(exploration, stopped=f"the search did not finish{growth and f': {growth}'}")
