"""Check the executions of `check --deviations` closely enough to justify a verdict of `holds`.

The sampler's random runs claim nothing, so they take shortcuts that may miss a failure. Here every
property is fully evaluated in every state. The guards' hook also watches every step, so that the
*guards*, which detect side effects and nondeterminism, know all code that runs.

Two mistakes show only by comparison: a program that behaves differently on the same inputs, and a
property that mutates the node that it is given. So a sample of the executions is run again, with
and without properties, and the nodes must end in the same states.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from dis import get_instructions
from functools import partial
from typing import Any, override

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.hunts.sampling.sampler import NeedsGraph, RunLedger
from roamcheck.model.compiler.user_code import property_functions
from roamcheck.model.interface import Property, State, StepKind
from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.set_usage import MUTATORS
from roamcheck.nodes.objects.freezing import Form
from roamcheck.programs.globals.guards import OwningGuards
from roamcheck.programs.live.confirmation.confirmer import SPOT_CHECK_STEPS, Confirmer
from roamcheck.programs.live.executor import SamplingExecutor
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.observer import ProgramObserver
from roamcheck.programs.live.replays import LiveRun

COMPARED = frozenset(4**n for n in range(16))  # the 1st, 4th, 16th... executions are run again
COMPARED_STEPS = 300  # the steps compared in each execution; later ones mostly repeat timer rounds
WRITES = frozenset({"STORE_ATTR", "STORE_SUBSCR", "STORE_SLICE", "DELETE_ATTR", "DELETE_SUBSCR"})


@dataclass
class SearchCoverage:
    """A record of what the executions have exercised, kept across rebuilds of the model."""

    has_states: bool = False
    triggered: set[str] = field(default_factory=set)  # each `leads_to` whose premise has held
    reached: set[str] = field(default_factory=set)  # the reachability goals met; only for hunts
    moves: set[Hashable] = field(default_factory=set)  # the environment steps taken
    events: set[tuple[str, str]] = field(default_factory=set)  # as a compiler's `events_seen`
    properties_write: bool = False  # if true, a node is rebuilt after a property has seen it


class ThoroughObserver(ProgramObserver):
    def __init__(
        self, executor: SamplingExecutor, properties: Sequence[Property], coverage: SearchCoverage
    ) -> None:
        super().__init__(executor, properties)
        self.coverage = coverage

    @override
    def screen(self, before: Any, state: Any) -> list[str]:
        return self.of_states

    @override
    def update_awaiting(self, name: str, state: State) -> None:
        super().update_awaiting(name, state)
        if name not in self.coverage.triggered:
            with self.executor.lending():
                calls = self.executor.direct[name].evaluated(state)
                if any(trigger.result for trigger, _ in calls):
                    self.coverage.triggered.add(name)


def model_with_extra_checks(
    builder: NetworkBuilder, ledger: RunLedger, coverage: SearchCoverage
) -> LiveModel:
    live = LiveModel(
        builder,
        ledger,
        partial(ThoroughObserver, coverage=coverage),
        trusts_properties=not coverage.properties_write,
    )
    executor = live.executor
    guards = executor.objects.classes.guards
    assert isinstance(guards, OwningGuards)
    guards.live_watch.sees_all_code = True
    # Share these records with the model's compiler, from which the warnings are derived.
    compiler = builder.compiler
    assert compiler is not None
    coverage.events |= compiler.events_seen
    executor.layout.events_seen = compiler.events_seen = coverage.events
    executor.layout.deferred_timers = compiler.deferred_timers
    return live


class ExtraChecks:
    def __init__(self, confirmer: Confirmer, coverage: SearchCoverage) -> None:
        self.confirmer = confirmer
        self.live = confirmer.live
        self.executor = confirmer.executor
        self.coverage = coverage
        self.compares_all = any(
            map(may_write, property_functions(self.live.builder.system.network))
        )
        self.has_followed = False

    @property
    def is_outdated(self) -> bool:
        """Whether the executions so far are invalid, because a property has mutated a node."""
        return self.executor.trusts_properties and self.coverage.properties_write

    def examine(self, run: LiveRun, is_sampled: bool) -> None:
        """Record what an execution has covered, and perhaps test that a replay gives the same
        states.

        The replay is made if `is_sampled` or `compares_all`. Raises NeedsGraph if the states
        differ, and ModelError if a guard objects.
        """
        coverage = self.coverage
        steps = (self.executor.model.steps[index] for index, _ in run.taken)
        moves = (step for step in steps if step.kind is StepKind.ENVIRONMENT)
        coverage.moves.update((step.action, step.arguments) for step in moves)
        if not coverage.has_states:
            coverage.has_states = self.live.guarded(self.executor.is_within_bounds, run.start)
        if not self.has_followed:
            self.has_followed = True
            self.follow(run, SPOT_CHECK_STEPS)
        if (is_sampled or self.compares_all) and not self.live.guarded(self.is_repeatable, run):
            self.follow(run, COMPARED_STEPS)  # the guards can usually name the cause
            raise NeedsGraph

    def follow(self, run: LiveRun, steps: int) -> None:
        """Repeat a run's first steps with all guards on, which also checks the properties' code."""
        self.confirmer.spot_check(run, steps, self.live.ledger.pending)

    def is_repeatable(self, run: LiveRun) -> bool:
        """Return whether replaying the run's inputs always gives the same node states.

        If the states differ only because a property has mutated a node, return True and set
        `properties_write`.
        """
        try:
            again = LiveRun.replay(
                self.live.observer, run.origin, run.turns[:COMPARED_STEPS], name=""
            )
            slots: Any = again.state[: len(self.executor.names)]
            nodes = [slot.node for slot in slots if isinstance(slot.node, LiveState)]
            observed = [*map(last_form, nodes)]
            unobserved = [*map(last_form, nodes)]
            if observed == unobserved:
                return True
            if not self.executor.trusts_properties or unobserved != [*map(last_form, nodes)]:
                return False
        except Unrepeatable:
            return False
        self.coverage.properties_write = True
        return True


def last_form(node: LiveState) -> Form:
    """Return a comparable snapshot of a node's object, and discard the object.

    The next call then rebuilds the object from the node's inputs.
    """
    node.restore()
    form = node.live.form()
    node.spoil()
    return form


def may_write(function: object) -> bool:
    """Return whether a property's own code assigns to an object, or names a mutating method."""
    code = getattr(getattr(function, "func", function), "__code__", None)
    return code is not None and any(
        not MUTATORS.isdisjoint(each.co_names)
        or any(op.opname in WRITES for op in get_instructions(each))
        for each in nested_code(code)
    )
