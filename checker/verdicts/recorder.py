"""Collect the counterexamples of one check, so that none is lost when its search restarts.

A check may search several times, as with another engine or a rebuilt model. A later search may miss
an earlier counterexample, for example because a limit stops it first.

So every search passes its counterexamples to `record`, and also its paths to reachability goals.
The check adds a path to its result only if the path still replays on the latest model. An earlier
model may have made a wrong assumption.

A search also calls `publish` between steps, so that the user sees violations before the search ends
(`checker/core/results/early.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import field, replace
from time import process_time

from roamcheck.model.interface import Model, PropertyKind
from roamcheck.nodes.support.records import record
from roamcheck.nodes.violation import Violation

from .failures import NO_EXCEPTION, summarize
from .verdict import LIVENESS_KINDS, Counterexample, Counts, StepFailed, Unconfirmed

NO_COUNTS = Counts(states=0, transitions=0, depth=0, quiescent=0)


@record(frozen=True, slots=True)
class RecordedPath:
    """A path through `model` that violates the property `name`, or reaches that goal."""

    name: str
    path: Counterexample
    model: Model
    is_shortest: bool
    states: int = 0  # the number of states searched by then, or 0 if unknown
    is_provisional: bool = False  # a faster or slower machine might not have found it

    @property
    def is_witness(self) -> bool:
        goals = (p.name for p in self.model.properties if p.kind is PropertyKind.REACHABILITY)
        return self.name in goals

    def moved_to(self, model: Model) -> RecordedPath | None:
        """Return this path in `model`, matching steps by name, or None if a step is missing."""
        if model.steps is self.model.steps:
            return self
        indices = {(step.action, step.arguments): i for i, step in enumerate(model.steps)}
        old_steps = (self.model.steps[i] for i in self.path.steps)
        steps = tuple(indices.get((step.action, step.arguments), -1) for step in old_steps)
        if -1 in steps or self.path.initial >= len(model.initial_states):
            return None
        # A rebuild with the same state layout only adds steps that were disabled so far, so the
        # path stays the shortest. A new layout may separate merged states and reveal a shorter
        # path.
        is_shortest = self.is_shortest and model.layout is self.model.layout
        path = replace(self.path, steps=steps)
        return replace(self, path=path, model=model, is_shortest=is_shortest)


@record()
class PathRecorder:
    """What the searches of a check have recorded."""

    found: list[RecordedPath] = field(default_factory=list)
    counts: Counts = NO_COUNTS  # the size of the largest search so far
    properties: tuple[str, ...] = ()  # the names of the properties in the latest search
    # When the check began, in CPU seconds.
    began: float = field(default_factory=process_time, compare=False, repr=False)
    # `publish` calls this function with its argument `is_urgent`.
    listener: Callable[[bool], None] | None = field(default=None, repr=False)
    # A function to call as soon as a failure is seen, since confirming a failure may take minutes.
    on_unconfirmed: Callable[[list[Unconfirmed]], None] | None = field(default=None, repr=False)

    @property
    def is_awaited(self) -> bool:
        """Whether a listener wants the paths before the search ends."""
        return self.listener is not None

    def record(
        self,
        model: Model,
        paths: Mapping[str, Counterexample],
        counts: Counts | None = None,
        are_shortest: bool = False,
        are_provisional: bool = False,
    ) -> None:
        """Store `paths`, which maps property names to paths through `model`.

        `counts` is the size of the search so far. `are_shortest` says that the search has explored
        all shorter executions.
        """
        if counts is not None and counts.states > self.counts.states:
            self.counts = counts
        # A liveness counterexample, a path into a cycle, never counts as the shortest: the
        # unexplored states may contain a shorter one.
        liveness = {prop.name for prop in model.properties if prop.kind in LIVENESS_KINDS}
        states = counts.states if counts else 0
        for name, path in paths.items():
            is_shortest = are_shortest and name not in liveness
            self.found.append(RecordedPath(name, path, model, is_shortest, states, are_provisional))

    def record_failure(self, model: Model, failed: StepFailed | None) -> None:
        """Keep the path to a step that raised, if that violates `no_exception`."""
        if failed is not None and model.semantics.is_failure(failed.cause):
            self.record(model, {NO_EXCEPTION: path_to_failure(failed)})

    def publish(self, is_urgent: bool = False) -> None:
        """Let the check report the violations that have been recorded so far.

        The check replays them, so no other thread may be running the model's code. `is_urgent` says
        that `publish` will not be called again soon. Raises ModelError, RebuildModel.
        """
        if self.listener is not None:
            self.listener(is_urgent)


class NullRecorder(PathRecorder):
    """A `PathRecorder` that records nothing, for callers that need only the search's own result."""

    def record(self, *arguments: object, **keywords: object) -> None:
        return


NO_RECORDER = NullRecorder()


def path_to_failure(failed: StepFailed) -> Counterexample:
    """Return the steps that lead to the failing state, followed by the step that raised."""
    violation = Violation(summarize(failed.cause))
    return Counterexample(failed.initial, (*failed.steps, failed.index), None, violation)
