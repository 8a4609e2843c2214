"""A sampled run may miss a failure, since it claims nothing. An execution of a gate may not.

So these runs give up the short cuts of `search`. Every property is evaluated properly in every
state, and the profile hook sees every step, so that no code runs unknown to the guards.

Two faults show only by comparison: a program that does something else on the same inputs, and a
property that changes the real node that it is given. For those, a sample of the executions is run
again with and without properties, and the nodes must end in the same states.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from dis import get_instructions
from functools import partial
from typing import Any

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.explorer.sampler import NeedsGraph, RunLedger
from roamcheck.model.compiler.user_code import property_functions
from roamcheck.model.interface import Property, State, StepKind
from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.set_usage import MUTATORS
from roamcheck.nodes.objects.freezing import Form
from roamcheck.nodes.support.overriding import override
from roamcheck.programs.globals.guards import OwningGuards
from roamcheck.programs.live.confirmation.confirmer import SPOT_CHECK_STEPS, Confirmer
from roamcheck.programs.live.executor import SamplingExecutor
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.observer import ProgramObserver
from roamcheck.programs.live.replays import LiveRun

COMPARED = frozenset(4**n for n in range(16))  # the numbers of the executions in the sample
COMPARED_STEPS = 300  # of each; a longer one mostly repeats the rounds of its timers
WRITES = frozenset({"STORE_ATTR", "STORE_SUBSCR", "STORE_SLICE", "DELETE_ATTR", "DELETE_SUBSCR"})


@dataclass
class SearchCoverage:
    """What the executions have put to the test, through all builds of the model."""

    has_states: bool = False
    triggered: set[str] = field(default_factory=set)  # each `leads_to` whose premise has held
    reached: set[str] = field(default_factory=set)  # the goals, in a hunt
    moves: set[Hashable] = field(default_factory=set)  # that were taken, by action and arguments
    events: set[tuple[str, str]] = field(default_factory=set)  # as a compiler's `events_seen`
    properties_write: bool = False  # if so, a node is built anew once a property has seen it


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


def scrutinized_model(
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
    # The warnings ask the guarded model's compiler what has happened.
    compiler = builder.compiler
    assert compiler is not None
    coverage.events |= compiler.events_seen
    executor.layout.events_seen = compiler.events_seen = coverage.events
    executor.layout.deferred_timers = compiler.deferred_timers
    return live


class Scrutiny:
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
        """Whether the executions so far have let the properties change their nodes."""
        return self.executor.trusts_properties and self.coverage.properties_write

    def examine(self, run: LiveRun, is_sampled: bool) -> None:
        """Add an execution to the coverage. Raises ModelError, or NeedsGraph if in doubt."""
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
        """Take a run's first steps on the guarded model, which guards the properties too."""
        self.confirmer.spot_check(run, steps, self.live.ledger.pending)

    def is_repeatable(self, run: LiveRun) -> bool:
        """Return whether equal inputs give equal nodes. Note it if the properties change them."""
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
    """Freeze a node's object and discard it, so that the next one is built from its inputs."""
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
