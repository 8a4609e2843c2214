"""Overlaps multiply the states, but most bugs need none. So `--first` looks without them first.

That search runs on a second build of the model, which lacks the outcomes in which a loop pauses.
Its states are states of the model as written, so its paths can be followed there, and are reported
only once they have been. It never contributes a `holds`.

It may be endless, while a shallow bug needs an overlap. So it takes turns with the full search, and
each turn is longer than the last. The handlers' results are memoized, so a turn repeats little.

An *overlap* is an input that reaches a program while its loop is still busy. *Calm* here means
without overlaps. An *action*, such as a delivery, has one step for each outcome, and `fire` returns
the state after a step. A *builder* compiles the model, and does so again when a step asks for that.
"""

from __future__ import annotations

from collections.abc import Iterator
from copy import copy
from dataclasses import replace
from math import inf, isqrt
from time import monotonic
from typing import Any

from roamcheck.checker.core import dispatch
from roamcheck.checker.core.check import Check
from roamcheck.checker.core.diagnosis.deadline import Deadline
from roamcheck.checker.core.diagnosis.run import diagnostician, log_note
from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.core.networks.builder import NetworkBuilder, place_of
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.assembly import failure_of
from roamcheck.checker.core.results.kept import aborted_search, confirm
from roamcheck.checker.core.search.context import SearchContext
from roamcheck.checker.core.verdicts.diagnosis import Diagnosis
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.core.verdicts.findings import Finding
from roamcheck.checker.core.verdicts.verdict import (
    Counterexample,
    Exploration,
    Progress,
    Violated,
    is_outcome_decided,
)
from roamcheck.model.interface import Model, State, Step, fire
from roamcheck.nodes.errors import HandlerError
from roamcheck.programs.diagnosis.growth import overlapping_nodes
from roamcheck.programs.restoring import ProgramTable
from roamcheck.programs.wording.steps import paused_programs

SECONDS_BEFORE_NOTE = 2
# The work to find something that grows. Services of three programs have needed 1,300 calls.
NOTE_CALLS = 2_000
NOTE_CPU_SECONDS = 4  # in case the calls are slow
FIRST_TURN = 256  # states without overlaps
GROWTH = 4  # from one turn to the next
# A step takes time in proportion to its depth, so a turn's depth grows with the root of its states.
DEPTH_FACTOR = 2
EVEN_DEPTH = 48  # after a turn of this depth, the full search gets as many states as that had
NOTE = "found in a search without overlaps; a trace with one may be shorter"


class OverlapsLast(Check):
    """The check of a network with programs. Its attributes let a rebuilt model go on."""

    builder: NetworkBuilder
    turn: int | None = FIRST_TURN  # in states; None once only the full search is left
    calm: NetworkBuilder | None = None  # of the model without overlaps
    calm_for: object = None  # the compiler of the full model, whose states `calm` has
    searched: tuple[Model, Exploration] | None = None  # by `calm`, in this turn

    def diagnosing(self, progress: Observer | None) -> Observer:
        """Return a progress callback that looks, within seconds, for why the search may not end.

        Programs are often endless, and are searched slowly. If it finds something, its note
        replaces the usual one, which would come much later.
        """
        began = monotonic()
        due = began + SECONDS_BEFORE_NOTE
        has_sought_growth = False
        following = super().diagnosing(progress)
        builder = self.builder
        wording = diagnostician(builder, self.options)

        def find_note() -> str | None:
            """Look for growth once. Histories that multiply the states may show only later."""
            from roamcheck.checker.core.diagnosis.explain import quick_cycle
            from roamcheck.programs.diagnosis.growth import history_advice

            nonlocal has_sought_growth
            assert isinstance(builder.system, NetworkSystem)
            assert builder.class_nodes is not None
            if not has_sought_growth:
                has_sought_growth = True
                deadline = Deadline(NOTE_CPU_SECONDS, NOTE_CALLS)
                if cycle := quick_cycle(builder.system, deadline, counts_queues=True):
                    # Add any misspelt name in `dormant_timers`, which may be why it grows.
                    return wording.note_text(Diagnosis(cycle), *builder.class_nodes.idle_settings())
            advice = [*history_advice(builder.class_nodes.table)]
            return wording.after_outlook(advice) if advice else None

        def callback(reached: Progress) -> None:
            """Pass the progress on to `following`. After `due`, also look for a note."""
            nonlocal due, following
            if (now := monotonic()) > due:
                due = now + (now - began)  # each look reads all local states, so they get rarer
                if note := find_note():
                    log_note(note)
                    due = inf
                    following = progress  # which bypasses the base class's callback and its note
            if following is not None:
                following(reached)

        return callback

    def explore(
        self, model: Model, progress: Observer | None, context: SearchContext
    ) -> Exploration:
        """Search `model`. With `--first` and overlaps, alternate a calm search and the full one.

        The turns end with a result that decides the check. If instead the calm search can get no
        further, or its paths do not replay, the full search runs alone up to the user's limits.
        """
        has_started = len(model.steps) > 1  # else the only step repeats the exception of a start
        if not (self.options.first and has_started and overlapping_nodes(model)):
            return super().explore(model, progress, context)
        while self.turn is not None:
            calm_model, calm = self.search_calmly(self.turn, progress)
            # A result in which all is unknown, since a calm search proves nothing. Violations reach
            # the report through `findings`, where `record_paths` puts them.
            outcome = replace(aborted_search(self.findings, model), counts=calm.counts)
            if calm.interrupted or calm.stopped is not None:
                return replace(outcome, interrupted=calm.interrupted, stopped=calm.stopped)
            if found := violations(calm_model, calm):
                if self.record_paths(found, calm_model, model):
                    return replace(outcome, notes=(NOTE,))
                break
            if not self.was_cut_short(calm, self.turn):
                break
            # Deep states cost more, so the full search gets more states after a deeper turn.
            share = 1 + calm.counts.states * calm.counts.depth // EVEN_DEPTH
            limit = min(share, self.options.max_states or share)
            options = replace(self.options, max_states=limit)
            full = dispatch.explore(self.builder, model, self.engine, options, progress, context)
            if full.complete or full.interrupted or full.stopped or full.failed:
                return full
            if violations(model, full):
                return full
            self.turn *= GROWTH
            self.searched = None
        self.turn = self.calm = self.searched = None
        return super().explore(model, progress, context)

    def search_calmly(self, turn: int, progress: Observer | None) -> tuple[Model, Exploration]:
        """Return the model without overlaps, and its search in this turn. Raises RebuildModel.

        `turn` is its budget of states. The result is kept, so that a rebuild which only adds steps
        to the full model does not repeat it. A new compiler means other states, and voids it.
        """
        if self.calm is None or self.calm_for is not self.builder.compiler:
            self.calm = copy(self.builder)  # it shares the local states and the guards
            self.calm.model = self.searched = None
            self.calm_for = self.builder.compiler
        if self.searched is None:
            calm = self.calm
            # The system includes what the rebuilds have learned so far.
            calm.system = self.builder.system
            model, _ = calm.build()
            # A loop may pause for an overlap even while its program starts.
            starts = [each for each in model.initial_states if not paused_programs(model, each)]
            model = replace(model, initial_states=tuple(starts))
            assert calm.lowering is not None
            merger = calm.lowering.merger
            assert isinstance(merger.table, ProgramTable)
            # This build gets all outcomes of handlers through its merger. Omit those that pause.
            merger.run_handler = merger.table.react_without_overlaps
            states, depth = self.limits(turn)
            options = replace(self.options, max_states=states, max_depth=depth)
            search = dispatch.explore(calm, model, self.engine, options, progress, calm.context)
            failure_of(model, search)  # raises all but a handler's exception
            # Finish the deferred checks for impure code, before any path is trusted.
            calm.verify()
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

    def was_cut_short(self, calm: Exploration, turn: int) -> bool:
        """Return whether the next turn would get further.

        It would if the search `calm` has met a limit that then rises. The user's limits do not.
        """
        states, depth = self.limits(turn)
        more_states, more_depth = self.limits(turn * GROWTH)
        if calm.complete:
            return False
        if calm.counts.states >= states:
            return more_states > states
        return calm.counts.depth >= depth and more_depth > depth

    def record_paths(self, paths: dict[str, Counterexample], calm: Model, model: Model) -> bool:
        """Record those that are also counterexamples in `model`. Return whether there are any.

        `paths` are those of `calm`, by property. `followed` renumbers their steps, and `confirm`
        replays the result. None is known to be shortest, since an overlap may allow a shorter one.
        """
        confirmed = {
            name: moved
            for name, path in paths.items()
            if (moved := followed(path, calm, model)) is not None
            if confirm(Finding(name, moved, model, is_shortest=False), self.builder.system, model)
        }
        self.findings.record(model, confirmed)
        return bool(confirmed)


def violations(model: Model, search: Exploration) -> dict[str, Counterexample]:
    """Return a search's counterexamples, if they decide the check.

    They are keyed by property. A handler's exception always decides it, as does the violation of a
    required property. Goals that are reached do only once no required property is left.
    """
    paths = {n: v.counterexample for n, v in search.verdicts.items() if isinstance(v, Violated)}
    if (failure := failure_of(model, search)) is not None:
        return paths | {NO_EXCEPTION: failure}
    return paths if is_outcome_decided(model, paths) else {}


def followed(path: Counterexample, calm: Model, model: Model) -> Counterexample | None:
    """Return the path through the same states of `model`, which numbers the outcomes otherwise.

    `theirs` is the state in `calm`, and `ours` that in `model`. For each step, the outcome that
    keeps them equal is chosen. Returns None if there is none.
    """
    ours = theirs = calm.initial_states[path.initial]
    if ours not in model.initial_states:
        return None
    initial = model.initial_states.index(ours)
    steps = []
    for step in map(calm.steps.__getitem__, path.steps):
        theirs = outcome_of(calm, step, theirs)
        for index in same_action(model, step):
            if (after := outcome_of(model, model.steps[index], ours)) == theirs:
                break
        else:
            return None
        ours = after
        steps.append(index)
    return replace(path, initial=initial, steps=tuple(steps))


def outcome_of(model: Model, step: Step, state: State) -> Any:
    """Return what `fire` does, or the place of the exception with which a path ends.

    Two exceptions are never equal, but their places in the code can be compared between models.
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
