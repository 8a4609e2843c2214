"""Start the runs of a publish/subscribe protocol, which share one layout of the state."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from copy import copy
from dataclasses import replace
from functools import cached_property, lru_cache
from types import ModuleType

from roamcheck.checker.families import long_bursts
from roamcheck.checker.papers.families.hunt import LONG_MOVES, Hunt
from roamcheck.checker.papers.families.monitor import Checks
from roamcheck.checker.papers.families.network import RunningBrokers
from roamcheck.checker.papers.families.runs import Setup
from roamcheck.checker.papers.families.steps import StepRules
from roamcheck.checker.papers.families.universe import MATCHED, WIDE_NAMES, universe
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.model.papers.scenario import Scenario
from roamcheck.nodes.guards.functions import FunctionGuards
from roamcheck.spec.properties import PROPERTIES

CACHED_CALLS = 1 << 14  # of handlers; a few times as many as shrinking one run makes


class Launcher:
    """Starts runs, and holds the state layout and the checks that they share.

    If `algorithms` is given, these instrumented copies replace the protocol's modules.
    """

    def __init__(
        self,
        hunt: Hunt,
        algorithms: Mapping[str, ModuleType] | None = None,
        scenario: Scenario | None = None,
    ) -> None:
        self.hunt = hunt
        config = replace(hunt.config, scenario=scenario or hunted_universe(hunt))
        self.system = ScenarioSystem(config, hunt.mutant, algorithms)
        with self.system.imports():
            self.layout = self.system.new_layout()
        self.guards: FunctionGuards | None = getattr(self.layout.algorithms, "guards", None)
        if self.guards is not None:
            self.guards.samples_set_orders = True
        self.rules = StepRules(self.layout)
        applicable = [name for name in config.properties if not config.not_applicable(name)]
        self.checks = Checks(self.layout, applicable)
        # If set, `start` calls this function instead. `blame.recorded_run` sets it to record a run.
        self.start_recording: Callable[[Setup, int | None], RunningBrokers] | None = None

    @cached_property
    def base(self) -> Launcher:
        """A `Launcher` with the same settings for the unchanged, bundled protocol."""
        config = self.hunt.config
        shared = tuple(name for name in config.properties if name in PROPERTIES)
        config = replace(config, variant=None, properties=shared)
        return Launcher(replace(self.hunt, config=config, mutant=None))

    @cached_property
    def memoized(self) -> Launcher:
        """A `Launcher` that memoizes the handlers, for the many similar runs of shrinking.

        Changed code is not memoized: its guards must see every call, and its states may be
        unhashable. Nor are the runs of seeds, which record the lines that they execute.
        """
        if self.hunt.has_base:
            return self
        launcher, layout = copy(self), copy(self.layout)
        layout.react = lru_cache(CACHED_CALLS)(layout.react)  # type: ignore[method-assign]
        launcher.rules = StepRules(layout)
        return launcher

    def guarded(self) -> AbstractContextManager[None]:
        return self.system.guarded(self.guards)

    def start(self, setup: Setup, max_steps: int | None = None) -> RunningBrokers:
        if self.start_recording is not None:
            return self.start_recording(setup, max_steps)
        return RunningBrokers(self.rules, self.checks, setup, max_steps)


def hunted_universe(hunt: Hunt) -> Scenario:
    events = max(hunt.moves[-1], len(MATCHED) if hunt.limits_moves else LONG_MOVES)
    if hunt.has_bursts:  # a burst skips the events that do not match its filter
        events = max(events, 2 * hunt.longest_burst)
    if hunt.long_patterns:  # only five events in seven match a burst's filter
        events = max(events, 3 * long_bursts.LENGTH // 2)
    return universe(
        brokers=hunt.brokers[-1],
        subscribers=hunt.most_subscribers,
        events=events,
        more_filters=0 if hunt.limits_moves else len(WIDE_NAMES) + hunt.burst_width,
    )
