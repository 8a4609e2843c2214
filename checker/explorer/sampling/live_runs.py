"""Sample the runs of a network with class nodes or programs on live objects.

A step on the state graph costs a snapshot of its node. A step here costs one handler
call, or a lookup if that call has been made before. But a live run only raises a suspicion: it is
then followed through the graph, under the guards, and what `Run` finds there is reported. A few
runs without suspicion are followed too.

Programs are never compared, so their runs only go forward. `program_findings.py` judges those.

The graph samples the models that live objects would serve badly; see `live_runs` and `NeedsGraph`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from random import Random
from typing import TYPE_CHECKING, Any

from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep
from roamcheck.checker.core.live.direct import DirectExecutor, has_direct_steps
from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.observer import Observer, ProgramObserver, Unobservable
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.checker.core.system.system import ModelBuilder
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.set_warnings import set_warnings
from roamcheck.model.interface import State
from roamcheck.model.network import network_runtime
from roamcheck.nodes.errors import HandlerError, RebuildModel

from .following import follow, make_lockstep
from .known_steps import Taken, take_known_steps
from .live_replays import LiveRun, Turn
from .program_findings import Leads, ProgramFindings
from .program_weights import choice_rates
from .sampler import EXCEPTION, NeedsGraph, Sampler
from .weights import Periods, Weigh, Weights, draw

if TYPE_CHECKING:
    from roamcheck.model.classes.lowering import ClassNodes

SPOT_CHECKS = frozenset(32**n for n in range(5))  # the numbers of the runs that are always followed
# To compare a late state, a node gets all its inputs again, so the cost is quadratic in the length.
MAX_SPOT_CHECK_STEPS = 1000
# The graph takes over once the work beyond one handler call per step exceeds these.
MAX_REPEATS_PER_STEP = 4  # inputs that are given again to bring an object back to an earlier state
MAX_FOLLOWED_SHARE = 0.1  # of all runs
GRACE_STEPS = 500
GRACE_RUNS = 10
MAX_REMEMBERED_RUNS = 100_000  # bounds `Memory.lengths`


class OwnRandom(Random):
    """Keeps the methods that a program's step replaces with ones that must inspect the stack."""

    random = Random.random
    getrandbits = Random.getrandbits


@dataclass
class Memory:
    """What the attempts of one search share, so that a rebuild of the model repeats little."""

    is_suitable: bool | None = None  # see `has_predictable_code`
    layout: object = None  # of the model to which `lengths` applies
    lengths: dict[int, int] = field(default_factory=dict)  # of the runs without a finding, by seed
    executors: dict[int, DirectExecutor] | None = None  # if they are kept: by address of the model
    leads: Leads = field(default_factory=Leads)


@dataclass
class Walk:
    """A run on live objects."""

    start: State | None = None  # None if starting has failed
    taken: Taken = field(default_factory=list)
    failures: Sequence[str] = ()  # the properties that it violates, or whose goal it reaches
    origin: Any = None  # as in `LiveRun`
    turns: list[Turn] = field(default_factory=list)  # likewise; only for programs
    last_tried: int | None = None  # the step that was being taken when an exception ended it
    # The steps that raise, once that is no news. As on the graph, the run goes on without them.
    raising: set[int] = field(default_factory=set)
    is_doubtful: bool = False  # only the graph can judge it, for example because it has a cycle


def live_runs(builder: ModelBuilder, sampler: Sampler, memory: Memory) -> LiveRuns | None:
    """Return what samples the builder's latest model on live objects; None if the graph must."""
    if not isinstance(builder, NetworkBuilder) or not builder.lowering or not builder.compiler:
        return None
    network = builder.system.network
    if [step.action for step in sampler.model.steps] == ["start"]:  # that step raises
        return None
    if network_runtime(network).is_opaque:  # the graph repeats a program's inputs for each step
        return LiveRuns(builder, sampler, memory)
    # A step property compares two states of one node.
    if network.every_step or not has_direct_steps(builder.compiler):
        return None
    if memory.is_suitable is None:
        memory.is_suitable = has_predictable_code(builder.lowering.nodes)
    return LiveRuns(builder, sampler, memory) if memory.is_suitable else None


def has_predictable_code(classes: ClassNodes) -> bool:
    """Return whether handlers may run without the guards, and with the interpreter's set order.

    The graph tries the other orders of a set, and gives the same runs under every hash seed.
    """
    shared = classes.guards.shared
    if not shared.traits.is_predictable or shared.harmless:
        return False
    if any(stubs.patches for stubs in classes.stubs.values()):
        return False
    initial = dict.fromkeys(s for states in classes.initial_states for s in states.values())
    nodes = [state.restore() for state in initial]
    return not any(set_warnings(classes.network, nodes, shared.scan, keeps_sets=True))


class LiveRuns:
    """Executes runs for a strategy, and passes their counts and findings to `sampler`."""

    def __init__(self, builder: NetworkBuilder, sampler: Sampler, memory: Memory) -> None:
        self.builder = builder
        self.sampler = sampler
        self.runtime = network_runtime(builder.system.network)
        # A run of programs that has asked for no rebuild is a run of all later models too.
        if memory.layout is not sampler.model.layout and not self.runtime.is_opaque:
            memory.layout = sampler.model.layout
            memory.lengths.clear()
        self.lengths = memory.lengths
        executors = {} if memory.executors is None else memory.executors
        if id(sampler.model) not in executors:
            executors[id(sampler.model)] = builder.make_executor(DirectExecutor, OwnRandom(0), True)
        self.executor = executors[id(sampler.model)]
        self.rng = self.executor.rng  # each run sets its own seed
        self.model = self.executor.model
        self.is_node_step = [step.kind.is_node_step for step in self.model.steps]
        self.observer = self.make_observer()
        self.followed = 0  # runs
        self.programs = None
        if self.runtime.is_opaque:
            self.programs = ProgramFindings(builder, sampler, self.executor, memory.leads)

    def make_observer(self) -> Observer:
        sampler = self.sampler
        properties = enumerate(sampler.model.properties)
        kind = ProgramObserver if self.runtime.is_opaque else Observer
        observer = kind(self.executor, [prop for n, prop in properties if n in sampler.pending])
        observer.seeks_errors = EXCEPTION in sampler.pending
        return observer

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
        if self.is_wasteful():
            raise NeedsGraph
        if self.programs is not None:
            return sampler.catching(self.judge_programs, self.programs, seed, weigh)
        return sampler.catching(self.judge, seed, weigh)

    def count(self, length: int) -> None:
        self.sampler.count(length)
        self.sampler.live_runs += 1

    def is_wasteful(self) -> bool:
        sampler = self.sampler
        repeats = self.executor.objects.repeated_inputs
        return not self.runtime.is_opaque and (
            repeats > MAX_REPEATS_PER_STEP * (sampler.steps + GRACE_STEPS)
            or self.followed > MAX_FOLLOWED_SHARE * sampler.run_count + GRACE_RUNS
            # A live run ends at an exception, whereas one on the graph takes another step.
            or EXCEPTION not in sampler.pending
        )

    def judge(self, seed: int, weigh: Weigh) -> bool:
        sampler = self.sampler
        walk = self.walk(seed, weigh)
        is_spot_check = sampler.run_count + 1 in SPOT_CHECKS
        is_suspect = walk.failures or walk.is_doubtful
        if not (is_suspect or is_spot_check):
            if len(self.lengths) < MAX_REMEMBERED_RUNS:
                self.lengths[seed] = len(walk.taken)
            self.count(len(walk.taken))
            return False
        self.followed += 1
        taken = walk.taken if is_suspect else walk.taken[:MAX_SPOT_CHECK_STEPS]
        run = follow(self.lockstep, sampler, walk.start, taken)
        if isinstance(run, str) or (walk.failures and not run.violations):
            self.report(walk, seed, weigh, run if isinstance(run, str) else "no such failure")
            raise NeedsGraph
        if not run.violations:
            self.lengths[seed] = len(walk.taken)
            self.count(len(walk.taken))
            return False
        self.count(len(run.steps))
        sampler.record(run)
        self.observer = self.make_observer()
        return True

    def judge_programs(self, programs: ProgramFindings, seed: int, weigh: Weigh) -> bool:
        if programs.leads.is_interrupted:
            raise KeyboardInterrupt
        if leads := programs.leads.by_seed.get(seed):
            self.count(leads[0].sampled_length)
        else:
            walk = self.walk(seed, weigh)
            if walk.start is None:
                raise NeedsGraph
            run = LiveRun(
                self.observer, walk.origin, walk.start, walk.taken, walk.turns, walk.failures
            )
            length = len(walk.taken)
            if walk.last_tried is not None:
                run.turns.append(Turn(walk.last_tried, (*self.executor.scripts.taken,)))
            if walk.is_doubtful:  # the graph gives the usual report of a mistake in the model
                programs.spot_check(run, length)
                raise NeedsGraph
            self.count(length)
            if not programs.judge(run, seed):
                if self.sampler.run_count in SPOT_CHECKS:
                    programs.spot_check(run)
                if len(self.lengths) < MAX_REMEMBERED_RUNS:
                    self.lengths[seed] = length
                return False
        programs.confirm_leads(seed, self.observer)
        self.observer = self.make_observer()
        return True

    @cached_property
    def lockstep(self) -> NetworkLockstep:
        return make_lockstep(self.builder, self.executor, self.sampler.graph)

    def report(self, walk: Walk, seed: int, weigh: Weigh, reason: str) -> None:
        """Record the failures that the graph does not confirm, unless the user's code is why."""
        self.builder.verify()  # a handler that changes a global is refused
        # A property may change its arguments. Such a failure goes away if they are rebuilt.
        self.executor = self.builder.make_executor(DirectExecutor, self.rng, False)
        self.observer = self.make_observer()
        for name in self.walk(seed, weigh).failures if walk.failures else ():
            self.sampler.disagreements[name] = (
                f"run {self.sampler.run_count + 1} fails on live objects, but does not replay:"
                f" {reason}"
            )

    # ---- on live objects -------------------------------------------------------------------------

    def walk(self, seed: int, weigh: Weigh) -> Walk:
        """Execute a run until it fails, ends or reaches the step limit."""
        guards = self.executor.objects.classes.guards
        return guards.live_run(partial(self.attempt, seed, weigh))

    def attempt(self, seed: int, weigh: Weigh) -> Walk:
        self.rng.seed(seed)
        periods = weigh(self.rng)
        walk = Walk()
        try:
            with self.runtime.stepping():
                self.extend(walk, periods)
        except (RebuildModel, MemoryError):
            raise
        except (Unobservable, Unrepeatable):
            raise NeedsGraph from None
        except HandlerError:
            walk.failures = [NO_EXCEPTION]
        except Exception:  # a mistake in the model, of which the graph gives the usual report
            walk.is_doubtful = True
        walk.is_doubtful |= self.observer.has_cycle
        return walk

    def extend(self, walk: Walk, periods: Periods) -> None:
        executor = self.executor
        observer = self.observer
        observer.reset()
        if self.runtime.is_opaque:
            executor.rates = choice_rates(self.rng, self.sampler.max_steps)
        repeats = executor.objects.repeated_inputs
        walk.origin = self.programs and self.rng.getstate()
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
            if self.runtime.is_opaque and not walk.failures:
                try:
                    check_interrupt()  # one run of programs may take a minute
                except KeyboardInterrupt:
                    self.count(len(walk.taken))
                    raise
                # To go back from a step that raises or leaves the bounds takes all earlier inputs.
                allowed = MAX_REPEATS_PER_STEP * (len(walk.taken) + GRACE_STEPS)
                if executor.objects.repeated_inputs - repeats > allowed:
                    return

    def advance(self, walk: Walk, untried: list[int], index: int | None, weights: Weights) -> bool:
        """Try step `index`, and then others, and return whether one was enabled and was taken."""
        executor = self.executor
        observer = self.observer
        state = observer.state
        awaits_rest = observer.awaits_rest
        cut_off: list[int] = []
        while index is not None:
            # Once the step is taken, the objects have left this state.
            if awaits_rest and not self.is_node_step[index]:
                awaits_rest = False
                walk.failures = observer.failures_at_rest(state, untried, cut_off)
                if walk.failures:
                    return False
            after = None if index in walk.raising else self.take(walk, state, index)
            if index in walk.raising:
                cut_off.append(index)
            if after is not None:
                script = executor.scripts.taken
                if not executor.is_bounded or executor.is_within_bounds(after):
                    walk.taken.append((index, after))
                    if self.programs is not None:
                        walk.turns.append(Turn(index, (*script,)))
                    if not self.is_node_step[index]:  # a fault may have removed the cause
                        walk.raising.clear()
                    walk.failures = observer.visit(after, self.is_node_step[index])
                    return True
                cut_off.append(index)
            untried.remove(index)
            index = draw(untried, weights, self.rng.random()) if untried else None
        if awaits_rest:
            walk.failures = observer.failures_at_rest(state, untried, cut_off)
        return False

    def take(self, walk: Walk, state: State, index: int) -> State | None:
        walk.last_tried = index
        try:
            after = self.executor.take(state, index)
        except HandlerError:
            if self.observer.seeks_errors:
                raise
            walk.raising.add(index)
            after = None
        walk.last_tried = None
        return after
