"""Group the properties of a random run by when they are checked, and check them after each step.

Properties of quiescent states or of the run's end are only listed here. The scheduler has them
checked when the run gets there.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.hunts.networks.runs import INCOMPLETE
from roamcheck.checker.hunts.networks.sparse.layout import SparseLayout
from roamcheck.checker.hunts.networks.sparse.slots import SparseState
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import RebuildModel

from .invariants import Invariants
from .judgement import Judgement
from .lending import FieldWatch
from .properties import Part, RunProperty, WatchedProperty
from .responses import Responses
from .temporal import Obligations, StepProperty, StepWatch

MAX_EXACT_NODES = 8  # up to this size, a property of all nodes costs about as much as a step


class RunMonitors:
    """With `is_exact`, even a thinned invariant is called after each step that concerns it."""

    def __init__(
        self, layout: SparseLayout, declared: Sequence[RunProperty], is_exact: bool = False
    ) -> None:
        def of_kind(*kinds: PropertyKind | None) -> list[WatchedProperty]:
            return [p for p in declared if isinstance(p, WatchedProperty) and p.kind in kinds]

        self.layout = layout
        self.declared = declared
        self.is_exact = is_exact
        self.judgement = Judgement()
        self.is_large = len(layout.nodes) > MAX_EXACT_NODES
        watched = of_kind(PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY)
        leads_to = [prop for prop in declared if isinstance(prop, Obligations)]
        self.invariants = Invariants(watched, self.judgement, self.is_large)
        self.responses = Responses(leads_to, self.is_large)
        self.step_watch = StepWatch(layout, (p for p in declared if isinstance(p, StepProperty)))
        self.constraint = next(iter(of_kind(None)), None)
        self.at_rest = of_kind(PropertyKind.QUIESCENT)
        self.lasting = of_kind(PropertyKind.EVENTUALLY_ALWAYS)
        self.termination = [prop for prop in declared if prop.kind is PropertyKind.TERMINATION]
        self.needs_rest = bool(self.at_rest or self.termination)
        frequent = [*watched, *(side for prop in leads_to for side in prop.sides)]
        frequent += self.lasting if layout.clock else ()
        # Track which fields change, but only if that can spare a costly call of a property.
        self.fields = None
        if any(prop.is_costly or prop.is_guarded for prop in frequent):
            self.fields = FieldWatch(prop.analysis for prop in frequent)

    def start(self, state: SparseState) -> None:
        self.judgement.watch([*self.invariants.exact, *self.invariants.thinned], state)
        self.step_watch.start(state)
        self.judgement.judged.update(self.step_watch.properties)
        self.responses.observe(state, None, position=0, time=0)

    def observe(
        self, before: SparseState, after: SparseState, changed: set[Part], position: int
    ) -> set[Part]:
        """Check the properties after a step, and return the changed parts that they can see."""
        layout = self.layout
        if self.step_watch.properties:
            self.watch_step(before, after, changed)
        if (fields := self.fields) is not None:
            if (acting := layout.acting) is None:
                fields.forget()
            elif acting not in layout.observers and fields.is_unchanged(acting, after[acting].node):
                changed = changed - {acting}
        if self.responses.followed:
            self.responses.observe(after, changed, position, layout.now)
        self.invariants.observe(after, changed)
        if self.is_large and (self.is_exact or not position % len(layout.nodes)):
            self.invariants.catch_up(after)
        return changed

    def watch_step(self, before: SparseState, after: SparseState, changed: set[Part]) -> None:
        for name in sorted(part for part in changed if isinstance(part, str)):
            if violated := self.step_watch.violated(name, before[name].node, after[name].node):
                self.judgement.fail(*(prop.failure() for prop in violated))
                return

    def judge_final(self, state: SparseState, position: int) -> None:
        """Judge the liveness properties in a state in which the run may stay forever."""
        self.judgement.watch(self.lasting, state)
        self.judgement.fail(*self.responses.unanswered(position))
        self.judgement.judged.update(self.responses.properties, self.termination)

    def note_settled(self) -> None:
        """Mark the `eventually_always` and `leads_to` properties as checked.

        This is for a run that passes while its timers are still running.
        """
        self.judgement.judged.update(self.lasting, self.responses.properties)

    def endless_failures(self, position: int) -> list[Failure]:
        """Return the `leads_to` and termination failures of a run that loops from `position`."""
        return [
            *self.responses.unanswered(position),
            *(prop.failure() for prop in self.termination),
        ]

    def watch_cycle(self, states: Iterable[SparseState]) -> None:
        """Record which `when_quiescent` properties are false in the states of an endless cycle."""
        false_names = self.judgement.false_in_cycle
        stride = len(self.layout.nodes) if self.is_large else 1
        for count, state in enumerate(states):
            left = [prop for prop in self.at_rest if prop.name not in false_names]
            if not left or self.judgement.failures or self.judgement.ending:
                return
            if count % stride == 0:
                false_names.update(prop.name for prop in left if is_false(prop, state))

    def unchecked_names(self) -> tuple[str, ...]:
        """Return the properties that went unchecked because the run was cut short."""
        if self.judgement.ending not in INCOMPLETE:
            return ()
        of_end = *self.lasting, *self.responses.properties, *self.termination
        unjudged = (prop for prop in of_end if prop not in self.judgement.judged)
        return tuple(prop.name for prop in (*self.at_rest, *unjudged))

    def thinned_names(self) -> frozenset[str]:
        """Return the properties of which this run may have missed a brief violation."""
        sampled = () if self.is_exact else self.invariants.sampled()
        return frozenset(prop.name for prop in (*sampled, *self.responses.postponed))


def is_false(prop: WatchedProperty, state: SparseState) -> bool:
    try:
        return prop.flag(state) is not None
    except RebuildModel, MemoryError:
        raise
    except Exception:  # the property may assume a quiescent network
        return True
