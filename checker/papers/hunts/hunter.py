"""`Hunter`: turns the seeds of a hunt into runs."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import cached_property
from random import Random
from types import ModuleType

from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.nodes.guards.functions import FunctionGuards
from roamcheck.spec.properties import PROPERTIES

from .drawing import CalmDriver, Driver, LongDriver, calmed, draw_setup, lengthened, widened
from .hunt import LONG_MOVES, Hunt
from .monitor import Checks
from .network import RunningBrokers
from .plans import plan_of
from .runs import BrokerRun, Setup
from .steps import StepRules
from .universe import MATCHED, universe


class Hunter:
    """Holds what the runs of a hunt share. `algorithms` are instrumented copies of the modules."""

    def __init__(self, hunt: Hunt, algorithms: Mapping[str, ModuleType] | None = None) -> None:
        self.hunt = hunt
        scenario = universe(
            brokers=hunt.brokers[-1],
            subscribers=(hunt.subscribers or hunt.brokers)[-1],
            events=max(hunt.moves[-1], len(MATCHED) if hunt.limits_moves else LONG_MOVES),
            is_wide=not hunt.limits_moves,
        )
        config = replace(hunt.config, scenario=scenario)
        self.system = ScenarioSystem(config, hunt.mutant, algorithms)
        with self.system.imports():
            self.world = self.system.new_world()
        self.guards: FunctionGuards | None = getattr(self.world.algorithms, "guards", None)
        self.rules = StepRules(self.world)
        applicable = [name for name in config.properties if not config.not_applicable(name)]
        self.checks = Checks(self.world, applicable)

    @cached_property
    def base(self) -> Hunter:
        """The same hunt of the bundled protocol, without the variant and the mutant."""
        config = self.hunt.config
        shared = tuple(name for name in config.properties if name in PROPERTIES)
        config = replace(config, variant=None, properties=shared)
        return Hunter(replace(self.hunt, config=config, mutant=None))

    def guarded(self) -> AbstractContextManager[None]:
        return self.system.guarded(self.guards)

    def start(self, setup: Setup, max_steps: int | None = None) -> RunningBrokers:
        return RunningBrokers(self.rules, self.checks, setup, max_steps)

    def run(self, seed: int, waived: frozenset[str] = frozenset()) -> BrokerRun:
        """Return a seed's run, which ends at rest or at its first violation."""
        is_long = self.hunt.is_long(seed)
        is_wide = self.hunt.is_wide(seed)
        run = self.draw(seed, waived, is_long=is_long, is_wide=is_wide)
        if (is_long or is_wide) and run.length == self.hunt.max_steps and not run.failures:
            # A limit that is ample for the usual runs must not leave the hunt unfinished.
            return self.draw(seed, waived)
        return run

    def draw(
        self,
        seed: int,
        waived: frozenset[str] = frozenset(),
        *,
        is_long: bool = False,
        is_wide: bool = False,
        is_calm: bool = False,
    ) -> BrokerRun:
        hunt = self.hunt
        rng = Random(seed)
        plan = plan_of(hunt.strategy, seed, rng)
        if is_wide:
            plan = widened(plan, rng)
        if is_long:
            hunt, plan = lengthened(hunt, plan, seed)
        setup = replace(draw_setup(hunt, plan, rng), waived=waived)
        driver = LongDriver if is_long else Driver
        if is_calm:
            hunt, plan, setup = calmed(hunt, plan, setup)
            driver = CalmDriver
        network = self.start(setup, hunt.max_steps)
        driver(hunt, plan, rng, network).run()
        return network.run()
