"""Make the sampler's random runs for asyncio programs, and confirm their failures.

The runs use live objects, which only go forward. The alternative is the graph of stored states,
where a program's step is about a hundred times slower. So these runs keep using live objects even
after an exception has been found.

Confirming a failure often rebuilds the model, which restarts the search with the same seeds. So
unconfirmed failures are stored by seed, and survive the restart.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import override

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.hunts.sampling import live_runs
from roamcheck.checker.hunts.sampling.live_runs import Ending, LiveRuns, Memory, Walk
from roamcheck.checker.hunts.sampling.sampler import NeedsGraph, Sampler
from roamcheck.checker.hunts.sampling.weights import Periods, Weigh, Weights
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.model.interface import State
from roamcheck.nodes.errors import HandlerError
from roamcheck.programs.live.confirmation.confirmer import Confirmer
from roamcheck.programs.live.confirmation.unconfirmed import UnconfirmedFailure, UnconfirmedFailures
from roamcheck.programs.live.executor import SamplingExecutor
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.observer import ProgramObserver
from roamcheck.programs.live.replays import LiveRun, RandomStart, Turn

from .alternation import Alternation
from .random_failures import RandomFailures
from .weights import ProgramPlanner, choice_rates


@dataclass
class FoundFailures:
    """The unconfirmed failures of one search's random runs, through all builds of its model."""

    unconfirmed: UnconfirmedFailures = field(default_factory=UnconfirmedFailures)
    by_seed: dict[int, list[UnconfirmedFailure]] = field(default_factory=dict)


class ProgramRuns(LiveRuns):
    """Samples one build of the model. The base class has the loop that draws the steps."""

    executor: SamplingExecutor
    observer: ProgramObserver

    def __init__(
        self,
        builder: NetworkBuilder,
        sampler: Sampler,
        memory: Memory,
        found: FoundFailures,
        alternation: Alternation | None,
    ) -> None:
        """Prepare to sample a new build. `memory`, `found` and `alternation` outlive the build.

        `alternation` runs the systematic search of delays and faults between random runs.
        """
        self.live = LiveModel(builder, sampler)
        super().__init__(sampler, memory, self.live.executor, self.live.observer)
        self.found = found
        self.alternation = alternation
        self.random_failures = RandomFailures(self.live, found.unconfirmed)
        self.confirmer = Confirmer(self.live, found.unconfirmed, self.random_failures.shrink)

    @override
    def sample(self, seed: int, weigh: Weigh) -> bool:
        if self.alternation is not None and self.alternation.before_run(self.sampler):
            self.live.renew_observer()
        self.observer = self.live.observer
        return super().sample(seed, weigh)

    @override
    def judge(self, seed: int, weigh: Weigh) -> bool:
        """Count the run with this seed, confirm its failures, and return whether it has any."""
        found = self.found
        # A Ctrl-C was put off so that an earlier failure could still be confirmed.
        if found.unconfirmed.is_interrupted:
            raise KeyboardInterrupt
        if failures := found.by_seed.get(seed):  # from before a rebuild
            self.count(failures[0].sampled_length)
        elif failures := self.failures_of_new_run(seed, weigh):
            found.by_seed[seed] = failures
            found.unconfirmed.by_run.append(failures)
        else:
            return False
        self.confirmer.examine(failures)
        return True

    def failures_of_new_run(self, seed: int, weigh: Weigh) -> list[UnconfirmedFailure]:
        """Make and count the run of this seed, and return its failures.

        Raises NeedsGraph if the search must fall back on stored states.
        """
        # This calls `extend`, which sets `origin` and `turns`.
        walk = self.walk(seed, weigh)
        if walk.start is None:  # a node has raised while starting
            raise NeedsGraph
        run = LiveRun(self.observer, self.origin, walk.start, walk.taken, self.turns, walk.failures)
        length = len(walk.taken)
        # Something other than a handler has raised, such as a property.
        if walk.is_doubtful:  # the graph gives the usual report of a mistake in the model
            self.confirmer.spot_check(run, length)
            raise NeedsGraph
        self.count(length)
        if failures := self.random_failures.failures_of(run):
            return failures
        # Also check a few passing runs for impure code.
        if self.sampler.run_count in live_runs.SPOT_CHECKS:
            self.confirmer.spot_check(run)
        if len(self.lengths) < live_runs.MAX_REMEMBERED_RUNS:
            self.lengths[seed] = length  # so that a rebuild need not repeat this run
        return []

    @override
    def finish(self) -> Ending:
        ending = self.confirmer.finish()
        sampler = self.sampler
        if self.alternation is not None:
            self.alternation.add_counts(sampler)
        # Failures found with live objects have been shrunk already, so mark them as such.
        found = sampler.counterexamples.items()
        return ending._replace(shrunk=[n for n, hit in found if hit.example <= sampler.graph_from])

    @override
    def planner(self) -> ProgramPlanner:
        """Return a planner whose step weights spread the faults over the length of a run."""
        return ProgramPlanner(self.model, self.sampler.max_steps)

    @override
    def extend(self, walk: Walk, periods: Periods) -> None:
        """Fill the empty `walk` with a random run, and record `origin` and `turns` for replays.

        `periods` yields the parts of the run: the length at which each ends, and its step weights.
        The base class draws steps by those weights, and calls `advance` for each.
        """
        # Draw how often this run randomizes the choices within a step, such as whether to split a
        # write. The other choices take their default.
        self.executor.rates = choice_rates(self.rng, self.sampler.max_steps)
        self.origin = RandomStart(self.rng.getstate(), self.executor.rates)
        self.turns: list[Turn] = []
        self.raising: set[int] = set()  # steps that have raised after an exception was reported
        # Note how many inputs have been replayed so far, so that `advance` can limit this run's
        # replays.
        self.earlier_repeats = self.executor.objects.repeated_inputs
        # Hold back garbage collection, whose finalizers would change a live program. Also redirect
        # the file and random functions once, rather than in every step.
        with self.live.builder.system.runtime.stepping():
            super().extend(walk, periods)

    @override
    def advance(self, walk: Walk, untried: list[int], index: int | None, weights: Weights) -> bool:
        """Take step `index`, or else another of `untried`. Return whether the run goes on.

        `untried` has the steps that may be enabled, and the base class draws among them by
        `weights`. A run ends if no step is enabled, a property fails, or too many inputs have been
        replayed.
        """
        if not super().advance(walk, untried, index, weights) or walk.failures:
            return False
        try:
            check_interrupt()  # one run may take a minute
        except KeyboardInterrupt:
            # The result should include the steps of this unfinished run.
            self.count(len(walk.taken))
            raise
        # Limit the inputs replayed in this run. A step that raises or leaves the bounds is undone
        # by replaying all earlier inputs of its node.
        repeats = self.executor.objects.repeated_inputs - self.earlier_repeats
        return repeats <= live_runs.MAX_REPEATS_PER_STEP * (len(walk.taken) + live_runs.GRACE_STEPS)

    @override
    def take(self, state: State, index: int, cut_off: list[int]) -> State | None:
        """Take step `index`, add it to `turns`, and return the new state, or None if it cannot run.

        The index is added to `cut_off` if the step leaves the model's bounds, or if it raises after
        an exception has been reported already. Any other exception ends the run.
        """
        executor = self.executor
        # Skip a step that has raised: it would probably raise again, and undoing it is slow.
        if index in self.raising:
            cut_off.append(index)
            return None
        try:
            after = super().take(state, index, cut_off)
        except Exception as error:
            # A replay needs the turn that raised too. `choice_source.taken` has the step's choices.
            if self.observer.seeks_errors or not isinstance(error, HandlerError):
                self.turns.append(Turn(index, (*executor.choice_source.taken,)))
                raise
            self.raising.add(index)
            cut_off.append(index)
            return None
        if after is not None:
            self.turns.append(Turn(index, (*executor.choice_source.taken,)))
            if not self.is_node_step[index]:  # a fault may have removed the cause
                self.raising.clear()
        return after
