"""The default engine: memoized search for small models, the compiled engine for large ones.

Its results match the reference explorer's wherever the switch happens.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from time import monotonic
from typing import TYPE_CHECKING

from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.verdicts.verdict import RECURRENCE_KINDS, Exploration, Progress
from roamcheck.model.interface import Model

from .handover import Handover, hand_over_by
from .memoized.engine import MemoizedSearch
from .memoized.growth import fastest_growing, with_growth_note
from .memoized.partial_order.trial import ReductionTrial, is_reducible
from .memoized.resumption import resume_or_start, suspend, task

if TYPE_CHECKING:
    from .compiled.storage.checkpoint import Checkpoint

COMPILE_THRESHOLD = 10_000  # a smaller model is neither reduced nor handed over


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
    began, phase = monotonic(), PythonPhase(model, (max_states, max_depth, first), reduce)
    if (max_memory is None and checkpoint is None and not debug) or needs_python(model):
        # If a network's search takes long, log once what makes its state space grow.
        if not model.declares_quiescence:
            observe = with_growth_note(observe, phase.diagnose)
        if (final := phase.run(Handover(always_compiles=workers > 1), observe)) is not None:
            return phase.with_diagnosis(final)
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
            reduce=phase.reduce,
            max_memory=max_memory,
            checkpoint=checkpoint,
            debug=debug,
            # Smaller models are not reduced. 0 skips that test for one known to be large enough.
            reduction_threshold=COMPILE_THRESHOLD if phase.discovered < COMPILE_THRESHOLD else 0,
        )
    except KeyboardInterrupt:  # outside the compiled search loop, which handles its own
        if phase.partial is None:
            raise
        result = replace(phase.partial, interrupted=True)
    return replace(phase.with_diagnosis(result), seconds=monotonic() - began)


def needs_python(model: Model) -> bool:
    """Return whether the model has recurrence properties, which the kernels do not check."""
    return any(prop.kind in RECURRENCE_KINDS for prop in model.properties)


@dataclass
class PythonPhase:
    """The memoized search, and what it passes on to the compiled engine."""

    model: Model
    limits: tuple[int | None, int | None, bool]  # max_states, max_depth, first
    reduce: bool
    search: MemoizedSearch | None = None
    partial: Exploration | None = None  # the result at the hand-over
    growth: str = ""  # describes the part of the state that keeps taking new values
    discovered: int = 0  # the states at the hand-over, which may have been before a rebuild

    def run(
        self, handover: Handover, observe: Callable[[Progress], None] | None
    ) -> Exploration | None:
        """Return the final result, or None to hand over.

        To hand over is to leave the model to the compiled engine; `handover` decides when. The
        decision is kept in `hints.learned`, so that a rebuilt model skips this phase.
        """
        model, key = self.model, (PythonPhase, self.limits, self.reduce, task(self.model))
        learned = {} if model.hints.learned is None else model.hints.learned
        if key in learned:
            self.growth, self.reduce, self.discovered = learned[key]
            return None
        search = self.search = resume_or_start(model, *self.limits)
        trial = ReductionTrial(handover, observe)
        self.schedule(search, trial, handover)
        result = search.explore(observe)
        # The trial of partial-order reduction has taken over from the plain search.
        if trial.reduced is not None:
            return trial.result(search, result)
        if result.failed is not None:
            # A step raised. If that leads to a rebuilt model, its search may resume this one.
            suspend(search, result.failed)
            return result
        handover.finish(search)
        if not model.declares_quiescence and not result.complete:
            self.growth = fastest_growing(search)
        if result.interrupted or not search.hands_over:
            return result
        # A reduction must not depend on whether the kernels happen to be cached.
        self.reduce &= search.on_milestone is not handover
        self.search, self.partial = None, result
        # The compiled engine starts from the initial states, so free the memory.
        search.ids.clear()
        search.states.clear()
        self.discovered = result.counts.states
        learned[key] = self.growth, self.reduce, self.discovered
        return None

    def schedule(self, search: MemoizedSearch, trial: ReductionTrial, handover: Handover) -> None:
        """Choose what happens at `COMPILE_THRESHOLD` states. Only the kernels reduce scenarios.

        A reducible scenario (a model that declares its idle slots) goes to the compiled engine. A
        reducible network runs `trial`, which tries partial-order reduction in Python, unless a
        resumed search is already past that size. Otherwise `handover` decides whether to switch.
        """
        if needs_python(self.model):
            return
        search.milestone = COMPILE_THRESHOLD
        may_reduce = self.reduce and is_reducible(self.model)
        if may_reduce and self.model.declares_quiescence:
            hand_over_by(search, COMPILE_THRESHOLD)
        elif COMPILE_THRESHOLD:
            is_untried = may_reduce and len(search.states) <= COMPILE_THRESHOLD
            search.on_milestone = trial if is_untried else handover

    def diagnose(self) -> str:
        """Describe the part of the state that keeps taking new values."""
        return self.growth if self.search is None else fastest_growing(self.search)

    def with_diagnosis(self, result: Exploration) -> Exploration:
        return result if self.model.declares_quiescence else with_diagnosis(result, self.growth)


def with_diagnosis(result: Exploration, growth: str) -> Exploration:
    """Return the result with a "did not finish" message, if it ended early for no stated reason.

    `growth` describes the part of the state that keeps taking new values, or is empty.
    """
    if result.complete or result.failed or result.stopped:
        return result
    hint = growth and f": if the model is unbounded, add within=; {growth}"
    return replace(result, stopped=f"the search did not finish{hint}")
