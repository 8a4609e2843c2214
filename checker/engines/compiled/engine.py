"""The tabled engine: the same answers as the reference explorer, by look-up."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from time import monotonic

import numpy as np

from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.verdict import (
    BASIC_KINDS,
    NETWORK_KINDS,
    Counts,
    Exploration,
    Growth,
    Progress,
    count_by_action,
    decide_verdicts,
)
from roamcheck.model.interface import Model, PropertyKind

from .checkpoint import Checkpoint
from .kernels.jit import is_cache_complete
from .liveness import check_expanded, has_liveness
from .memory import NO_MEMORY
from .quiescence import Resting
from .reduction.heuristic import pays
from .reduction.proviso import run
from .reduction.shortest_paths import shorten
from .search import CompiledSearch, Enough
from .store import StoreError
from .termination import Cycles, judge_cycles, no_cycles
from .warmup import load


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
    whole: int = 0,
) -> Exploration:
    """Explore `model` and give a verdict on each of its properties, as
    `roamcheck.checker.engines.reference.explore` does.

    `wide` fingerprints have 128 bits.  `reduce` leaves out states that no verdict needs; a run
    that goes on for ever, or one to the breach of a property of every state, may then not be the
    shortest: the result says which.  None is left out where there are fewer than `whole`.  Beyond
    `max_memory` bytes the search goes on in files.  `debug` holds every step to its footprint and
    its promises.  Raises EngineSetupError.
    """
    if not is_cache_complete():
        load()
    asked = model if model.declares_quiescence else in_every_state(model)
    # what is left out might be the only way there within a bound
    reduce = (
        reduce and not model.constraints and (model.declares_quiescence or not has_liveness(model))
    )
    new = partial(
        CompiledSearch,
        asked,
        max_states,
        max_depth,
        first,
        workers,
        wide,
        max_memory=max_memory,
        checkpoint=checkpoint,
        debug=debug,
    )
    search = new(reduce=reduce and debug)
    search.resting = None if model.declares_quiescence else Resting(model)
    complete = interrupted = False
    cycles, stopped = no_cycles(), None
    try:
        # until the end of a batch, so that what is known fits together
        with uncollected(), defer_interrupts(), search.threads.in_turns():
            is_exhausted = False
            with suppress(Enough):
                tries = reduce and not debug
                if tries and whole and checkpoint is None:
                    search.begin(observe)
                    search.run(observe, whole)
                    tries = bool(search.frontier)
                if tries:
                    tried = CompiledSearch(
                        asked, None, None, False, workers, wide, reduce, known=search
                    )
                    if pays(tried):
                        search = new(reduce=True, known=tried)
                        search.resting = None if model.declares_quiescence else Resting(model)
                run(search, observe)
                is_exhausted = True
            cycles = check_cycles(search, model, is_exhausted)
        complete = is_exhausted
    except StoreError as error:
        stopped = str(error)
    except MemoryError:
        search.visited.parts.clear()  # so that there is some for the result
        stopped = NO_MEMORY
    except KeyboardInterrupt:
        interrupted = True
    return result(search, model, cycles, complete, interrupted, stopped)


def check_cycles(search: CompiledSearch, model: Model, is_exhausted: bool) -> Cycles:
    """Check liveness on the whole graph, or on the part that a network's search expanded."""
    resting = search.resting
    if not is_exhausted:
        if resting is None or search.failed is not None or not has_liveness(model):
            return no_cycles()
        if search.first and (search.found or resting.found):
            return no_cycles()
    search.memory.make_room(search)
    if resting is None:
        return judge_cycles(search)
    count = search.states if is_exhausted else resting.expanded
    return Cycles(0, 0, check_expanded(search, model, count, is_bounded(search)))


def is_bounded(search: CompiledSearch) -> bool:
    """Return whether the state constraint has pruned a step or an initial state."""
    pruned_step = search.resting is not None and search.resting.bounded
    return pruned_step or not all(
        map(search.model.satisfies_constraints, search.model.initial_states)
    )


def in_every_state(model: Model) -> Model:
    """The model, asked what is asked of states as they are found; the rest is judged afterwards."""
    asked = tuple(
        replace(of, kind=PropertyKind.EVERY_STATE, violation_persists=False)
        for of in model.properties
        if of.kind in (PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY)
    )
    return replace(model, properties=asked, idle=model.hints.seems_idle)


@contextmanager
def uncollected() -> Iterator[None]:
    """Without looking for cyclic garbage: tables are many small objects that all stay,
    and looking through them takes longer than to fill them.
    """
    was = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was:
            gc.enable()


def result(
    search: CompiledSearch,
    model: Model,
    cycles: Cycles,
    complete: bool,
    interrupted: bool,
    stopped: str | None,
) -> Exploration:
    """What is known now."""
    failed = None if search.failed is None else search.failure()
    resting, liveness = search.resting, cycles.liveness
    quiescent = search.quiescent if resting is None else resting.states
    counts = Counts(
        search.states,
        int(search.fired.sum()),
        search.farthest(),
        quiescent,
        cycles.unfair,
        cycles.waiting,
    )
    found = {search.model.properties[of].name: search.counterexample(of) for of in search.found}
    found.update(() if resting is None else resting.counterexamples(search.path))
    longer = liveness.merge_into(found)
    if search.reduction is not None and (failed is not None or interrupted):
        longer = frozenset(found)
    elif search.reduction is not None:
        shortest, unproved = shorten(search, found)
        longer |= unproved
        found.update(shortest)

    unfired = tuple(np.flatnonzero(search.fired == 0).tolist())
    bound, seconds = (
        collision_bound(search.states, 128 if search.width > 1 else 64),
        monotonic() - search.began,
    )
    reductions = () if search.reduction is None else ("partial-order",)
    by_action, verdicts = (
        count_by_action(model, search.fired.tolist()),
        decide_verdicts(
            model,
            found,
            counts,
            complete,
            failed,
            bool(reductions),
            BASIC_KINDS if resting is None else NETWORK_KINDS,
            liveness.vacuous,
            liveness.has_fair_execution,
        ),
    )
    return Exploration(
        counts,
        verdicts,
        complete,
        interrupted,
        seconds,
        by_action,
        unfired,
        failed,
        stopped,
        bound,
        reductions,
        longer,
        growth(search),
        is_bounded(search),
    )


def collision_bound(states: int, bits: int) -> float:
    """How probable it is at most that two of so many states share a
    fingerprint: pairs over fingerprints.
    """
    return min(1.0, states * (states - 1) * 2.0 ** -(bits + 1))


def growth(search: CompiledSearch) -> Growth:
    """Where the states come from."""
    tables, model = search.tables, search.model
    values = {
        spec.name: len(numbers)
        for spec, numbers in zip(model.layout.slots, tables.numbers, strict=True)
    }
    return Growth(
        values,
        {str(step): times for step, times in zip(model.steps, tables.evaluated, strict=True)},
        tables.answers,
    )
