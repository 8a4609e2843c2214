"""Make the runs with real random values that follow a check of programs.

A hunt builds a model for each draw seed, which takes far longer than a short run. But only a node's
definition holds the seed, and a live run defines its nodes anew. So these runs share one build, and
the model gets a run's seed only to confirm a failure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import partial
from math import inf
from random import Random
from typing import override

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.hunts.sampling.forward_runs import ForwardReport
from roamcheck.checker.hunts.sampling.sampler import RunLedger
from roamcheck.checker.verdicts.deviation import DeviationKind
from roamcheck.model.interface import Model
from roamcheck.nodes.warning_codes import CodedWarning
from roamcheck.programs.live.events import Event, Rank
from roamcheck.programs.live.model import LiveModel, OwnRandom
from roamcheck.programs.live.planned.plans import DELAY_LIMITS, Delay, Take
from roamcheck.programs.live.planned.unplanned import Chooser, Trigger, UnplannedExecution

from .deviations.extra_checks import ThoroughObserver
from .hunting import ProgramHunt
from .random_deviations import RandomChooser

NATURAL_SHARE = 1 / 3  # the runs without deviations, which could hide what a value leads to


class BoundedChooser(RandomChooser):
    """Takes at most `room` deviations, so that a run stays within `--deviations`."""

    def __init__(self, natural: UnplannedExecution, rng: Random, room: float) -> None:
        super().__init__(natural, rng, is_uniform=False)
        self.room = room
        if room < inf:
            self.due = sorted(rng.sample(self.due, int(min(room, len(self.due)))))
            self.longest = DELAY_LIMITS[0]  # a longer delay counts as several deviations

    @override
    def option(self, trigger: Trigger, kind: DeviationKind | None, count: int) -> int:
        if kind is None:  # a detail of a fault, which is already counted
            return super().option(trigger, kind, count)
        option = super().option(trigger, kind, count) if self.room else 0
        self.room -= bool(option)
        return option

    @override
    def move(self, execution: UnplannedExecution, natural: Event | None) -> Take | Delay | None:
        if natural is not None and natural.rank is Rank.RESUME:  # the pause is already counted
            return self.swap(execution, natural)
        move = super().move(execution, natural) if self.room else None
        self.room -= move is not None
        return move


class RealDrawRuns(ProgramHunt):
    """Makes one run for each draw seed, as the `DrawingRuns` interface requires."""

    def __init__(self, system: NetworkSystem, deviations: int | None) -> None:
        super().__init__(system.with_draw_seed(1), "swarm", None)
        self.builder.keeps_model = True
        self.room = inf if deviations is None else deviations
        self.natural: UnplannedExecution | None = None  # the latest, to spread deviations
        self.names: Collection[str] = ()
        self.draw_seed = 0

    def run_drawing(
        self, draw_seed: int, names: Collection[str], max_steps: int
    ) -> ForwardReport | None:
        self.draw_seed, self.names, self.max_steps = draw_seed, names, max_steps
        return self.run(seed=1, tries=1)  # that seed gets no spot check, which needs a build

    @override
    def live_model(self, model: Model) -> LiveModel:
        """Return what runs the nodes with the present seed. A run ends at a goal, for its trace."""
        assert self.builder.class_nodes is not None
        self.builder.class_nodes.draw_seed = self.draw_seed
        ledger = RunLedger(model)
        ledger.pending -= {index for index, name in ledger.names.items() if name not in self.names}
        return LiveModel(self.builder, ledger, partial(ThoroughObserver, coverage=self.coverage))

    @override
    def run_on(self, model: Model, seed: int, tries: int) -> ForwardReport:
        live = self.live_model(model)
        self.steps = 0
        self.unconfirmed = {}
        if self.natural is None:  # learn the programs' endless loops, which takes many steps
            max_steps, self.max_steps = self.max_steps, None
            self.natural_run(live)
            self.max_steps, self.steps = max_steps, 0
        natural = self.natural
        if natural is None or not self.room or OwnRandom(self.draw_seed).random() < NATURAL_SHARE:
            last = self.natural = self.execute(live, partial(Chooser, {}))
        else:
            key = f"deviations {self.draw_seed}"
            last = self.execute(live, lambda: BoundedChooser(natural, OwnRandom(key), self.room))
        self.keep(last, live)
        return self.report(model, last, last)

    @override
    def warnings_of(self, model: Model) -> Iterator[CodedWarning]:
        """Yield nothing. The analyses are slow, so `warnings` makes them once for all runs."""
        return iter(())

    def warnings(self) -> list[CodedWarning]:
        return self.builder.with_model(lambda model: [*ProgramHunt.warnings_of(self, model)])

    @override
    def confirm(self, name: str) -> Result:
        self.builder.system = self.builder.system.with_draw_seed(self.draw_seed)
        self.builder.discard_model()
        try:
            return super().confirm(name)
        finally:
            self.builder.discard_model()  # it has all initial states, which slow down a rebuild
