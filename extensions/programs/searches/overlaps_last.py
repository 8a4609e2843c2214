"""Speed up `check --first` by first searching a simpler model, in which inputs never overlap.

Overlaps multiply the states, but most bugs need none. So a second build of the model omits the
outcomes in which an event loop pauses for an overlap. Its counterexamples are reported only after a
replay on the full model. It never establishes that a property holds.

The simpler search may be endless, while a shallow bug needs an overlap. So it takes turns with the
full search, and each turn is longer than the last. Handlers are memoized, so a turn repeats little.
"""

from __future__ import annotations

from collections.abc import Iterator
from copy import copy
from dataclasses import replace
from math import isqrt
from typing import Any

from roamcheck.checker.core import dispatch
from roamcheck.checker.core.check import Check
from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.core.networks.builder import NetworkBuilder, place_of
from roamcheck.checker.core.results.assembly import failure_of
from roamcheck.checker.core.results.kept import aborted_search, confirm
from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.recorder import RecordedPath
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
    Exploration,
    Violated,
    is_outcome_decided,
)
from roamcheck.model.interface import Model, State, Step, fire
from roamcheck.nodes.errors import HandlerError
from roamcheck.programs.diagnosis.growth import overlapping_nodes
from roamcheck.programs.restoring import ProgramTable
from roamcheck.programs.wording.steps import paused_programs

FIRST_TURN = 256  # the state budget of the first turn without overlaps
GROWTH = 4  # the factor by which each turn's budget grows
# A turn's depth limit is this factor times the square root of its state budget, since a step takes
# time in proportion to its depth.
DEPTH_FACTOR = 2
EVEN_DEPTH = 48  # at this depth, the full search gets as many states as the simpler search
NOTE = "found in a search without overlaps; a trace with one may be shorter"


class OverlapsLast:
    """The exhaustive search of one check, which can continue after a rebuild of the model."""

    def __init__(self, check: Check) -> None:
        assert isinstance(check.builder, NetworkBuilder)
        self.builder = check.builder
        self.engine = check.engine
        self.options = check.options
        self.recorder = check.recorder
        self.turn: int | None = FIRST_TURN  # in states; None once only the full search is left
        self.simple: NetworkBuilder | None = None  # of the model without overlaps
        self.simple_for: object = None  # the full model's compiler when `simple` was copied
        self.searched: tuple[Model, Exploration] | None = None  # this turn's result

    def explore(
        self, model: Model, progress: Observer | None, context: SearchContext
    ) -> Exploration:
        """Search `model`. With `--first`, alternate a search without overlaps and the full search.

        The turns end once a result decides the check. If the search without overlaps gets no
        further, or its paths do not replay, the full search runs alone up to the user's limits.
        """
        has_started = len(model.steps) > 1  # false if a node raised at its start
        if not (self.options.first and has_started and overlapping_nodes(model)):
            return dispatch.explore(
                self.builder, model, self.engine, self.options, progress, context
            )
        while self.turn is not None:
            simple_model, simple = self.search_without_overlaps(self.turn, progress)
            # Leave every verdict unknown, since a search without overlaps proves nothing.
            # Violations reach the report through `recorder`, where `record_paths` puts them.
            outcome = replace(aborted_search(self.recorder, model), counts=simple.counts)
            if simple.interrupted or simple.stopped is not None:
                return replace(outcome, interrupted=simple.interrupted, stopped=simple.stopped)
            if found := violations(simple_model, simple):
                if self.record_paths(found, simple_model, model):
                    return replace(outcome, notes=(NOTE,))
                break
            if not self.was_cut_short(simple, self.turn):
                break
            # Deep states take longer. To match that time, the full search gets more states after a
            # deeper turn.
            share = 1 + simple.counts.states * simple.counts.depth // EVEN_DEPTH
            limit = min(share, self.options.max_states or share)
            options = replace(self.options, max_states=limit)
            full = dispatch.explore(self.builder, model, self.engine, options, progress, context)
            if full.complete or full.interrupted or full.stopped or full.failed:
                return full
            if violations(model, full):
                return full
            self.turn *= GROWTH
            self.searched = None
        self.turn = self.simple = self.searched = None
        return dispatch.explore(self.builder, model, self.engine, self.options, progress, context)

    def search_without_overlaps(
        self, turn: int, progress: Observer | None
    ) -> tuple[Model, Exploration]:
        """Search the model without overlaps, up to `turn` states. Return that model and the search.

        Raises RebuildModel. The result is cached across rebuilds that only add steps to the full
        model. A new compiler makes different states, and so clears the cache.
        """
        if self.simple is None or self.simple_for is not self.builder.compiler:
            self.simple = copy(self.builder)  # it shares the local states and the guards
            self.simple.model = self.searched = None
            self.simple_for = self.builder.compiler
        if self.searched is None:
            simple = self.simple
            # The system includes what the rebuilds have learned so far.
            simple.system = self.builder.system
            model, _ = simple.build()
            # A loop may pause for an overlap even while its program starts.
            starts = [each for each in model.initial_states if not paused_programs(model, each)]
            model = replace(model, initial_states=tuple(starts))
            assert simple.lowering is not None
            merger = simple.lowering.merger
            assert isinstance(merger.table, ProgramTable)
            # All outcomes of handlers pass through `merger`. Drop those that pause for an overlap.
            merger.run_handler = merger.table.react_without_overlaps
            states, depth = self.limits(turn)
            options = replace(self.options, max_states=states, max_depth=depth)
            search = dispatch.explore(simple, model, self.engine, options, progress, simple.context)
            failure_of(model, search)  # raises all but a handler's exception
            # Finish the deferred checks for impure code, before any path is trusted.
            simple.verify()
            self.searched = model, search
        return self.searched

    def limits(self, turn: int) -> tuple[int, int]:
        """Return the most states and the greatest depth of a turn without overlaps.

        Both grow with `turn`, its budget of states, but never beyond the user's own limits.
        """
        depth = DEPTH_FACTOR * isqrt(turn)
        if self.options.max_depth is not None:
            depth = min(depth, self.options.max_depth)
        return min(turn, self.options.max_states or turn), depth

    def was_cut_short(self, simple: Exploration, turn: int) -> bool:
        """Return whether the next turn would get further than the search `simple` did.

        It would if `simple` stopped at a limit that grows. The user's limits do not grow.
        """
        states, depth = self.limits(turn)
        more_states, more_depth = self.limits(turn * GROWTH)
        if simple.complete:
            return False
        if simple.counts.states >= states:
            return more_states > states
        return simple.counts.depth >= depth and more_depth > depth

    def record_paths(self, paths: dict[str, Counterexample], simple: Model, model: Model) -> bool:
        """Record the `paths` that are also counterexamples in `model`. Return whether any is.

        `paths` has the counterexamples of `simple`, by property. They are not marked as shortest,
        since an overlap may allow a shorter one.
        """
        confirmed = {
            name: moved
            for name, path in paths.items()
            if (moved := followed(path, simple, model)) is not None
            if confirm(
                RecordedPath(name, moved, model, is_shortest=False), self.builder.system, model
            )
        }
        self.recorder.record(model, confirmed)
        return bool(confirmed)


def violations(model: Model, search: Exploration) -> dict[str, Counterexample]:
    """Return a search's counterexamples by property if they decide the check, or else `{}`.

    A handler's exception always decides it, as does the violation of a required property. Reached
    goals decide it only once no required property is left.
    """
    paths = {n: v.counterexample for n, v in search.verdicts.items() if isinstance(v, Violated)}
    if (failure := failure_of(model, search)) is not None:
        return paths | {NO_EXCEPTION: failure}
    return paths if is_outcome_decided(model, paths) else {}


def followed(path: Counterexample, simple: Model, model: Model) -> Counterexample | None:
    """Translate a path of `simple` into a path through the same states of `model`, or return None.

    The two models number the outcomes of a step differently. So for each step, pick the outcome in
    `model` that leads to the same state.
    """
    ours = theirs = simple.initial_states[path.initial]
    if ours not in model.initial_states:
        return None
    initial = model.initial_states.index(ours)
    steps = []
    for step in map(simple.steps.__getitem__, path.steps):
        theirs = outcome_of(simple, step, theirs)
        for index in same_action(model, step):
            if (after := outcome_of(model, model.steps[index], ours)) == theirs:
                break
        else:
            return None
        ours = after
        steps.append(index)
    return replace(path, initial=initial, steps=tuple(steps))


def outcome_of(model: Model, step: Step, state: State) -> Any:
    """Return the result of firing a step, or the source location of the exception that it raises.

    Two exceptions are never equal, but their locations can be compared between models.
    """
    try:
        return fire(model, step, state)
    except HandlerError as error:
        return place_of(error)


def same_action(model: Model, step: Step) -> Iterator[int]:
    """Yield the steps that are outcomes of the same action as `step`.

    Those differ only in the argument "way", which numbers the outcomes after the first.
    """

    def label(each: Step) -> object:
        return each.action, [pair for pair in each.arguments if pair[0] != "way"]

    wanted = label(step)
    return (index for index, each in enumerate(model.steps) if label(each) == wanted)
