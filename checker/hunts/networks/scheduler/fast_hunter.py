"""`FastHunter`: turns seeds and scripts into runs of a user's network, on the fast path."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.hunts.interface import Failure
from roamcheck.checker.hunts.networks.execution.launcher import (
    Launcher,
    RunningNetwork,
    why_not_fast,
)
from roamcheck.checker.hunts.networks.execution.watching import NeedsGuards
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS, is_patient
from roamcheck.checker.hunts.networks.monitors.convergence import Patience
from roamcheck.checker.hunts.networks.pauses import RECOVERY_FACTOR, step_allowance
from roamcheck.checker.hunts.networks.runs import FastRun, Graph, GraphStep
from roamcheck.checker.hunts.networks.settings import NetworkHunt
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.violation import Violation

from .driver import UNIFORM, Driver, GraphPlan, plan_of
from .event_loop import TimedNetwork
from .rounds import UntimedNetwork
from .timed_driver import TimedDriver
from .untimed_driver import UntimedDriver


class FastHunter:
    """Holds what the runs of a hunt share. `sample` is its system for any one graph.

    Shrinking tries graphs that no seed would draw, and the model's function may refuse those. The
    run on such a graph has no steps and no failure.
    """

    def __init__(self, hunt: NetworkHunt, sample: NetworkSystem) -> None:
        self.hunt = hunt
        self.launcher = Launcher(sample)
        self.rounds = USUAL_ROUNDS
        self.start_choices: tuple[int, ...] = ()  # of the scripts that it follows
        self.patience: Patience | None = None

    def like(self, run: FastRun) -> FastHunter:
        """Return a hunter whose runs last as long as this one, and read its choices alike."""
        hunter = copy(self)
        hunter.rounds = run.rounds
        hunter.start_choices = run.start_choices
        hunter.launcher = self.launcher.like(run)
        return hunter

    def looking_for(self, name: str, patience: Patience) -> FastHunter:
        """Return a hunter whose runs judge only this property, and end as soon as they may."""
        hunter = copy(self)
        hunter.patience = patience
        hunter.launcher = copy(self.launcher)
        hunter.launcher.selected = (name,)
        return hunter

    def run(self, seed: int, sizes: range) -> FastRun:
        """Return a random run on a graph with one of these numbers of nodes."""
        rng = Random(seed)
        graph = self.hunt.draw(sizes, rng)
        return self.try_run(graph, rng, lambda running: self.random_run(running, seed, rng))

    def follow(self, graph: Graph, steps: Sequence[GraphStep], max_steps: int | None) -> FastRun:
        """Take those of the steps that are enabled, and then end fairly."""
        drive = partial(
            self.drive, act=lambda d: d.follow(steps), rng=Random(0), max_steps=max_steps
        )
        return self.try_run(graph, Random(0), drive, self.start_choices)

    def improvise(
        self, graph: Graph, steps: Sequence[GraphStep], seed: int, max_steps: int | None
    ) -> FastRun:
        """Make the moves among the steps, under a schedule that the seed draws."""
        rng = Random(seed)
        drive = partial(self.drive, act=lambda d: d.improvise(steps), rng=rng, max_steps=max_steps)
        return self.try_run(graph, rng, drive)

    def try_run(
        self,
        graph: Graph,
        rng: Random,
        drive: Callable[[RunningNetwork], FastRun],
        start_choices: tuple[int, ...] = (),
    ) -> FastRun:
        with suppress(NeedsGuards):  # under them, the choices of its steps would mean other things
            if (running := self.try_start(graph, rng, start_choices)) is not None:
                return drive(running)
        return FastRun(graph, ())

    def random_run(
        self, running: RunningNetwork, seed: int, rng: Random, exchange: int = 0
    ) -> FastRun:
        plan = plan_of(self.hunt.strategy, seed, rng)
        plan = replace(plan, exchange=exchange, is_patient=is_patient(seed))
        return self.drive(running, Driver.play, rng, None, plan)

    def drive(
        self,
        running: RunningNetwork,
        act: Callable[[Driver[Any]], None],
        rng: Random,
        max_steps: int | None,
        plan: GraphPlan = UNIFORM,
    ) -> FastRun:
        most = self.hunt.max_steps or running.default_steps
        running.has_step_limit = self.hunt.max_steps is not None
        if not running.has_step_limit and act is not Driver.play:  # a script may have long pauses
            most += (1 + RECOVERY_FACTOR) * step_allowance(len(running.layout.nodes))
        return with_kinds(driven_run(running, act, plan, rng, min(most, max_steps or most)))

    def try_start(
        self, graph: Graph, rng: Random, choices: tuple[int, ...] = ()
    ) -> RunningNetwork | None:
        try:
            network = self.hunt.network(graph)
            if why_not_fast(network) is not None:
                return None
            running = self.launcher.start(network, graph, rng, choices)
        except RoamcheckError:  # such as a move or a property that names a deleted node
            return None
        running.rounds = self.rounds
        if isinstance(running, TimedNetwork):
            running.patience = self.patience
        return running


def driven_run(
    running: RunningNetwork,
    act: Callable[[Driver[Any]], None],
    plan: GraphPlan,
    rng: Random,
    max_steps: int,
) -> FastRun:
    """Let the network's driver `act`, and then end the run fairly."""
    kind: type[Driver[Any]] = UntimedDriver if isinstance(running, UntimedNetwork) else TimedDriver
    with running.guarding():
        driver = kind(running, plan, rng, max_steps)
        act(driver)
        driver.calm_down()
        running.settle(driver.max_steps)
    return running.record()


def with_kinds(run: FastRun) -> FastRun:
    return replace(run, failures=tuple(map(generalized, run.failures)))


def generalized(failure: Failure) -> Failure:
    """Keep only the property, or the type of an exception.

    A user's message names nodes and values, so each run would otherwise fail in a kind of its own.
    The trace gets the message from `fire`.
    """
    name, conjunct = failure.kind()
    kind = conjunct.partition(":")[0] if name == NO_EXCEPTION else name
    return replace(failure, violation=Violation(kind))
