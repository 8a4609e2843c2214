"""Make the random runs for one seed of a `hunt`, if its network has asyncio programs.

The natural run comes first. It shows which ports open late, which timers are endless, and how long
a run is. The next run has random deviations. Each further run adds one fault during the recovery
from the previous fault.

For speed, the runs use live objects, which only go forward. A failure is then confirmed on the
slower guarded model.

Each seed has its own model builder. A shared builder would learn from earlier seeds, so a seed's
run would differ between processes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, override

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.networks.warnings import IDLE, hop_claims, is_lone_program
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.unstated import ATOMIC_HANDLERS
from roamcheck.checker.executions.monitor import INVARIANTS
from roamcheck.checker.hunts.sampling.forward_runs import ForwardReport
from roamcheck.checker.hunts.sampling.live_runs import fails_to_start
from roamcheck.checker.hunts.sampling.sampler import NeedsGraph, RunLedger
from roamcheck.checker.hunts.sampling.search import has_wide_draws, with_discoveries
from roamcheck.checker.support.halving import blocks
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.unreached import unjudged_deadline_warnings
from roamcheck.checker.verdicts.verdict import Unknown
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.common_clock import LONGEST_SECONDS
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Model, Property, PropertyKind, Value
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.learned import NOTHING_LEARNED
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.live.confirmation.confirmer import Confirmer
from roamcheck.programs.live.confirmation.unconfirmed import UnconfirmedFailure, UnconfirmedFailures
from roamcheck.programs.live.model import LiveModel, OwnRandom
from roamcheck.programs.live.observer import ProgramObserver
from roamcheck.programs.live.planned.plans import PASSING, End, Habits
from roamcheck.programs.live.planned.unplanned import Chooser, Decisions, UnplannedExecution
from roamcheck.programs.model.nodes import precision_in

from .deviations.driver import ENGINE, found_verdicts, use_common_clock
from .deviations.extra_checks import SearchCoverage, ThoroughObserver
from .deviations.outcomes import NEVER_QUIESCENT
from .deviations.runner import failing, failure_of
from .random_deviations import CuttingChooser, LateFaultChooser, RandomChooser

# A *spot check* replays a few steps on the guarded model. It costs as much as a whole live run, so
# only one seed in 16 gets it.
SEEDS_PER_SPOT_CHECK = 16
SPOT_CHECKED_NODES = 5  # larger networks have too many initial states for a spot check
RETRY_STEPS = 1_000  # no further try begins after this many steps in runs with deviations
LATE_FAULTS = (2, 3, 3, 5)  # the number of added faults is drawn from these; each costs a run
# Random deviations seldom cut a step short. So if the hunt tries that fault by itself, all but one
# try in this many have no other deviation.
CUTTING_PERIOD = 4
DROPPING_STEPS = 30_000  # the step budget for retrying a failure with fewer deviations
NOT_REPEATED = Unknown("a run fails on live objects, but not in the guarded model")


class OneStartCompiler(NetworkCompiler):
    """A compiler that generates only one of the model's initial states.

    If each of 20 programs can pause while starting, there are a million initial states. Only the
    guarded model needs them all, since live runs start their nodes themselves.
    """

    @override
    def initial_states(self) -> Iterator[tuple[Value, ...]]:
        branch = self.begin_step(next(self.states_before_start()))
        for name in self.nodes:
            branch = branch.start([name])[0]
        yield self.started_state(branch)


class HuntBuilder(NetworkBuilder):
    has_all_starts = False

    @override
    def make_compiler(self, *arguments: Any) -> NetworkCompiler:
        # Over a synchronous link, the nodes cannot start one by one.
        if self.has_all_starts or self.system.network.synchronous:
            return super().make_compiler(*arguments)
        return OneStartCompiler(*arguments)


class HuntObserver(ThoroughObserver):
    """An observer that records reached goals in `coverage`, instead of ending the run at them."""

    @override
    def screen(self, before: Any, state: Any) -> list[str]:
        return ProgramObserver.screen(self, before, state)

    @override
    def visit(self, state: Any, is_node_step: bool = False) -> list[str]:
        flagged = super().visit(state, is_node_step)
        goals = self.by_kind[PropertyKind.REACHABILITY]
        self.coverage.reached.update(name for name in flagged if name in goals)
        return [name for name in flagged if name not in goals]


class ProgramHunt:
    """Runs one seed and confirms its failures, as the `ForwardRuns` interface requires.

    Its attributes survive a rebuild of the model.
    """

    def __init__(self, system: NetworkSystem, strategy: str, max_steps: int | None) -> None:
        self.builder = HuntBuilder(system)
        use_common_clock(self.builder)
        if seed := system.learned.draw_seed:  # the builder has just dropped what was learned
            self.builder.system = self.builder.system.with_learned(
                NOTHING_LEARNED.with_draw_seed(seed)
            )
        self.is_uniform = strategy == "random"
        self.max_steps = max_steps
        self.coverage = SearchCoverage()
        self.habits = Habits()
        self.steps = 0
        # The next three attributes describe the run that has failed.
        self.unconfirmed: dict[str, UnconfirmedFailure] = {}
        self.decisions: Decisions = {}
        self.last_point = 0

    def live_model(self, model: Model) -> LiveModel:
        observer = partial(HuntObserver, coverage=self.coverage)
        return LiveModel(self.builder, RunLedger(model), observer)

    def execute(self, live: LiveModel, chooser: Callable[[], Chooser]) -> UnplannedExecution:
        """Run and return one execution, in which a `Chooser` chooses the deviations.

        `chooser` is a factory, since the execution may have to be restarted.
        """
        execution = live.guarded(
            lambda: UnplannedExecution(live, chooser(), self.habits, self.max_steps)
        )
        self.steps += len(execution.run.taken)
        return execution

    def keep(self, execution: UnplannedExecution, live: LiveModel) -> None:
        self.unconfirmed |= {
            name: failure_of(execution, name, live.ledger) for name in failing(execution)
        }
        self.decisions = execution.decisions
        self.last_point = execution.chooser.last_point

    # ---- running ---------------------------------------------------------------------------------

    def run(self, seed: int, tries: int) -> ForwardReport | None:
        is_small = len(self.builder.system.network.initial_nodes()[0]) <= SPOT_CHECKED_NODES
        self.builder.has_all_starts = is_small and not seed % SEEDS_PER_SPOT_CHECK

        def attempt(model: Model) -> ForwardReport | None:
            try:
                return None if fails_to_start(model) else self.run_on(model, seed, tries)
            except HandlerError, Unrepeatable, NeedsGraph:  # HandlerError: at a node's start
                return None

        return self.builder.with_model(attempt)

    def run_on(self, model: Model, seed: int, tries: int) -> ForwardReport:
        live = self.live_model(model)
        self.steps = 0
        self.unconfirmed = {}
        natural = last = self.natural_run(live)
        if self.builder.has_all_starts and not failing(natural):
            Confirmer(live, UnconfirmedFailures()).spot_check(natural.run)

        def chooser(number: int) -> Chooser:
            return RandomChooser(natural, OwnRandom(f"{seed} {number}"), self.is_uniform)

        def cutter(number: int) -> Chooser:
            return CuttingChooser(natural, OwnRandom(f"{seed} cut {number}"))

        is_cut_tried = ATOMIC_HANDLERS.keyword in self.builder.system.tried
        budget = self.steps + RETRY_STEPS
        for number in range(tries):
            if failing(last) or self.steps >= budget:
                break
            if is_cut_tried and (seed + number) % CUTTING_PERIOD:
                last = self.execute(live, partial(cutter, number))
                continue
            last = self.execute(live, partial(chooser, number))
            if not failing(last):
                last = self.late_failure(model, live, natural, last, f"{seed} {number}") or last
        self.keep(last, live)
        return self.report(model, natural, last)

    def late_failure(
        self,
        model: Model,
        live: LiveModel,
        natural: UnplannedExecution,
        deviant: UnplannedExecution,
        seed: str,
    ) -> UnplannedExecution | None:
        """Rerun with one more fault each time, and return the first run that fails, or else None.

        `deviant` is the earlier run with random deviations. If it could decide a property and a new
        run cannot, that new run is returned too.
        """

        def chooser(earlier: UnplannedExecution, number: int) -> Chooser:
            return LateFaultChooser(earlier, OwnRandom(f"{seed} late {number}"))

        def doubts(execution: UnplannedExecution) -> set[str]:
            return {p.name for p in model.properties if is_testable(p) and lacks_end(p, execution)}

        rng = OwnRandom(f"{seed} late")
        # Pick at random the run that gets the extra faults. `deviant` may have a recovery worth
        # disturbing, but it has usually used up the faults that the network allows.
        last = rng.choice((natural, deviant)) if deviant.fault_points else natural
        budget = self.steps + RETRY_STEPS
        for number in range(rng.choice(LATE_FAULTS)):
            if not last.fault_points or (number >= min(LATE_FAULTS) and self.steps >= budget):
                break
            last = self.execute(live, partial(chooser, last, number))
            is_whole = last.end in PASSING and not last.is_out_of_steps
            if failing(last) or (is_whole and doubts(last) - doubts(deviant)):
                return last
        return None

    def natural_run(self, live: LiveModel) -> UnplannedExecution:
        self.habits = Habits()
        while True:
            execution = self.execute(live, partial(Chooser, {}))
            self.habits = execution.habits
            if self.habits.late_ports is None:
                self.habits = self.habits._replace(late_ports=execution.start_up.opened_late)
            if not execution.start_up.has_waited_in_vain:
                return execution

    def report(
        self, model: Model, natural: UnplannedExecution, last: UnplannedExecution
    ) -> ForwardReport:
        run = last.run
        failures = {name: run.exception if name == NO_EXCEPTION else name for name in run.failures}
        properties = [prop for prop in model.properties if is_testable(prop)]
        unchecked = [prop.name for prop in properties if lacks_end(prop, last)]
        if failing(last):
            unchecked = []
        judged = [p.name for p in properties if self.judges(p, natural) or self.judges(p, last)]
        self.builder.verify()  # the deferred guards may add warnings
        caveats = dict(self.caveats(model, natural, last))
        warnings = self.warnings_of(model)
        network = self.builder.system.network
        return ForwardReport(
            steps=self.steps,
            failures=failures,
            suspected=tuple(last.goals.suspected),
            is_natural=not last.decisions,
            judged=frozenset(judged),
            unchecked=tuple(unchecked),
            is_out_of_steps=last.end in PASSING and (last.is_out_of_steps or bool(unchecked)),
            reached=frozenset(self.coverage.reached),
            has_wide_draws=has_wide_draws(self.builder),
            unfired_timer=unfired_timer(natural),
            warnings=tuple(each for each in warnings if each not in caveats.values()),
            caveats=caveats,
            claims=hop_claims(network, self.builder.guards.texts, judged)
            | {IDLE: bool(self.steps) or is_lone_program(network)},
        )

    def warnings_of(self, model: Model) -> Iterator[CodedWarning]:
        return self.builder.review().warnings(model, None)

    def judges(self, prop: Property, execution: UnplannedExecution) -> bool:
        if prop.kind in INVARIANTS:
            return bool(execution.run.taken) or execution.end is not End.CUT_OFF
        if prop.kind is PropertyKind.LEADS_TO and prop.name not in self.coverage.triggered:
            return False
        return not lacks_end(prop, execution)

    def caveats(
        self, model: Model, *executions: UnplannedExecution
    ) -> Iterator[tuple[str, CodedWarning]]:
        for key, text in precision_in(self.builder).logged.items():
            yield str(key), text
        for text in unjudged_deadline_warnings(model.properties, "a hunt of programs"):
            yield text, text
        for execution in filter(is_calm, executions):
            for name in execution.failing_when_calm:
                failure = f"{self.builder.system.label(name)}: {NEVER_QUIESCENT}"
                yield name, CodedWarning(Code.FALSE_IN_CYCLE, failure, subject=name)

    # ---- confirming ------------------------------------------------------------------------------

    def confirm(self, name: str) -> Result:
        names = [*self.unconfirmed]
        self.steps = 0
        with shrinking():
            self.builder.with_model(partial(self.drop_deviations, name))
        self.builder.has_all_starts = True
        self.builder.discard_model()
        unconfirmed = UnconfirmedFailures([[self.unconfirmed[each] for each in names]])

        def attempt(model: Model) -> Result:
            live = self.live_model(model)
            ending = Confirmer(live, unconfirmed).finish()
            if ending.is_interrupted:
                raise KeyboardInterrupt
            verdicts = dict.fromkeys(names, NOT_REPEATED) | found_verdicts(live.ledger, ending)
            result = make_result(self.builder, ENGINE, model, verdicts, Stats(complete=False))
            return with_discoveries(result, live.ledger)

        return self.builder.with_model(attempt)

    def drop_deviations(self, name: str, model: Model) -> None:
        live = self.live_model(model)
        previous = None
        while previous is not self.decisions:
            previous = self.decisions
            for block in blocks(lambda: [*self.decisions]):
                if self.steps >= DROPPING_STEPS:
                    return
                kept = {
                    trigger: each
                    for trigger, each in self.decisions.items()
                    if trigger not in block
                }
                try:
                    execution = self.execute(live, partial(Chooser, kept, self.last_point))
                except HandlerError, Unrepeatable:  # the nodes do not start with these choices
                    continue
                was_suspected = self.unconfirmed[name].phase_length is not None
                if name in (failing(execution) if was_suspected else execution.run.failures):
                    self.keep(execution, live)


def is_testable(prop: Property) -> bool:
    """Return whether the user has declared the property, and some nodes match its parameters."""
    has_nodes = prop.kind is PropertyKind.TERMINATION or prop.vacuity_note is None
    return has_nodes and prop.name != NO_EXCEPTION


def is_calm(execution: UnplannedExecution) -> bool:
    """Return whether the execution has ended with nothing left to run but endless loops."""
    habits = execution.plan.habits
    has_only_loops = bool(habits.endless) and not habits.is_busy and not execution.starved
    is_at_bound = execution.end is End.STEP_BOUND and not execution.is_out_of_steps
    return execution.end is End.CALM or (is_at_bound and has_only_loops)


def lacks_end(prop: Property, execution: UnplannedExecution) -> bool:
    if prop.kind in INVARIANTS or execution.end is End.REST:
        return False
    if execution.end not in PASSING:
        return True
    if prop.kind is PropertyKind.QUIESCENT:
        return not is_calm(execution) or prop.name in execution.failing_when_calm
    return prop.name in execution.goals.unjudged


def unfired_timer(natural: UnplannedExecution) -> int:
    """Return the duration of the longest user timer still waiting when the steps ran out, or 0.

    A timer is ignored if an earlier timer from the same place in the code has ended.
    """
    if natural.end is not End.STEP_BOUND:
        return 0
    ended = natural.routine.longest_round
    durations = (t.duration for t in natural.schedule.timers if t.is_users and not ended[t.site])
    return max((each for each in durations if each < LONGEST_SECONDS * MICROSECONDS), default=0)
