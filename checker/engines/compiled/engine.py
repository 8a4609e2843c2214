"""Entry point of the compiled engine, whose results match the reference explorer's."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from time import monotonic

import numpy as np

from roamcheck.checker.engines.collector import gc_disabled
from roamcheck.checker.engines.memoized.partial_order.trial import is_reducible
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.verdicts.verdict import (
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

from .cycles.liveness import check_expanded, has_liveness
from .cycles.quiescence import QuiescenceChecker
from .cycles.termination import Cycles, check_termination, no_cycles
from .kernels.jit import is_cache_complete
from .reduction.reduced_search import is_reduction_worthwhile, run_to_completion, shorten
from .search import CompiledSearch
from .storage.checkpoint import Checkpoint
from .storage.memory import NO_MEMORY
from .storage.store import StoreError
from .warmup import compile_with_progress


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
    reduction_threshold: int = 0,
) -> Exploration:
    """Explore `model` and return a verdict for each property, like `reference.explore`.

    `wide` selects 128-bit fingerprints. `reduce` allows partial-order reduction on models with at
    least `reduction_threshold` states; the result then lists the lassos and invariant
    counterexamples that may not be shortest. Beyond `max_memory` bytes, data spills to disk.
    `debug` validates every step against its footprint and hints. Raises EngineSetupError.
    """
    if not is_cache_complete():
        compile_with_progress(observe)
    safety_model = model if model.declares_quiescence else invariants_only(model)
    reduce = reduce and is_reducible(model)
    make_search = partial(
        CompiledSearch,
        safety_model,
        max_states,
        max_depth,
        first,
        workers,
        wide,
        max_memory=max_memory,
        checkpoint=checkpoint,
        debug=debug,
    )
    search = make_search(reduce=reduce and debug)
    search.quiescence = None if model.declares_quiescence else QuiescenceChecker(model)
    complete = interrupted = False
    cycles, stopped = no_cycles(), None
    try:
        # Interrupts wait for the end of a batch, so that the partial result is consistent.
        with gc_disabled(), defer_interrupts(), search.threads.fast_switching():
            is_exhausted = False
            with suppress(StopSearch):
                should_try_reduction = reduce and not debug
                if should_try_reduction and reduction_threshold and checkpoint is None:
                    search.initialize(observe)
                    search.run(observe, reduction_threshold)
                    should_try_reduction = bool(search.frontier)
                if should_try_reduction:
                    trial = CompiledSearch(
                        safety_model, None, None, False, workers, wide, reduce, previous=search
                    )
                    if is_reduction_worthwhile(trial):
                        search = make_search(reduce=True, previous=trial)
                        search.quiescence = (
                            None if model.declares_quiescence else QuiescenceChecker(model)
                        )
                run_to_completion(search, observe)
                is_exhausted = True
            cycles = check_cycles(search, model, is_exhausted)
        complete = is_exhausted
    except StoreError as error:
        stopped = str(error)
    except MemoryError:
        search.visited.shards.clear()  # free memory for building the result
        stopped = NO_MEMORY
    except KeyboardInterrupt:
        interrupted = True
    return build_result(search, model, cycles, complete, interrupted, stopped)


def check_cycles(search: CompiledSearch, model: Model, is_exhausted: bool) -> Cycles:
    """Check liveness on the whole graph, or on the part that a network's search expanded."""
    quiescence = search.quiescence
    if not is_exhausted:
        if quiescence is None or search.failed is not None or not has_liveness(model):
            return no_cycles()
        if search.first and search.is_outcome_decided():
            return no_cycles()
    search.memory.spill_all(search)
    if quiescence is None:
        return check_termination(search)
    count = search.states if is_exhausted else quiescence.expanded
    return Cycles(0, 0, check_expanded(search, model, count, is_bounded(search)))


def is_bounded(search: CompiledSearch) -> bool:
    """Return whether the state constraint has pruned a step or an initial state."""
    pruned_step = search.quiescence is not None and search.quiescence.bounded
    return pruned_step or not all(
        map(search.model.satisfies_constraints, search.model.initial_states)
    )


def invariants_only(model: Model) -> Model:
    """Return the model with only the properties that are checked when a state is discovered."""
    invariants = tuple(
        replace(prop, kind=PropertyKind.EVERY_STATE, violation_persists=False)
        for prop in model.properties
        if prop.kind in (PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY)
    )
    return replace(model, properties=invariants, idle=model.hints.seems_idle)


def build_result(
    search: CompiledSearch,
    model: Model,
    cycles: Cycles,
    complete: bool,
    interrupted: bool,
    stopped: str | None,
) -> Exploration:
    """Return the counts and verdicts of a finished or stopped search."""
    failed = None if search.failed is None else search.failure()
    quiescence, liveness = search.quiescence, cycles.liveness
    quiescent = search.quiescent if quiescence is None else quiescence.states
    counts = Counts(
        search.states,
        int(search.fired.sum()),
        search.deepest_level(),
        quiescent,
        cycles.unfair,
        cycles.waiting,
    )
    counterexamples = {
        search.model.properties[prop].name: search.counterexample(prop)
        for prop in search.violations
    }
    counterexamples.update(() if quiescence is None else quiescence.counterexamples(search.path))
    not_shortest = liveness.merge_into(counterexamples)
    if search.reduction is not None and (failed is not None or interrupted):
        not_shortest = frozenset(counterexamples)
    elif search.reduction is not None:
        shortest, unproved = shorten(search, counterexamples)
        not_shortest |= unproved
        if quiescence is not None and search.reexpanded:  # then the order is not breadth first
            not_shortest |= frozenset(quiescence.violations)
        counterexamples.update(shortest)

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
            counterexamples,
            counts,
            complete,
            failed,
            bool(reductions),
            BASIC_KINDS if quiescence is None else NETWORK_KINDS,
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
        not_shortest,
        growth(search),
        is_bounded(search),
    )


def collision_bound(states: int, bits: int) -> float:
    """Return the birthday bound on the probability that two states share a fingerprint."""
    return min(1.0, states * (states - 1) * 2.0 ** -(bits + 1))


def growth(search: CompiledSearch) -> Growth:
    """Return statistics: distinct values per state variable, and evaluations per step."""
    tables, model = search.tables, search.model
    values = {
        spec.name: len(ids) for spec, ids in zip(model.layout.slots, tables.value_ids, strict=True)
    }
    return Growth(
        values,
        {str(step): times for step, times in zip(model.steps, tables.evaluated, strict=True)},
        tables.entry_count,
    )
