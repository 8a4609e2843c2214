"""Replay a run of the fast path on the compiled model, with `fire` and under all guards."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.replay import Execution, build_trace, with_violation
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system.system import ModelBuilder
from roamcheck.checker.core.traces.trace import Trace
from roamcheck.checker.core.verdicts.stats import Stats
from roamcheck.checker.core.verdicts.verdict import (
    Counterexample,
    Suspected,
    Unknown,
    Verdict,
    Violated,
)
from roamcheck.checker.hunts.interface import Failure
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import ReplayMismatch

from .runs import FastRun
from .translation import executions

KEPT_CALM_STEPS = 100  # of a run that does not end


def confirm_run(system: NetworkSystem, run: FastRun, strategy: str) -> Result:
    """Return a verdict for each of the run's failures. `system` is that of its graph."""
    builder = system.builder()
    return builder.with_model(partial(confirmed, builder, run, strategy))


def trace_of_beginning(system: NetworkSystem, run: FastRun, strategy: str) -> Trace:
    """Return the first steps of a run that does not end. Raises ReplayMismatch."""

    def trace(model: Model) -> Trace:
        beginning = suspicion(system, model, run)
        execution = Execution(beginning.steps, beginning.initial)
        return build_trace(system, model, execution, engine=strategy)

    return system.builder().with_model(trace)


def confirmed(builder: ModelBuilder, run: FastRun, strategy: str, model: Model) -> Result:
    verdicts: dict[str, Verdict] = {}
    disagreements = []
    for failure in run.failures:
        try:
            verdicts[failure.property] = verdict_of(builder, model, run, failure)
        except ReplayMismatch as mismatch:
            why = f"the hunt's run does not replay: {mismatch}"
            verdicts[failure.property] = Unknown(why)
            disagreements.append(f"{failure.property}: {why}")
    stats = Stats(transitions=run.length, depth=run.length, complete=False, examples=1)
    result = make_result(builder, strategy, model, verdicts, stats)
    return replace(result, disagreements=(*result.disagreements, *disagreements))


def verdict_of(builder: ModelBuilder, model: Model, run: FastRun, failure: Failure) -> Verdict:
    """Return the first way in which the model follows the run and fails. Raises ReplayMismatch."""
    system = builder.system
    assert isinstance(system, NetworkSystem)
    if failure.is_suspected:
        return suspicion(system, model, run)
    mismatch = ReplayMismatch("the model cannot follow it")
    for execution, loop in executions(system, model, run):
        try:
            trace = build_trace(system, model, execution, engine="")
            trace = with_violation(trace, failure.property, loop, failure.violation)
        except ReplayMismatch as error:
            mismatch = error
        else:
            assert trace.violation is not None
            path = Counterexample(execution.initial, execution.steps, loop, trace.violation)
            return Violated(path)
    raise mismatch


def suspicion(system: NetworkSystem, model: Model, run: FastRun) -> Suspected:
    """Return the beginning of a run that has neither come to rest nor repeated a state."""
    moves_end = max((k for k, step in enumerate(run.steps, 1) if step.is_move), default=0)
    calm_start = replace(run, steps=run.steps[:moves_end]).length
    beginning = FastRun(run.graph, run.steps[: moves_end + KEPT_CALM_STEPS])
    beginning = replace(beginning, start_choices=run.start_choices)
    execution, _ = next(executions(system, model, beginning))
    calm_steps = run.length - calm_start
    return Suspected(
        f"not settled {calm_steps:,} steps after the last move, but no fair cycle was found",
        initial=execution.initial,
        steps=execution.steps,
        calm_start=calm_start,
        calm_steps=calm_steps,
        calm_seconds=0.0,  # the fast path has no clock
    )
