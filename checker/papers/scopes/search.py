"""Search one scope until it is closed, or until it is clear why it cannot be.

A search with all reductions comes first, even if an earlier scope has refuted a premise: it is the
quickest way to a failure, and a failure is confirmed with real numbers. The premises matter only
for a pass. If one fails, the scope is searched again without its reduction. If that cannot close
it, a premise that was merely in `PremiseWarning` leaves the earlier pass, with a warning.

A variant's counters start at the coarsest resolution. The search begins again whenever an operation
needs a finer one, or ints do not repeat a failure. If none will do, they are searched as ints.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from time import monotonic
from typing import Any

import numpy as np

from roamcheck.checker.engines.compiled.graphs import scc
from roamcheck.checker.engines.compiled.memory import NO_MEMORY
from roamcheck.checker.engines.compiled.renumbering_search import RenumberingSearch
from roamcheck.checker.engines.compiled.storage.store import StoreError
from roamcheck.checker.engines.compiled.termination import check_termination
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.papers.hunts.findings import SeedFinding, finding_of
from roamcheck.checker.papers.hunts.hunt import Hunt
from roamcheck.checker.papers.hunts.monitor import NEVER_AT_REST
from roamcheck.checker.papers.normal.calls import PremiseWarning
from roamcheck.checker.papers.normal.counters import COARSEST
from roamcheck.checker.papers.normal.form import READS_RECORDS, Reduction
from roamcheck.checker.papers.normal.number_premise import early_number
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.support.forks import CAN_FORK
from roamcheck.checker.support.options import UNREDUCED, EngineOptions
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.verdict import Progress
from roamcheck.model.interface import SCENARIO_SEMANTICS, StepKind
from roamcheck.nodes.counters.ledger import Ledger, counting
from roamcheck.nodes.errors import ModelError
from roamcheck.spec.repaired.state import ArrowBroker

from .allowance import first_echo
from .events import FORGETS_EVENTS, who_remembers
from .growth import LARGE, counter_advice, growing_part
from .model import MAX_COPIES, ModelKey, ScopeModel, kind_of, needs_leaders
from .replay import RealRun
from .result import ScopeResult
from .scopes import Scope, Sizes

# A search that may be endless gets this many more states, unless the user has set a limit.
DOUBTFUL_STATES = 500_000
# Without these, the states are still finite, but more numerous by about this factor.
STATES_SAVED = {Reduction.NAMES: 24, Reduction.LEADERS: 8, Reduction.VISITS: 32}
NUMBERED = {Reduction.RANKS, Reduction.COUNTERS}
TURNS = 3  # of a cycle, in the run that shows it
Path = tuple[int, tuple[int, ...]]  # an initial state and steps, by their indices


@dataclass
class ScopeSearch:
    """What the searches of several scopes share: their settings, and what they have found."""

    hunt: Hunt
    on_finding: Callable[[SeedFinding], None]
    options: EngineOptions = UNREDUCED  # `reduce` stands for those that only save states
    doubtful_states: int = DOUBTFUL_STATES
    observe: Callable[[Scope, Progress], object] = lambda scope, progress: None
    deadline: float = float("inf")  # by `monotonic`
    failed: set[str] = field(default_factory=set)  # the properties that have a finding
    results: list[ScopeResult] = field(default_factory=list)  # the last may be unfinished
    disagreements: list[str] = field(default_factory=list)
    latest: tuple[ScopeModel, RenumberingSearch | None] | None = None  # for its tables
    finer: Ledger | None = None  # for the next model

    @property
    def is_over(self) -> bool:
        """Whether a further scope could not change the answer."""
        if self.disagreements or NO_EXCEPTION in self.failed:
            return True
        return bool(self.failed) if self.options.first else not self.remaining()

    def remaining(self) -> list[str]:
        config = self.hunt.config
        names = (name for name in config.properties if not config.not_applicable(name))
        return [name for name in names if name not in self.failed]

    def close(self, scope: Scope) -> Iterator[None]:
        """Search a scope, and add its result. Between two yields, no variant's guard is active."""
        result = ScopeResult(scope)
        self.results.append(result)
        began = monotonic()
        in_doubt: list[ScopeResult] = []
        try:
            yield from self.attempts(result, in_doubt)
            if in_doubt and not result.is_closed and not self.failed and not self.is_over:
                result = self.results[-1] = in_doubt[-1]
        finally:
            result.seconds = monotonic() - began

    def attempts(self, result: ScopeResult, in_doubt: list[ScopeResult]) -> Iterator[None]:
        """Update `result`. Add a copy to `in_doubt` whenever only doubts keep it open."""
        scope = result.scope
        reductions = self.reductions(scope.sizes)
        extra_states = self.doubtful_states if self.failed else None
        while True:
            attempt = Attempt(self, scope, reductions, extra_states, result.max_publications)
            try:
                yield from attempt.run()
            finally:
                attempt.report(result)
            if not attempt.model.is_exact and not self.is_over:
                if not self.refine(attempt, result, reductions):
                    extra_states = self.doubtful_states
                continue
            if attempt.reads_former_broker is not None:
                result.refuted[Reduction.FORMER] = attempt.reads_former_broker
                reductions.remove(Reduction.FORMER)
                self.latest = None  # its calls and warnings are not those of real runs
                continue
            if attempt.echo is not None:
                result.echo = attempt.echo
                result.max_publications = max(scope.overlap, scope.sizes.events)
                continue
            if self.is_over or not (attempt.is_complete or attempt.unconfirmed):
                return
            refuted = attempt.refuted_premises()
            is_too_coarse = attempt.unconfirmed and attempt.has_counters and not refuted
            if is_too_coarse or not attempt.model.is_exact:  # the tests run handlers too
                if not self.refine(attempt, result, reductions):
                    extra_states = self.doubtful_states
                continue
            certain = {
                each: why for each, why in refuted.items() if not isinstance(why, PremiseWarning)
            }
            if certain:
                refuted = certain  # the doubts will come up again
            elif refuted and Reduction.EVENTS in reductions and not attempt.unconfirmed:
                in_doubt.append(result.despite(refuted))
            if refuted:
                result.refuted |= refuted
                reductions -= refuted.keys()
                saved = [attempt.search.states * STATES_SAVED.get(each, 0) for each in refuted]
                extra_states = self.doubtful_states + max(saved)
            elif attempt.unconfirmed:
                self.disagreements += [f"{scope}: {why}" for why in attempt.unconfirmed]
                return
            elif self.failed & READS_RECORDS.intersection(attempt.properties):
                extra_states = self.doubtful_states  # its event has kept others out of play
            elif Reduction.EVENTS not in reductions:
                result.why_open = "each event was published only once"
                return
            else:
                result.why_open = None
                return

    def refine(self, attempt: Attempt, result: ScopeResult, reductions: set[Reduction]) -> bool:
        """Choose a finer resolution for the counters, or else give them up and return False."""
        ledger = attempt.model.ledger
        assert ledger is not None
        self.latest = None  # a memoized call would not ask again
        if not ledger.refused:
            self.finer = ledger.sharpened() if ledger.is_exact else ledger.refined()
        if self.finer is None:
            result.refuted[Reduction.COUNTERS] = next(iter(ledger.refused or attempt.unconfirmed))
            reductions.remove(Reduction.COUNTERS)
        return self.finer is not None

    def reductions(self, sizes: Sizes) -> set[Reduction]:
        config = self.hunt.config
        protocol = config.definition
        reduces = self.options.reduce and sizes.brokers > 1
        # The published protocols route MIG by the former broker. A property may compare several.
        may_forget = issubclass(protocol.broker, ArrowBroker) and not protocol.properties
        applies = {
            Reduction.RANKS: True,
            Reduction.FRAMES: config.readings.acknowledged_links == "on",
            Reduction.COUNTERS: True,
            Reduction.EVENTS: True,
            Reduction.NAMES: reduces,
            Reduction.LEADERS: reduces and not needs_leaders(self.hunt, protocol.reroot_migrates),
            Reduction.FORMER: reduces and may_forget,
            Reduction.VISITS: "publisher-move" in self.hunt.kinds,
        }
        return {reduction for reduction, is_used in applies.items() if is_used}

    def model_for(
        self, scope: Scope, reductions: Collection[Reduction]
    ) -> tuple[ScopeModel, RenumberingSearch | None]:
        """Return the model, and an earlier search of it if there is one."""
        key = ModelKey(
            scope.sizes,
            scope.varies_events,
            has_leaders=Reduction.LEADERS not in reductions,
            publisher_stays=Reduction.VISITS not in reductions,
            renumbers=Reduction.COUNTERS in reductions,
        )
        if self.latest is None or self.latest[0].key != key:
            self.latest = None  # which frees its tables first
            ledger = (self.finer or Ledger(COARSEST)) if key.renumbers else None
            self.finer = None
            self.latest = ScopeModel(self.hunt, scope, key, ledger), None
        return self.latest


class Attempt:
    """One search of a scope, with fixed reductions."""

    def __init__(
        self,
        scopes: ScopeSearch,
        scope: Scope,
        reductions: Collection[Reduction],
        extra_states: int | None,
        max_publications: int | None,
    ) -> None:
        self.began = monotonic()
        self.scopes = scopes
        self.scope = scope
        self.reductions = frozenset(reductions)
        self.model, previous = scopes.model_for(scope, reductions)
        self.tested = self.reductions
        if not self.model.layout.is_variant:  # no bundled handler asks, as our own tests show
            self.tested -= {Reduction.VISITS}
        # The user's `fresh` and `settled` may give renamed networks different first states.
        has_own_start = self.model.layout.protocol.has_own_broker
        self.setups = self.model.setups(Reduction.NAMES in reductions and not has_own_start)
        self.properties = scopes.remaining()
        form = self.model.form(scope, reductions, self.properties, max_publications)
        with self.model.guarded():
            starts = tuple(map(self.model.state_of, self.setups))
        ledger = self.model.ledger
        self.workers = scopes.options.workers if ledger is None else 1  # it serves one thread
        with counting(ledger):
            self.search = RenumberingSearch(
                replace(self.model.model, initial_states=starts),
                form,
                options=replace(scopes.options, reduce=False, workers=self.workers),
                previous=previous,
            )
        scopes.latest = self.model, self.search
        self.search.began = self.began
        self.search.between_batches = self.watch_deadline
        self.names = [prop.name for prop in self.search.model.properties]
        for index, name in enumerate(self.names):
            self.search.active[index] = name not in scopes.failed
        self.examined: set[int] = set()  # the violated properties, by index
        self.unconfirmed: list[str] = []
        self.lasso: Path | None = None  # with several turns of its cycle
        self.is_complete = False
        self.why_stopped = "the search was interrupted"
        self.doubt: str | None = None  # why the search may be endless
        self.publishes_freely = max_publications is None and not scope.counts_pending
        self.calls_without_echo = 0
        # Either ends the attempt at once, since its search would be endless or meaningless.
        self.echo: str | None = None
        self.reads_former_broker: str | None = None
        if extra_states is not None:
            self.limit_to(extra_states)
        if ledger is not None and (ledger.has.floor or 0) > LARGE:
            self.doubt = f"counters must be exact up to {ledger.has.floor}"
            self.limit_to(scopes.doubtful_states)

    @property
    def has_counters(self) -> bool:
        return self.model.ledger is not None and bool(self.model.ledger.families)

    def limit_to(self, extra_states: int) -> None:
        if self.scopes.options.max_states is None:
            self.search.max_states = min(self.search.max_states, self.search.states + extra_states)

    def watch_deadline(self) -> None:
        if monotonic() >= self.scopes.deadline:
            raise TimeoutError

    def run(self) -> Iterator[None]:
        """Search level by level. Each violation is examined as soon as its level is finished."""
        search = self.search
        is_stopped = False
        while not is_stopped and (search.frontier or not search.states):
            is_stopped = not self.advance(self.search_level)
            if self.must_restart():
                return
            self.examine_violations()
            if self.scopes.is_over or self.unconfirmed:
                return
            if self.doubt is None and (part := growing_part(self.model.layout, search.tables)):
                self.doubt = f"{part} keeps growing"
                self.limit_to(self.scopes.doubtful_states)
            yield
        if not is_stopped:
            self.is_complete = self.advance(self.find_lasso)
            if self.lasso is not None:
                self.examine(self.lasso, NEVER_AT_REST, is_endless=True)
        elif search.states == search.max_states and self.checks_termination:
            # A flood makes the states endless, and cycles are sought only among all of them.
            self.examine(search.path(search.states - 1), NEVER_AT_REST, settles=True)

    def must_restart(self) -> bool:
        model = self.model
        if not model.is_exact:
            return True
        if Reduction.FORMER in self.reductions:
            with gc_disabled(may_collect=False), model.guarded():
                self.reads_former_broker = model.premises.former_broker_failure()
        if self.publishes_freely and model.layout.is_variant:
            calls = model.layout.calls[self.calls_without_echo :]
            self.echo = first_echo(calls, model.events.names)
            self.calls_without_echo += len(calls)
        return self.echo is not None or self.reads_former_broker is not None

    def advance(self, work: Callable[[], None]) -> bool:
        """Do some of the search under the guards. Return False if a limit has stopped it."""
        search = self.search
        try:
            with (
                gc_disabled(may_collect=False),
                self.model.guarded(),
                search.threads.fast_switching(),
            ):
                work()
        except StopSearch:
            at_depth = search.states < search.max_states
            self.why_stopped = f"stopped at the limit of {'depth' if at_depth else 'states'}"
        except TimeoutError:
            self.why_stopped = "the time was up"
        except (StoreError, MemoryError) as error:
            self.why_stopped = str(error) or NO_MEMORY
        except ModelError:
            if self.model.is_exact:  # otherwise a guess may have caused it
                raise
        else:
            return True
        return False

    def search_level(self) -> None:
        if not self.search.states:
            self.search.initialize()
        self.search.run(self.observe, states=self.search.states + 1)

    def observe(self, progress: Progress) -> None:
        self.scopes.observe(self.scope, progress)

    def examine_violations(self) -> None:
        search = self.search
        by_state: dict[int, list[str]] = {}
        for prop, (state, _) in search.violations.items():
            if prop not in self.examined and self.names[prop] != FORGETS_EVENTS:
                self.examined.add(prop)
                by_state.setdefault(state, []).append(self.names[prop])
        for state, names in by_state.items():
            self.examine(search.path(state), names)
        if search.failed is not None:
            state, step = search.failed
            if not SCENARIO_SEMANTICS.is_failure(search.tables.causes[step]):
                raise search.tables.causes[step]
            initial, steps = search.path(state)
            self.examine((initial, (*steps, step)), [NO_EXCEPTION])

    @property
    def checks_termination(self) -> bool:
        return any(name in NEVER_AT_REST for name in self.scopes.remaining())

    def find_lasso(self) -> None:
        """Look for a fair cycle of the protocol's steps.

        Fairness is by slot, and a renaming mixes the slots. So the states that may lie on a cycle
        are searched again, without symmetry and without moves.
        """
        search = self.search
        if not self.checks_termination:
            return
        cyclic = scc.trim(search.graph(), np.ones(len(search.degree), np.uint8))
        if not len(cyclic):
            return
        no_moves = Scope(self.scope.sizes, overlap=0, counts_pending=True)
        form = self.model.form(no_moves, self.reductions - {Reduction.NAMES}, self.properties)
        model = replace(search.model, initial_states=tuple(search.normal_states(cyclic)))
        plain = RenumberingSearch(model, form, previous=search)
        plain.between_batches = self.watch_deadline
        plain.active[:] = 0
        plain.initialize()
        plain.run(self.observe)
        for lasso in check_termination(plain).liveness.counterexamples.values():
            initial, stem = search.path(int(cyclic[lasso.initial]))
            cycle = lasso.steps[lasso.loop :]
            self.lasso = initial, (*stem, *lasso.steps, *cycle * (TURNS - 1))
            return

    def examine(
        self, path: Path, names: Sequence[str], is_endless: bool = False, settles: bool = False
    ) -> None:
        """Turn a path into a finding for the properties `names`, if it fails with real numbers.

        If it `is_endless`, it ends with some turns of a fair cycle. If it `settles`, it is only a
        guess, and fails if the network does not come to rest afterwards.
        """
        scopes = self.scopes
        names = [name for name in names if name not in scopes.failed]
        if scopes.is_over or not names:
            return
        initial, indices = path
        steps = [self.search.model.steps[index] for index in indices]
        real = RealRun(self.model, steps, names, renames=Reduction.EVENTS in self.reductions)
        with real.hunter.guarded():
            network = real.take(self.setups[initial])
            if network is not None and settles:
                network.settle()
            elif network is not None and is_endless and network.enabled:
                network.monitor.without_rest()
        if network is None or not network.failures:
            if not settles:
                self.unconfirmed.append(f"the path to {names[0]} does not fail with real numbers")
            return
        run = network.run()
        for failure in run.failures:
            if failure.property in scopes.failed:
                continue
            finding = finding_of(real.hunter, run.led_by(failure.property), scope=str(self.scope))
            if is_endless and not finding.outcome.failed:
                self.unconfirmed.append("its cycle does not repeat with real numbers")
                return
            scopes.failed.update(finding.result.properties)
            scopes.disagreements += finding.result.disagreements
            scopes.on_finding(finding)
        self.limit_to(scopes.doubtful_states)
        missed = [name for name in names if name not in scopes.failed]
        if missed and not settles and not scopes.is_over:
            self.unconfirmed.append(f"the path to {missed[0]} does not fail with real numbers")

    def refuted_premises(self) -> dict[Reduction, str]:
        """Return the reductions that the handlers do not allow, each with the reason."""
        model = self.model
        progress = self.search.progress(frontier=0, depth=0, now=monotonic())
        self.observe(replace(progress, task="testing the premises of the reductions"))
        workers = self.workers
        if workers > 1 and CAN_FORK:
            with gc_disabled(may_collect=False):
                model.premises.test_in_parallel(self.tested, workers, model.guarded)
        with gc_disabled(may_collect=False), model.guarded():
            refuted = dict(model.premises.failures(self.tested, self.scopes.remaining()))
        starts = self.search.model.initial_states
        if Reduction.RANKS in self.reductions and (problem := early_number(model.layout, starts)):
            refuted[Reduction.RANKS] = problem
        if Reduction.NAMES in self.reductions and (b := model.layout.ordered_crash) is not None:
            refuted.setdefault(Reduction.NAMES, f"when {b} crashes, the order of its links matters")
        return refuted

    def report(self, result: ScopeResult) -> None:
        """Write what the search has covered into the result, which stays open for now."""
        search = self.search
        model = self.model
        result.reductions = self.tested if self.has_counters else self.tested - {Reduction.COUNTERS}
        result.states = search.states
        result.rest_states = search.quiescent
        result.transitions = int(search.fired.sum())
        result.depth = search.deepest_level()
        why = "it has a failure" if self.scopes.is_over else self.why_stopped
        # A number that grows for lack of its reduction has its own advice.
        may_grow = not (self.is_complete or self.scopes.is_over) and self.tested >= NUMBERED
        advice = counter_advice(search.tables) if may_grow and model.layout.is_variant else None
        result.why_open = "; ".join(filter(None, (why, self.doubt, advice)))
        fired = (step for step, n in zip(search.model.steps, search.fired, strict=True) if n)
        result.fired = {kind_of(step) for step in fired if step.kind is not StepKind.PROTOCOL}
        values: list[Any] = search.tables.values
        subscribers = {*model.layout.subscriber.values()}
        result.has_owed_event = any(
            slot in subscribers and value.attached and value.owed
            for slot, value in zip(search.tables.slots, values, strict=True)
        )
        own = model.layout.acts.properties
        unbound = (prop.name for prop in search.model.properties if not prop.predicates)
        result.without_subject = [name for name in unbound if name in own]
        if any(map(model.has_many_copies, values)):
            result.max_copies = MAX_COPIES
        if (index := self.names.index(FORGETS_EVENTS)) in search.violations:
            (state,) = search.normal_states(np.array([search.violations[index][0]]))
            result.remembers = who_remembers(search.model.properties[index], state)
        result.warnings = model.warnings()
