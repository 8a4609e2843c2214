"""Run single executions for the search by deviations.

The main process and each worker have a `PlanRunner`. In `check --deviations`, an execution also
gets an epilogue, to test slow timers (`epilogue.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.hunts.sampling.sampler import RunLedger
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.programs.live.confirmation.confirmer import Confirmer
from roamcheck.programs.live.confirmation.unconfirmed import (
    Effort,
    UnconfirmedFailure,
    UnconfirmedFailures,
)
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.planned.execution import Execution
from roamcheck.programs.live.planned.known_states import KnownStates
from roamcheck.programs.live.planned.plans import Plan
from roamcheck.programs.model.nodes import precision_in

from .epilogue import Epilogues
from .extra_checks import ExtraChecks, SearchCoverage, model_with_extra_checks
from .fast_forward import fast_forward
from .outcomes import PlanOutcome

UNREACHED = "nothing fails at the limit or timer at {place}, which is too far to reach"
UNWATCHED = "no value nears a limit in code that could not be watched, as after a stack overflow"


class PlanRunner:
    def __init__(
        self,
        builder: NetworkBuilder,
        ledger: RunLedger,
        unconfirmed: UnconfirmedFailures,
        *,
        limit: int,
        coverage: SearchCoverage | None,
        epilogues: Epilogues | None,
    ) -> None:
        """Set up one build of the model for running plans.

        Only a search that can report `holds` passes `coverage` and `epilogues`, which add checks.
        """
        self.ledger = ledger
        self.limit = limit
        self.epilogues = epilogues
        self.known = KnownStates()
        if coverage is None:
            self.live = LiveModel(builder, ledger)
        else:
            self.live = model_with_extra_checks(builder, ledger, coverage)
        self.confirmer = Confirmer(self.live, unconfirmed)
        self.extra_checks = None if coverage is None else ExtraChecks(self.confirmer, coverage)

    def execute(
        self,
        plan: Plan,
        level: int,
        ignored: Collection[str] = (),
        on_step: Callable[[int], None] = lambda _: None,
    ) -> Execution:
        """Run a plan and return its execution. `level` is the level that is being searched.

        A failure of a property in `ignored` does not end the execution.
        """
        run_plan = partial(self.run_plan, level=level, ignored=ignored, on_step=on_step)
        precision = precision_in(self.live.builder)
        if self.epilogues is not None and plan.scheduled_points:
            execution = fast_forward(plan, run_plan, precision, self.epilogues.longest_jump)
        else:
            execution = run_plan(plan, may_jump=False)
        assumptions = [UNREACHED.format(place=place) for place in execution.unreached]
        if execution.margins is not None and execution.margins.has_gaps:
            assumptions.append(UNWATCHED)
        for text in assumptions:  # these concern no particular node, so use the first program
            precision.assume(precision.surroundings.programs[0], text)
        return execution

    def run_plan(
        self,
        plan: Plan,
        may_jump: bool,
        *,
        level: int,
        ignored: Collection[str],
        on_step: Callable[[int], None],
    ) -> Execution:
        live = self.live
        decided = {*self.ledger.suspicions, *ignored}
        begin = partial(
            Execution,
            live.observer,
            limit=self.limit,
            liveness=[prop for prop in live.liveness() if prop.name not in decided],
            ignored=ignored,
            on_step=on_step,
            known=None if ignored else self.known,
            is_thorough=self.epilogues is not None,
            may_jump=may_jump,
        )

        def attempt(go_on: Callable[[Execution], None]) -> Execution:
            """Run the plan, and rerun it while it learns new `habits`, such as endless timers."""
            nonlocal plan
            while True:
                execution = live.guarded(run, begin, plan, go_on)
                if execution.habits == plan.habits:
                    return execution
                plan = plan._replace(habits=execution.habits)

        # A plan of a lower level is rerun only for the plans that it proposes, so skip its
        # epilogue.
        if self.epilogues is None or plan.level < level:
            return attempt(lambda _: None)
        # The plan that proposed this one has had the same epilogue.
        if plan.ends_in_scheduled_point:
            execution = attempt(lambda _: None)
        else:
            execution = self.epilogues.follow(attempt, precision_in(live.builder))
        if NO_EXCEPTION in {*execution.failing_when_calm} - decided - {*execution.run.failures}:
            execution.goals.suspect_at_end(NO_EXCEPTION)  # a dead task gets a trace
        return execution

    def add_marks(self, outcome: PlanOutcome) -> PlanOutcome:
        """Add the states that an execution has visited to `known`, and return its outcome.

        If it reached a state that was known already, the outcome is adjusted as if it had stopped
        there.
        """
        join = outcome.marks and self.known.add(outcome.marks)
        if not join:
            return outcome
        for node, text in join.assumptions:
            precision_in(self.live.builder).assume(node, text)
        return outcome._replace(end=join.end, steps=join.steps)


def run(
    begin: Callable[[Plan], Execution], plan: Plan, go_on: Callable[[Execution], None]
) -> Execution:
    execution = begin(plan)
    if execution.habits == plan.habits:
        go_on(execution)
    return execution


def failing(execution: Execution) -> list[str]:
    """Return the properties that an execution has violated, or is suspected to violate."""
    return [*execution.run.failures, *execution.goals.suspected]


def failure_of(execution: Execution, name: str, ledger: RunLedger) -> UnconfirmedFailure:
    """Return the unconfirmed failure of the property `name`.

    The failure is not to be shrunk: leaving out a step would itself be a deviation.
    """
    run = execution.run
    phase_length = execution.goals.suspected.get(name)
    turns = run.turns if phase_length is None else run.turns[: execution.goals.unmet[name].start]
    return UnconfirmedFailure(
        name,
        origin=run.origin,
        turns=turns,
        steps=execution.executor.model.steps,
        layout=ledger.model.layout,
        sampled_length=len(turns),
        found_length=len(turns),
        effort=Effort.of(ledger),
        phase_length=phase_length,
        deviations=tuple(execution.log.entries),
    )
