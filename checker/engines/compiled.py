"""The tabled engine: the same answers as the reference explorer, by look-up."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from time import monotonic

import numpy as np

from roamcheck.checker.engines.loops.compiling import are_compiled
from roamcheck.checker.engines.tabled.checkpoint import Checkpoint
from roamcheck.checker.engines.tabled.lasso import judge_cycles
from roamcheck.checker.engines.tabled.loading import load
from roamcheck.checker.engines.tabled.memory import NO_MEMORY
from roamcheck.checker.engines.tabled.paying import pays
from roamcheck.checker.engines.tabled.proviso import run
from roamcheck.checker.engines.tabled.resting import Resting
from roamcheck.checker.engines.tabled.runs import asks_of_runs, judge_runs
from roamcheck.checker.engines.tabled.search import Enough, Search
from roamcheck.checker.engines.tabled.shortening import shorten
from roamcheck.checker.engines.tabled.store import StoreError
from roamcheck.checker.interrupts import held_back
from roamcheck.checker.verdict import (
    EVERY_RUN,
    NETWORK_KINDS,
    Counterexample,
    Counts,
    Exploration,
    Growth,
    Progress,
    Violated,
    by_actions,
    judge,
)
from roamcheck.model.interface import Model, Scope, not_said

from . import enabled
from .enabled import LEAVES, NOWHERE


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
    if not are_compiled():
        load()
    asked = model if model.says_idle else in_every_state(model)
    # what is left out might be the only way there within a bound
    reduce = reduce and not model.within and (model.says_idle or not asks_of_runs(model))
    new = partial(
        Search,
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
    resting = search.resting = None if model.says_idle else Resting(model)
    complete = interrupted = False
    stays, stopped = True, None
    cycles = (0, 0)
    found: dict[str, Counterexample] = {}
    try:
        # until the end of a batch, so that what is known fits together
        with uncollected(), held_back(), search.threads.in_turns():
            tries = reduce and not debug
            if tries and whole and checkpoint is None:
                search.begin(observe)
                search.run(observe, whole)
                tries = bool(search.frontier)
            if tries:
                tried = Search(asked, None, None, False, workers, wide, reduce, known=search)
                if pays(tried):
                    search = new(reduce=True, known=tried)
                    resting = search.resting = None if model.says_idle else Resting(model)
            run(search, observe)
            search.memory.make_room(search)
            if model.says_idle:
                cycles = judge_cycles(search, found)
            else:
                stays = judge_runs(search, model, found)
        complete = True
    except Enough:
        pass
    except StoreError as error:
        stopped = str(error)
    except MemoryError:
        search.visited.parts.clear()  # so that there is some for the result
        stopped = NO_MEMORY
    except KeyboardInterrupt:
        interrupted = True
    if resting is not None:
        search.quiescent = resting.states
        for name, ended in resting.counterexamples(search.path):
            found[name] = min(ended, found.get(name, ended), key=lambda run: run.length)
    told = result(search, found, cycles, complete, interrupted, stopped)
    return told if model.says_idle else restated(model, told, found, None if stays else LEAVES)


def in_every_state(model: Model) -> Model:
    """The model, asked what is asked of states as they are found; the rest is judged afterwards."""
    asked = tuple(
        replace(of, scope=Scope.EVERY_STATE, lasting=False)
        for of in model.properties
        if of.scope in (Scope.EVERY_STATE, Scope.SOMETIMES)
    )
    idle = (lambda slot, value: value == ()) if model.idle is not_said else model.idle
    return replace(model, properties=asked, idle=idle, hints=False)


def restated(
    model: Model, told: Exploration, found: dict[str, Counterexample], why: str | None
) -> Exploration:
    """With a verdict on each property of the model; `why` nothing is known of runs, where it is
    so.
    """
    known = {
        name: verdict.counterexample
        for name, verdict in told.verdicts.items()
        if isinstance(verdict, Violated)
    }
    verdicts = judge(
        model,
        known | found,
        told.counts,
        told.complete,
        told.failed,
        bool(told.reductions),
        NETWORK_KINDS,
    )
    rests, nowhere = told.counts.quiescent > 0, None if told.counts.states else NOWHERE
    return replace(
        told,
        verdicts={
            of.name: enabled.said_of(
                of, verdicts[of.name], nowhere or (why if of.scope in EVERY_RUN else None), rests
            )
            for of in model.properties
        },
    )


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
    search: Search,
    lassos: dict[str, Counterexample],
    cycles: tuple[int, int],
    complete: bool,
    interrupted: bool,
    stopped: str | None,
) -> Exploration:
    """What is known now."""
    model, depth = search.model, search.farthest()
    failed = None if search.failed is None else search.failure()
    counts = Counts(search.states, int(search.fired.sum()), depth, search.quiescent, *cycles)
    found = {model.properties[of].name: search.counterexample(of) for of in search.found}
    for name, lasso in lassos.items():
        if name not in found or lasso.length < found[name].length:
            found[name] = lasso
    longer: frozenset[str] = frozenset()
    if search.reduction is not None and failed is None and not interrupted:
        shortest, longer = shorten(search, found)
        found.update(shortest)

    unfired = tuple(np.flatnonzero(search.fired == 0).tolist())
    bound, seconds = (
        collision_bound(search.states, 128 if search.width > 1 else 64),
        monotonic() - search.began,
    )
    reductions = () if search.reduction is None else ("partial-order",)
    by_action, verdicts = (
        by_actions(model, search.fired.tolist()),
        judge(model, found, counts, complete, failed, bool(reductions)),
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
    )


def collision_bound(states: int, bits: int) -> float:
    """How probable it is at most that two of so many states share a
    fingerprint: pairs over fingerprints.
    """
    return min(1.0, states * (states - 1) * 2.0 ** -(bits + 1))


def growth(search: Search) -> Growth:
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
