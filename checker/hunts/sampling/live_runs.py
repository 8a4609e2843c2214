"""Make random runs quickly, by calling handlers directly on the user's node objects.

On these live objects, a step costs one handler call, or a lookup if that call was made before. The
alternative, a run on the state graph, also freezes a copy of the node in each step.

But only the graph has the *guards*, which verify that handlers are pure. So a live run that fails
is *followed*: its steps are taken again on the graph, and only a failure found there is reported. A
few passing runs are followed too, as spot checks.

If live objects are unsafe or slow for a model, its runs use the graph instead.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from random import Random
from typing import NamedTuple

from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep
from roamcheck.checker.core.live.direct import DirectExecutor, has_direct_steps
from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.observer import Observer, Unobservable
from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.early import ViolationListener
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import ModelBuilder, System
from roamcheck.checker.executions.paths import EXCEPTION
from roamcheck.checker.hunts.sampling.hooks import HuntHooks
from roamcheck.checker.support.options import COMPARED_STATES, SamplingOptions
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.verdict import Unknown
from roamcheck.model.interface import Model, State
from roamcheck.nodes.calls.built_sets import LiveOrders
from roamcheck.nodes.errors import HandlerError, RebuildModel
from roamcheck.nodes.runtime import Runtime
from roamcheck.nodes.warning_codes import Code
lazy from roamcheck.model.classes.lowering import ClassNodes

from .following import follow, make_lockstep
from .known_steps import Taken, take_known_steps
from .sampler import NeedsGraph, Sampler
from .swarm import Planner
from .weights import Periods, Weigh, Weights, draw

SPOT_CHECKS = frozenset(32**n for n in range(5))  # the numbers of the runs that are always followed
# A spot check compares at most this many steps. Each comparison replays all of a node's earlier
# inputs, so the cost is quadratic in the length.
MAX_SPOT_CHECK_STEPS = 1000
# Live runs are abandoned for the graph once their extra work exceeds one of these two limits.
MAX_REPEATS_PER_STEP = 4  # inputs replayed to restore an object's earlier state
MAX_FOLLOWED_SHARE = 0.1  # the fraction of runs that may be repeated on the graph
GRACE_STEPS = 500
GRACE_RUNS = 10
MAX_REMEMBERED_RUNS = 100_000  # bounds `Memory.lengths`


class Sampling:
    """The policy for the random runs of one search, here for plain nodes.

    The `Runtime` of other nodes, such as asyncio programs, may supply a subclass.
    """

    @property
    def late_start_note(self) -> str:
        """Return a warning that random runs start late in a sweep, or "" if none is needed.

        A sweep (a series of checks) starts them only after an exhaustive search has reached its
        state limit. The text may use `{max_states}` for that limit.
        """
        return ""

    def begin(
        self, system: System, options: SamplingOptions, on_violation: ViolationListener | None
    ) -> None:
        """Prepare any work that the search does besides random runs. The base class has none."""

    def completed(self, result: Result) -> Result:
        """Return `result` of the random runs, plus any findings of a subclass's other work."""
        return result

    def live_runs(
        self, builder: NetworkBuilder, sampler: Sampler, memory: Memory
    ) -> LiveRuns | None:
        """Return an object that makes runs on live objects, or None if the graph must be used."""
        assert builder.compiler is not None
        assert builder.lowering is not None
        # An `every_step` property needs a node's old state, which a live object does not keep.
        if builder.system.network.every_step or not has_direct_steps(builder.compiler):
            return None
        if builder.system.network.converges_within is not None:  # an `Observer` keeps no time
            return None
        if memory.is_suitable is None:
            memory.is_suitable = has_known_pure_code(builder.lowering.nodes)
        if memory.layout is not sampler.model.layout:
            memory.layout = sampler.model.layout
            memory.lengths.clear()
        return PlainRuns(builder, sampler, memory) if memory.is_suitable else None

    def compared_states(self, is_late: bool) -> int:
        """Return how many states to search for a shorter trace. `is_late` means that time is up."""
        return COMPARED_STATES

    def can_keep_models(self, system: BuildableNetwork) -> bool:
        """Return whether a compiled model can be kept and reused for other runs.

        Some steps force a rebuild of the model. Reuse is safe if earlier runs cannot affect which
        steps do.
        """
        return not system.merges_dicts  # merging dict orders depends on all calls so far


def sampling_of(runtime: Runtime) -> Sampling:
    """Return a new `Sampling` for the nodes of a `Runtime`."""
    return HuntHooks.of(runtime).sampling()


class Ending(NamedTuple):
    """What live runs add to the sampler's findings, once the budget is spent."""

    is_interrupted: bool = False
    shrunk: Collection[str] = ()  # the properties whose traces need no more shrinking
    unconfirmed: Mapping[str, Unknown] = {}  # by property, a failure that has no trace


@dataclass
class Memory:
    """The data that a search keeps when its model is rebuilt, so that it repeats little work."""

    sampling: Sampling = field(default_factory=Sampling)
    is_suitable: bool | None = None  # the cached result of `has_known_pure_code`
    layout: object = None  # the layout of the model to which `lengths` applies
    lengths: dict[int, int] = field(default_factory=dict)  # by seed: a passing run's length
    executors: dict[int, DirectExecutor] | None = None  # by `id` of the model; None: do not keep


@dataclass
class Walk:
    """A run on live objects."""

    start: State | None = None  # None if starting has failed
    taken: Taken = field(default_factory=list)
    failures: Sequence[str] = ()  # the properties that it violates, or whose goal it reaches
    is_doubtful: bool = False  # only the graph can judge it, for example because it has a cycle


def live_runs(builder: ModelBuilder, sampler: Sampler, memory: Memory) -> LiveRuns | None:
    """Return an object for live runs of the builder's latest model; None if it needs the graph."""
    if not isinstance(builder, NetworkBuilder) or not builder.lowering or not builder.compiler:
        return None
    if fails_to_start(sampler.model):
        return None
    return memory.sampling.live_runs(builder, sampler, memory)


def fails_to_start(model: Model) -> bool:
    """Return whether a node raised while starting. The model's only step then raises again."""
    return [step.action for step in model.steps] == ["start"]


def has_known_pure_code(classes: ClassNodes, serves_clocks: bool = False) -> bool:
    """Return whether the handlers can safely run on live objects, without the guards.

    The caller must still listen for reads of a set's order.
    """
    shared = classes.guards.shared
    traits = shared.traits.with_served_clocks() if serves_clocks else shared.traits
    if not traits.is_known_pure or shared.harmless:
        return False
    has_stubs = any(stubs.patches for stubs in classes.stubs.values())
    tests_types = any(hole.code is Code.SET_TYPE for hole in classes.guards.order_holes())
    return not has_stubs and not tests_types


class LiveRuns(ABC):
    """Makes random runs on live objects. A subclass judges the runs, for its kind of nodes."""

    def __init__(
        self, sampler: Sampler, memory: Memory, executor: DirectExecutor, observer: Observer
    ) -> None:
        self.sampler = sampler
        self.lengths = memory.lengths
        self.executor = executor
        self.observer = observer
        self.rng = executor.rng  # each run sets its own seed
        self.model = executor.model
        self.is_node_step = [step.kind.is_node_step for step in self.model.steps]

    @abstractmethod
    def judge(self, seed: int, weigh: Weigh) -> bool:
        """Execute, count and record one run, and return whether it has found anything.

        `sample` has already checked the budget. Raises NeedsGraph.
        """

    def planner(self) -> Planner:
        return Planner(self.model)

    def finish(self) -> Ending:
        """Finish any runs that await judgement when sampling stops. The base class has none."""
        return Ending()

    def sample(self, seed: int, weigh: Weigh) -> bool:
        """Execute, count and record one run, and return whether it has found anything.

        `seed` must identify the run, including its weights. Raises StopSampling.
        """
        sampler = self.sampler
        sampler.require_budget()
        sampler.pause()
        if seed in self.lengths:
            self.count(self.lengths[seed])
            return False
        return sampler.catching(self.judge, seed, weigh)

    def count(self, length: int) -> None:
        self.sampler.count(length)
        self.sampler.live_runs += 1

    def walk(self, seed: int, weigh: Weigh) -> Walk:
        """Execute a run until it fails, ends or reaches the step limit."""
        guards = self.executor.objects.classes.guards
        return guards.live_run(partial(self.attempt, seed, weigh))

    def attempt(self, seed: int, weigh: Weigh) -> Walk:
        self.rng.seed(seed)
        periods = weigh(self.rng)
        walk = Walk()
        try:
            self.extend(walk, periods)
        except RebuildModel, MemoryError:
            raise
        except Unobservable, Unrepeatable:
            raise NeedsGraph from None
        except HandlerError:
            walk.failures = [NO_EXCEPTION]
        except Exception:  # a mistake in the model; the graph will report it as usual
            walk.is_doubtful = True
        walk.is_doubtful |= self.observer.has_cycle
        return walk

    def extend(self, walk: Walk, periods: Periods) -> None:
        executor = self.executor
        observer = self.observer
        observer.reset()
        walk.start = executor.start()
        if executor.is_bounded and not executor.is_within_bounds(walk.start):
            return
        walk.failures = observer.visit(walk.start)
        max_steps = self.sampler.max_steps
        end, weights = next(periods)
        while not walk.failures:
            untried, index = take_known_steps(observer, walk.taken, min(end, max_steps), weights)
            if len(walk.taken) == end < max_steps:
                end, weights = next(periods)
            elif not self.advance(walk, untried, index, weights):
                return

    def advance(self, walk: Walk, untried: list[int], index: int | None, weights: Weights) -> bool:
        """Take step `index`, or if it is disabled, another random step of `untried`.

        Return whether a step was taken.
        """
        observer = self.observer
        state = observer.state
        awaits_rest = observer.awaits_rest
        cut_off: list[int] = []
        while index is not None:
            # Check the properties of quiescent states before the environment moves, since taking a
            # step changes the objects in place.
            if awaits_rest and not self.is_node_step[index]:
                awaits_rest = False
                walk.failures = observer.failures_at_rest(state, untried, cut_off)
                if walk.failures:
                    return False
            after = self.take(state, index, cut_off)
            if after is not None:
                walk.taken.append((index, after))
                walk.failures = observer.visit(after, self.is_node_step[index])
                return True
            untried.remove(index)
            index = draw(untried, weights, self.rng.random()) if untried else None
        if awaits_rest:
            walk.failures = observer.failures_at_rest(state, untried, cut_off)
        return False

    def take(self, state: State, index: int, cut_off: list[int]) -> State | None:
        """Return the state after step `index`, or None if it is disabled or exceeds a bound.

        A step that exceeds one of the model's bounds is appended to `cut_off`.
        """
        executor = self.executor
        after = executor.take(state, index)
        if after is None or not executor.is_bounded or executor.is_within_bounds(after):
            return after
        cut_off.append(index)
        return None


class PlainRuns(LiveRuns):
    """Live runs of plain nodes. Each suspect run is repeated on the graph.

    If the graph would be faster, `judge` raises NeedsGraph to move all further runs there.
    """

    def __init__(self, builder: NetworkBuilder, sampler: Sampler, memory: Memory) -> None:
        executors = {} if memory.executors is None else memory.executors
        if id(sampler.model) not in executors:
            executors[id(sampler.model)] = builder.make_executor(
                DirectExecutor, Random(0), trusts_properties=True
            )
        executor = executors[id(sampler.model)]
        # Share `texts` with the builder, so that a property's `HoldsBut` warning is reported.
        executor.layout.guards.texts = builder.guards.texts
        super().__init__(
            sampler, memory, executor, Observer(executor, sampler.pending_properties())
        )
        self.builder = builder
        self.followed = 0  # the number of runs repeated on the graph

    def walk(self, seed: int, weigh: Weigh) -> Walk:
        """Execute a run. Raises NeedsGraph if it reads a set's order.

        Only the graph tries other orders, and gives the same runs under every hash seed.
        """
        seen = LiveOrders(repr)
        walk = seen.run(super().walk, seed, weigh)
        if seen.loops:
            raise NeedsGraph
        return walk

    def make_observer(self) -> Observer:
        return Observer(self.executor, self.sampler.pending_properties())

    def is_wasteful(self) -> bool:
        sampler = self.sampler
        repeats = self.executor.objects.repeated_inputs
        return (
            repeats > MAX_REPEATS_PER_STEP * (sampler.steps + GRACE_STEPS)
            or self.followed > MAX_FOLLOWED_SHARE * sampler.run_count + GRACE_RUNS
            # Prefer the graph once a handler has raised. Live runs would keep ending at that
            # exception, whereas a run on the graph takes another step instead.
            or EXCEPTION not in sampler.pending
        )

    def judge(self, seed: int, weigh: Weigh) -> bool:
        if self.is_wasteful():
            raise NeedsGraph
        sampler = self.sampler
        walk = self.walk(seed, weigh)
        is_spot_check = sampler.run_count + 1 in SPOT_CHECKS
        is_suspect = walk.failures or walk.is_doubtful
        if not (is_suspect or is_spot_check):
            self.count_clean(seed, walk)
            return False
        self.followed += 1
        taken = walk.taken if is_suspect else walk.taken[:MAX_SPOT_CHECK_STEPS]
        run = follow(self.lockstep, sampler, walk.start, taken)
        if isinstance(run, str) or (walk.failures and not run.violations):
            self.report(walk, seed, weigh, run if isinstance(run, str) else "no such failure")
            raise NeedsGraph
        if not (run.violations or run.unlucky):
            self.count_clean(seed, walk)
            return False
        self.count(len(run.steps if run.violations else walk.taken))
        sampler.record(run)
        self.observer = self.make_observer()
        return bool(run.violations)

    def count_clean(self, seed: int, walk: Walk) -> None:
        """Count a run without a finding, and remember it so that it is skipped after a rebuild."""
        self.count(len(walk.taken))
        if len(self.lengths) < MAX_REMEMBERED_RUNS:
            self.lengths[seed] = len(walk.taken)

    @cached_property
    def lockstep(self) -> NetworkLockstep:
        return make_lockstep(self.builder, self.executor, self.sampler.graph)

    def report(self, walk: Walk, seed: int, weigh: Weigh, reason: str) -> None:
        """Record a disagreement for each failure that occurs on live objects but not on the graph.

        First rule out two mistakes in the user's code: changing a global, and changing a property's
        arguments.
        """
        self.builder.verify()  # a handler that changes a global is refused
        # A property may have changed the objects that it was given. So run again with an executor
        # that rebuilds them, and record only the failures that remain.
        self.executor = self.builder.make_executor(DirectExecutor, self.rng, False)
        self.observer = self.make_observer()
        for name in self.walk(seed, weigh).failures if walk.failures else ():
            self.sampler.disagreements[name] = (
                f"run {self.sampler.run_count + 1} fails on live objects, but does not replay:"
                f" {reason}"
            )
