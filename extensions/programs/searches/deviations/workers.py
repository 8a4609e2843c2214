"""Run the search that tries delays and faults in several processes, with the same result as in one.

Workers only run plans *speculatively*. The main process still takes the plans one by one, in its
own order. It uses a worker's outcome if the execution cannot affect the verdict, and otherwise runs
the plan itself. So failures, warnings and assumptions all arise in one process, and need no
merging.

An execution can affect the verdict if it fails, raises, changes the `PlanTerms`, or records a new
fact (see `knowledge`). Most executions only run known code in another order.
"""

from __future__ import annotations

import gc
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Hashable, Iterator, Mapping
from itertools import islice
from time import monotonic
from types import CodeType
from typing import Any, NamedTuple, override

from roamcheck.checker.support.forks import (
    POLL_SECONDS,
    ForkedFunction,
    PendingCalls,
    ProcessDiedError,
    WorkerDied,
)
from roamcheck.nodes.analysis.origins import portable_path
from roamcheck.programs.live.planned.known_states import Entry
from roamcheck.programs.live.planned.plans import End, Plan
from roamcheck.programs.model.nodes import ProgramNodes

from .levels import DeviationSearch, push
from .outcomes import PlanOutcome, outcome_of
from .runner import PlanRunner, failing

# Listing the next plans (`forecast`) takes a walk over earlier plans. To spread that cost, the list
# is reused once for every 16 plans walked.
WALKED_PER_USE = 16


class PlanTerms(NamedTuple):
    """What an outcome depends on, besides the plan, the level and the user's code."""

    limit: int
    sought: frozenset[str]  # the properties with no counterexample or witness yet
    suspected: frozenset[str]
    settings: frozenset[Hashable]  # the model's settings that change what a step does
    trusts_properties: bool
    longest_jump: float | None  # None if executions get no epilogue


def terms_of(runner: PlanRunner) -> PlanTerms:
    ledger = runner.ledger
    executor = runner.live.executor
    epilogues = runner.epilogues
    return PlanTerms(
        limit=runner.limit,
        sought=frozenset(ledger.names[index] for index in ledger.pending),
        suspected=frozenset(ledger.suspicions),
        settings=frozenset(executor.layout.learned.runtime_settings.items()),
        trusts_properties=executor.trusts_properties,
        longest_jump=epilogues.longest_jump if epilogues and not epilogues.warning else None,
    )


def knowledge(runner: PlanRunner) -> frozenset[Hashable]:
    """Return the facts recorded so far that can affect the verdict, such as warnings and coverage.

    A fact has the same form in every process.
    """
    builder = runner.live.builder
    nodes = builder.class_nodes
    assert isinstance(nodes, ProgramNodes)
    layout = runner.live.executor.layout
    guards = nodes.guards
    # Use `vars`, so that a new attribute is included automatically.
    records = {
        **vars(nodes.precision),
        **(vars(runner.extra_checks.coverage) if runner.extra_checks else {}),
        "owned": [*guards.shared.owned],
        "observed": [*guards.observed_warnings(), *nodes.findings.warnings],
        "deferred": layout.deferred_timers,
        "dropped": layout.dials_dropped_here,
    }
    facts = (fact for name, value in records.items() for fact in facts_in((name,), value))
    # Count only code under test. Which of the checker's own functions run depends on its caches.
    ran = (code for key, code in guards.executed.items() if key in guards.shared.scan.code)
    return frozenset([*facts, *map(code_name, ran)])


def code_name(code: CodeType) -> tuple[str, int, str]:
    return portable_path(code.co_filename), code.co_firstlineno, code.co_qualname


def facts_in(path: tuple[Hashable, ...], value: Any) -> Iterator[Hashable]:
    """Yield a fact for each member of a collection, or one fact for a truthy string or flag.

    Each fact is a tuple that begins with `path`.
    """
    if isinstance(value, Mapping):
        for key, member in value.items():
            yield *path, key
            if isinstance(member, set):  # other values are only example texts for their key
                yield from facts_in((*path, key), member)
    elif isinstance(value, set | list):
        yield from ((*path, member) for member in value)
    elif isinstance(value, str | bool) and value:
        yield path


class Speculator:
    """Executes plans in a worker."""

    def __init__(self, runner: PlanRunner) -> None:
        self.runner = runner
        self.terms = terms_of(runner)
        self.known = knowledge(runner)

    def outcome(self, plan: Plan, level: int) -> PlanOutcome | None:
        """Run a plan and return its outcome, or None if the main process must run the plan itself.

        After None, this worker must not be reused.
        """
        runner = self.runner
        try:
            execution = runner.execute(plan, level)
            if failing(execution) or execution.end is End.LOST:
                return None
            if runner.extra_checks is not None:
                runner.extra_checks.examine(execution.run, is_sampled=False)
            runner.live.builder.verify()
            outcome = outcome_of(execution, runner.live)
        except MemoryError:
            raise
        except BaseException:  # e.g. a model error or rebuild, which the main process will meet too
            return None
        if terms_of(runner) != self.terms:
            return None
        # Report every fact recorded since this worker started. A fact is recorded only once, so
        # this execution may also have produced a fact from an earlier one.
        return outcome._replace(news=knowledge(runner) - self.known)


class PlanWorkers(ABC):
    """Worker processes that run plans before the search asks for their outcomes."""

    @abstractmethod
    def outcome(
        self, runner: PlanRunner, search: DeviationSearch, heed: Callable[[], None]
    ) -> PlanOutcome | None:
        """Return a worker's outcome for the search's next plan, or None if it has no usable one.

        `heed` is called repeatedly during the wait, and may raise to abort it. Raises WorkerDied.
        """

    @abstractmethod
    def close(self) -> None:
        """End the processes. A later call of `outcome` starts new ones."""


def open_plans(
    outcomes: Mapping[Plan, PlanOutcome | None], stack: list[Plan], level: int
) -> Iterator[Plan]:
    """Yield the plans without an outcome, in the order in which the search will ask for them.

    Order matters: an execution stops early at states that earlier executions have explored.
    """
    stack = [*stack]
    while stack:
        plan = stack.pop()
        if plan not in outcomes:
            yield plan
        elif (outcome := outcomes[plan]) is not None:
            push(stack, outcome.branches, level)


class ForkedWorker:
    """A worker process, forked from the main process when it gets its first plan."""

    def __init__(self, runner: PlanRunner) -> None:
        self.runner = runner
        self.speculator: Speculator | None = None
        self.process = ForkedFunction(self.answer)
        self.is_stale = False  # if so, a new copy takes its place
        self.sent = len(runner.known.entries)  # how many explored states the worker has been given

    def request(self, plan: Plan, level: int) -> tuple[Plan, int, list[Entry]]:
        """Return the request to run a plan, with the explored states that the worker lacks."""
        entries = self.runner.known.entries[self.sent :]
        self.sent += len(entries)
        return plan, level, entries

    def answer(self, request: tuple[Plan, int, list[Entry]]) -> PlanOutcome | None:
        if self.speculator is None:
            gc.freeze()  # or else the first collection copies the whole heap
            # A fork reseeds `random` and renews some locks. Take a new baseline of the globals, so
            # that no program is blamed for that.
            self.runner.live.executor.objects.classes.guards.rebase()
            self.speculator = Speculator(self.runner)
        plan, level, entries = request
        self.runner.known.extend(entries)
        return self.speculator.outcome(plan, level)


class ForkedWorkers(PlanWorkers):
    """A pool of up to `count` forked workers, which starts after `patience` seconds."""

    def __init__(self, count: int, patience: float = 0) -> None:
        self.count = count
        self.start_time = monotonic() + patience
        self.idle: list[ForkedWorker] = []
        self.running: dict[Plan, ForkedWorker] = {}
        self.calls = PendingCalls[Plan]()
        self.forecast = deque[Plan]()  # the plans to hand out next
        self.uses_left = 0  # until the forecast is renewed
        self.outcomes: dict[Plan, PlanOutcome | None] = {}  # outcomes not yet used
        self.version: object = None  # the runner, terms and search for which `outcomes` is valid
        self.news: frozenset[Hashable] = frozenset()  # the new facts in the last outcome returned

    @override
    def outcome(
        self, runner: PlanRunner, search: DeviationSearch, heed: Callable[[], None]
    ) -> PlanOutcome | None:
        if monotonic() < self.start_time:
            return None
        version = runner, terms_of(runner), search
        if version != self.version:
            self.close()
            self.version = version
        # Replace the workers if they have facts (`news`) that the main process still lacks after
        # rerunning their plan. All their later outcomes would report those facts, and be rejected.
        if self.news and not self.news <= knowledge(runner):
            for worker in (*self.idle, *self.running.values()):
                worker.is_stale = True
        plan = search.stack[-1]
        self.collect(search.level, timeout=0)
        self.hand_out(runner, search)
        while plan not in self.outcomes:
            heed()
            self.collect(search.level, POLL_SECONDS)
            self.hand_out(runner, search)
        outcome = self.outcomes.pop(plan)
        self.news = frozenset() if outcome is None else outcome.news
        return outcome

    def hand_out(self, runner: PlanRunner, search: DeviationSearch) -> None:
        """Give each idle worker the next plan that has no outcome."""
        if len(self.running) == self.count:
            return
        self.uses_left -= 1
        if self.uses_left < 0 or self.is_unclaimed(search.stack[-1]):
            self.renew_forecast(search)
        while self.forecast and len(self.running) < self.count:
            if self.is_unclaimed(plan := self.forecast.popleft()):
                while self.idle and self.idle[-1].is_stale:
                    self.idle.pop().process.close()
                worker = self.idle.pop() if self.idle else ForkedWorker(runner)
                self.running[plan] = worker
                self.calls.send(worker.process, worker.request(plan, search.level), plan)
                self.uses_left -= 1

    def is_unclaimed(self, plan: Plan) -> bool:
        return plan not in self.running and plan not in self.outcomes

    def renew_forecast(self, search: DeviationSearch) -> None:
        """Refill `forecast` with the next plans that no worker has been given.

        Finding them walks over the running plans and the unused `outcomes`, of which there may be
        thousands. So after a longer walk, the next refill is put off for longer. An outdated
        forecast costs only time.
        """
        self.uses_left = (len(self.outcomes) + len(self.running)) // WALKED_PER_USE
        plans = filter(self.is_unclaimed, open_plans(self.outcomes, search.stack, search.level))
        self.forecast = deque(islice(plans, self.count + self.uses_left))

    def collect(self, level: int, timeout: float) -> None:
        for plan in self.calls.ended(timeout):
            worker = self.running.pop(plan)
            self.idle.append(worker)
            try:
                outcome = self.outcomes[plan] = worker.process.receive()
            except ProcessDiedError as error:
                raise WorkerDied(f"a worker process {error}; try fewer --workers") from None
            if outcome is None:
                worker.is_stale = True
            else:  # so that no worker is idle if the forecast runs out before it is renewed
                self.forecast += (each for each in outcome.branches if each.level <= level)

    @override
    def close(self) -> None:
        while self.idle:
            self.idle.pop().process.close()
        while self.running:
            self.running.popitem()[1].process.close()
        self.calls = PendingCalls()
        self.outcomes.clear()  # so the next plan is unclaimed, which renews the forecast
