"""Draw random runs of programs on live objects, and hand each to `ProgramFindings`.

Plain nodes fall back on the state graph whenever live objects serve badly. For programs a step
there costs about a hundred here, so they stay live, and even go on after a known exception.

A run is recorded as its *origin*, the state of the random numbers before the nodes start, and its
*turns*, each a step with the options that it chose. Those two repeat it. A *lead* is a failing run
that the graph has yet to confirm. To confirm one often rebuilds the model, and the search then
begins again with the same seeds. So leads are kept by seed, and outlive a `ProgramRuns`.

The *executor* takes steps, which are indices into the model's, and the *observer* evaluates the
properties. The *sampler* has the search's budget, counts and traces; its `pending` numbers the
properties without a trace. A `Walk` is a run being drawn: its `start`, the steps `taken` with their
states, and its `failures`. `weigh` draws how likely each step is in one run.
"""

from __future__ import annotations

from random import Random

from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.checker.core.support.options import COMPARED_PROGRAM_STATES
from roamcheck.checker.explorer.sampling import live_runs
from roamcheck.checker.explorer.sampling.live_runs import Ending, LiveRuns, Memory, Sampling, Walk
from roamcheck.checker.explorer.sampling.sampler import EXCEPTION, NeedsGraph, Sampler
from roamcheck.checker.explorer.sampling.weights import Periods, Weigh, Weights
from roamcheck.model.interface import State
from roamcheck.nodes.errors import HandlerError
from roamcheck.programs.live.confirmation.findings import ProgramFindings
from roamcheck.programs.live.confirmation.leads import Leads
from roamcheck.programs.live.executor import SamplingExecutor
from roamcheck.programs.live.observer import ProgramObserver
from roamcheck.programs.live.replays import LiveRun, RandomStart, Turn

from .weights import ProgramPlanner, choice_rates


class OwnRandom(Random):
    """Keeps the methods that a program's step replaces with ones that must inspect the stack."""

    random = Random.random
    getrandbits = Random.getrandbits


class ProgramSampling(Sampling):
    """Serves one search, through all builds of its model."""

    late_start_note = (
        "note: sampling begins only after {max_states:,} states, which can take hours for large"
        " programs; pass --max-states 100 to sample at once"
    )

    def __init__(self) -> None:
        self.leads = Leads()

    def live_runs(self, builder: NetworkBuilder, sampler: Sampler, memory: Memory) -> LiveRuns:
        """Return what samples the latest build of the model.

        `memory` keeps the runs that found nothing in earlier builds: a run that has asked for no
        rebuild is a run of all later models too.
        """
        return ProgramRuns(builder, sampler, memory, self.leads)

    def compared_states(self, is_late: bool) -> int:
        """Return how many states to search for a shorter trace than the sampled one.

        That can take as long as the sampling, so it is left out once the time limit has passed.
        """
        return 0 if is_late else COMPARED_PROGRAM_STATES

    def can_keep_models(self, system: BuildableNetwork) -> bool:
        """The seeds of a sweep cannot share models, since a clock is refined by all calls so far.

        The result of one seed would depend on those before it.
        """
        return False


class ProgramRuns(LiveRuns):
    """Samples one build of the model. The base class has the loop that draws the steps."""

    executor: SamplingExecutor
    observer: ProgramObserver

    def __init__(
        self, builder: NetworkBuilder, sampler: Sampler, memory: Memory, leads: Leads
    ) -> None:
        """The base class makes the executor and observer. `memory` and `leads` outlive a build."""
        super().__init__(builder, sampler, memory)
        self.findings = ProgramFindings(builder, sampler, self.executor, leads)

    def make_executor(self) -> SamplingExecutor:
        """Return what takes the steps. Properties are trusted to leave the programs unchanged."""
        return self.builder.make_executor(SamplingExecutor, OwnRandom(0), trusts_properties=True)

    def make_observer(self) -> ProgramObserver:
        """Return what evaluates the properties that have no trace yet."""
        observer = ProgramObserver(self.executor, self.pending_properties())
        # EXCEPTION numbers the built-in `no_exception`. Once that has a trace, runs avoid the steps
        # that raise, instead of ending there.
        observer.seeks_errors = EXCEPTION in self.sampler.pending
        return observer

    def planner(self) -> ProgramPlanner:
        """Return what weighs the steps, so that the faults spread over the length of a run."""
        return ProgramPlanner(self.model, self.sampler.max_steps)

    def judge(self, seed: int, weigh: Weigh) -> bool:
        """Count the run with this seed, confirm its leads, and return whether it has any."""
        findings = self.findings
        # A Ctrl-C was put off so that an earlier lead could still be confirmed.
        if findings.leads.is_interrupted:
            raise KeyboardInterrupt
        if leads := findings.leads.by_seed.get(seed):  # from before a rebuild
            self.count(leads[0].sampled_length)
        elif not self.gives_lead(seed, weigh):
            return False
        findings.confirm_leads(seed, self.observer)
        # The properties that now have a trace need no more evaluation.
        self.observer = self.make_observer()
        return True

    def gives_lead(self, seed: int, weigh: Weigh) -> bool:
        """Execute and count a new run. Raises NeedsGraph if the graph must take over the search.

        Returns whether it has left a lead in `findings`. A *spot check* repeats steps on the graph,
        whose guards notice impure code; SPOT_CHECKS has the numbers of the runs that get one.
        """
        # This calls `extend`, which sets `origin` and `turns`.
        walk = self.walk(seed, weigh)
        if walk.start is None:  # a node has raised while starting
            raise NeedsGraph
        run = LiveRun(self.observer, self.origin, walk.start, walk.taken, self.turns, walk.failures)
        length = len(walk.taken)
        # Something other than a handler has raised, such as a property.
        if walk.is_doubtful:  # the graph gives the usual report of a mistake in the model
            self.findings.spot_check(run, length)
            raise NeedsGraph
        self.count(length)
        if self.findings.judge(run, seed):
            return True
        if self.sampler.run_count in live_runs.SPOT_CHECKS:  # the guards see a few runs anyway
            self.findings.spot_check(run)
        if len(self.lengths) < live_runs.MAX_REMEMBERED_RUNS:
            self.lengths[seed] = length  # after a rebuild, it is only counted
        return False

    def finish(self) -> Ending:
        """Confirm the leads that are left when the sampling stops.

        The result tells the search of a Ctrl-C, of the traces that it need not shrink, and of the
        leads without a trace. `example` is the number of the run that found a trace, and
        `graph_from` that of the last run before the graph took over.
        """
        self.findings.confirm_remaining(self.make_observer())
        found = self.sampler.counterexamples
        # Until the graph took over, each run was shrunk on live objects, or before it was stored.
        shrunk = [name for name in found if found[name].example <= self.sampler.graph_from]
        return Ending(self.findings.leads.is_interrupted, shrunk, self.findings.unconfirmed)

    def extend(self, walk: Walk, periods: Periods) -> None:
        """Fill the empty `walk` with a run, and record what repeats it.

        `periods` yields the parts of the run: the length at which each ends, and how likely each
        step is in it. The base class draws the steps by those, and calls `advance` for them.
        """
        # How often a choice within a step, such as whether to split a write, is random in this run,
        # instead of taking its usual option.
        self.executor.rates = choice_rates(self.rng, self.sampler.max_steps)
        self.origin = RandomStart(self.rng.getstate(), self.executor.rates)
        self.turns: list[Turn] = []
        self.raising: set[int] = set()  # the steps that raise, once an exception is no news
        # Inputs given again to restore nodes, over all runs. `advance` limits this run's share.
        self.earlier_repeats = self.executor.objects.repeated_inputs
        # Hold back garbage collection, whose finalizers would change a live program. Also redirect
        # the file and random functions once, rather than in every step.
        with self.findings.runtime.stepping():
            super().extend(walk, periods)

    def advance(self, walk: Walk, untried: list[int], index: int | None, weights: Weights) -> bool:
        """Take step `index`, or else another of `untried`. Return whether the run goes on.

        `untried` has the steps that may be enabled, among which the base class draws by `weights`.
        A run ends when none is, when a property fails, or when it has repeated too many inputs.
        """
        if not super().advance(walk, untried, index, weights) or walk.failures:
            return False
        try:
            check_interrupt()  # one run may take a minute
        except KeyboardInterrupt:
            # The result should include the steps of this unfinished run.
            self.count(len(walk.taken))
            raise
        # To go back from a step that raises or leaves the bounds takes all earlier inputs.
        repeats = self.executor.objects.repeated_inputs - self.earlier_repeats
        return repeats <= live_runs.MAX_REPEATS_PER_STEP * (len(walk.taken) + live_runs.GRACE_STEPS)

    def take(self, state: State, index: int, cut_off: list[int]) -> State | None:
        """Return the state after a step, if any, and record its turn.

        `cut_off` gets a step that is enabled but cannot be taken: it leaves the model's bounds, or
        it raises when `no_exception` has its trace already. Any other exception ends the run.
        """
        executor = self.executor
        # It would probably raise again, and to undo that repeats all inputs of its node.
        if index in self.raising:
            cut_off.append(index)
            return None
        try:
            after = super().take(state, index, cut_off)
        except Exception as error:
            # A replay needs the turn that raised too. `scripts.taken` has the step's choices.
            if self.observer.seeks_errors or not isinstance(error, HandlerError):
                self.turns.append(Turn(index, (*executor.scripts.taken,)))
                raise
            self.raising.add(index)
            cut_off.append(index)
            return None
        if after is not None:
            self.turns.append(Turn(index, (*executor.scripts.taken,)))
            if not self.is_node_step[index]:  # a fault may have removed the cause
                self.raising.clear()
        return after
