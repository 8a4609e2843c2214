"""Check a `System` exhaustively: run an engine, then replay and confirm every counterexample."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from functools import partial
from time import monotonic

from roamcheck.model.interface import Model
from roamcheck.nodes.errors import RebuildModel, ReplayMismatch, RoamcheckError
from roamcheck.nodes.violation import Violation

from .engines import dispatch
from .engines.dispatch import Observer
from .engines.memoized.growth import with_growth_note
from .engines.symmetry.applicability import option_obstacle
from .options import EngineOptions
from .result import PropertyResult, Result
from .system import System
from .traces.replay import build_trace
from .verdicts.failure_results import combine, stopped_by
from .verdicts.failures import NO_EXCEPTION, is_handler_failure, summarize
from .verdicts.stats import Stats
from .verdicts.verdict import (
    LIVENESS_KINDS,
    NO_FAIR_EXECUTION,
    NO_INITIAL_STATE,
    SYMMETRY,
    Counterexample,
    Exploration,
    Holds,
    Reachable,
    Unknown,
    Unreachable,
    Verdict,
    Violated,
    path_of,
)

MAX_STATES_TO_SHORTEN = 1_000_000


def check_system(
    system: System,
    engine: str = "tabled",
    options: EngineOptions | None = None,
    progress: Observer | None = None,
    *,
    choose_merging: bool = True,
) -> Result:
    """Explore the system's state space and return a verdict for each selected property.

    With `choose_merging=False`, dict orders of class nodes are merged only if the system already
    does so, as one that replays a trace may.
    """
    options = options or EngineOptions()
    options.validate(engine)
    if system.why_not_applicable() is not None:
        return make_result(system, engine, None, {}, Stats())
    if options.max_states is None and options.max_memory is None:
        options = replace(options, max_states=system.default_max_states)
    can_restart = engine != "spark" and options.checkpoint is None
    if choose_merging:
        system = system.for_exhaustive_search(can_restart)
    system = system.with_symmetry(option_obstacle(engine, options))
    result = check_once(system, engine, options, progress)
    if can_restart and result.failure is not None and not options.first:
        note = f"{NO_EXCEPTION} is violated; Ctrl-C or --first reports it without searching further"
        return check_past_failures(result, options, with_growth_note(progress, lambda: note))
    return result


def check_past_failures(result: Result, options: EngineOptions, progress: Observer) -> Result:
    """Search again without the steps that raise, until no further place raises.

    Whatever ends a later search, the traces found so far are kept.
    """
    latest = result
    try:
        while latest.failure is not None and not latest.stats.interrupted:
            last = latest.failure.trace.steps[-1]
            if last.error is None or last.action == "start":  # then there is no initial state
                break
            if (system := latest.system.excluding_failure(last.error)) is None:
                break
            latest = check_once(system, result.engine, options, progress)
            result.system.branching(system.branching())
            result = combine(result, latest)
    except (KeyboardInterrupt, MemoryError, RoamcheckError) as cause:
        return stopped_by(result, cause)
    return result


def check_once(
    system: System, engine: str, options: EngineOptions, progress: Observer | None
) -> Result:
    """Run one search, which ends at the first exception in a handler.

    Its time includes the attempts that ended in a rebuild of the model.
    """
    dispatch.prepare_checkpoint(system, engine, options)
    with dispatch.engine_resources(system, engine, options) as resources:
        attempt = partial(check_model, system, engine, options, progress, monotonic(), **resources)
        return system.with_model(attempt)


def check_model(
    system: System,
    engine: str,
    options: EngineOptions,
    progress: Observer | None,
    began: float,
    model: Model,
    **resources: object,
) -> Result:
    exploration = dispatch.explore(system, model, engine, options, progress, **resources)
    try:
        verdicts, shortest = dict(exploration.verdicts), {*shortest_traces(model, exploration)}
        if (failure := failure_of(model, exploration)) is not None:
            if exploration.reductions in ((), (SYMMETRY,)):
                shortest.add(NO_EXCEPTION)
            else:  # the reduction may have skipped a shorter path to an exception
                unreduced = EngineOptions(MAX_STATES_TO_SHORTEN, reduce=False)
                repeated = dispatch.explore(
                    system, replace(model, properties=()), engine, unreduced, progress
                )
                exploration = replace(exploration, interrupted=repeated.interrupted)
                if (shorter := failure_of(model, repeated)) is not None:
                    failure = shorter
                    shortest.add(NO_EXCEPTION)
            stopped = Unknown("the search stopped at an exception")
            verdicts = {n: stopped if isinstance(v, Unknown) else v for n, v in verdicts.items()}
            verdicts[NO_EXCEPTION] = Violated(failure)
        exploration = replace(exploration, seconds=monotonic() - began)
        stats = Stats.from_exploration(exploration, model.describe_bounds())
        return make_result(system, engine, model, verdicts, stats, shortest, exploration)
    except RebuildModel:
        dispatch.discard_checkpoint(options)  # its step indices belong to the old model
        raise


def failure_of(model: Model, exploration: Exploration) -> Counterexample | None:
    """Return the path to a handler's exception. Any other error in a step is raised."""
    failed = exploration.failed
    if failed is None:
        return None
    if not is_handler_failure(model, failed.cause):
        raise failed.cause
    violation = Violation(summarize(failed.cause))
    return Counterexample(failed.initial, (*failed.steps, failed.index), None, violation)


def shortest_traces(model: Model, exploration: Exploration) -> Iterator[str]:
    """Yield the properties whose trace the engine guarantees to be a shortest one."""
    for prop in model.properties:
        is_settled = exploration.complete or prop.kind not in LIVENESS_KINDS
        if is_settled and prop.name not in exploration.not_shortest:
            yield prop.name


def make_result(
    system: System,
    engine: str,
    model: Model | None,
    verdicts: Mapping[str, Verdict],
    stats: Stats,
    shortest: Collection[str] = (),
    exploration: Exploration | None = None,
) -> Result:
    """Return the result for an engine's verdicts. A trace that fails to replay is not reported."""
    properties, disagreements = {}, []
    seed = None if stats.sampling is None else stats.sampling.seed
    declared = () if model is None else model.properties
    unmatched = {p.name: p.vacuity_note for p in declared if not p.predicates and not p.premise}
    for name, verdict in (system.all_verdicts(verdicts) | dict(verdicts)).items():
        if isinstance(verdict, Holds) and unmatched.get(name):
            verdict = Holds(unmatched[name])
        if model is not None and verdict in (NO_FAIR_EXECUTION, NO_INITIAL_STATE):
            assert isinstance(verdict, Unknown)
            verdict = Unknown(f"{verdict.why}: {model.describe_bounds()}")
        trace, path = None, path_of(verdict)
        if path is not None and model is not None:
            try:
                trace = build_trace(system, model, path, name, engine=engine, seed=seed)
            except ReplayMismatch as mismatch:
                verdict = Unknown(f"the engine's counterexample does not replay: {mismatch}")
                disagreements.append(f"{name}: {verdict.why}")
            else:
                verdict = Reachable(path) if trace.is_witness else verdict
        required = system.is_required(name) or name in system.selected
        properties[name] = PropertyResult(
            verdict,
            trace,
            bool(trace) and name in shortest,
            required,
            bounds=stats.bounds if isinstance(verdict, Holds | Unreachable) else None,
        )
    warnings = tuple(system.warnings(model, exploration))
    return Result(system, engine, properties, stats, model, warnings, tuple(disagreements))
