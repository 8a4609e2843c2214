"""Build a check's `Result` from a search engine's verdicts, and merge the results of searches."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.support.time_limit import never_forced
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.recorder import path_to_failure
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.unreached import Unreached
from roamcheck.checker.verdicts.verdict import (
    LIVENESS_KINDS,
    NEVER_QUIESCENT,
    NO_FAIR_EXECUTION,
    NO_INITIAL_STATE,
    NOT_REACHED_IN_TIME,
    Counterexample,
    Exploration,
    Holds,
    HoldsWithin,
    Mistimed,
    Reachable,
    Suspected,
    Unknown,
    Unreachable,
    Verdict,
    path_of,
)
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.learned import MAY_HANG
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.checker.counterexamples.traces.widened import ImpossibleTiming

from .result import PropertyResult, Result
lazy from .replay import Execution, build_trace

# Both warnings make a check go on with real runs; see `verdicts/untried.py`. The first is a doubt
# until then: with a tick of 1 s, `0.2 < age < 0.8` is never true.
WHOLE_TICKS = CodedWarning(
    Code.UNTRIED_TIMES,
    "the search read clocks only at whole ticks, up to time_limit, and from one uptime",
    "time",
)
IDLE_READINGS = CodedWarning(
    Code.PARTLY_TRIED, "no reading of a clock decided anything, so the search left them out", "time"
)


def failure_of(model: Model, exploration: Exploration) -> Counterexample | None:
    """Return the path to a handler's exception. Any other error in a step is raised.

    Returns None if no step raised. The path is the steps that lead to the failing state, followed
    by the step that raised.
    """
    failed = exploration.failed
    if failed is None:
        return None
    if not model.semantics.is_failure(failed.cause):
        raise failed.cause
    return path_to_failure(failed)


def shortest_traces(model: Model, exploration: Exploration) -> Iterator[str]:
    """Yield the properties whose trace the engine guarantees to be a shortest one."""
    has_marks = any(p.leaves_marks and p.name in exploration.paths for p in model.properties)
    for prop in model.properties:
        # A liveness counterexample is known to be shortest only if the whole graph was seen.
        is_settled = (exploration.complete and not has_marks) or prop.kind not in LIVENESS_KINDS
        if is_settled and prop.name not in exploration.not_shortest:
            yield prop.name


@never_forced()  # it replays the violations
def make_result(
    builder: ModelBuilder,
    engine: str,
    model: Model | None,
    verdicts: Mapping[str, Verdict],
    stats: Stats,
    *,
    shortest: Collection[str] = (),
    exploration: Exploration | None = None,
) -> Result:
    """Return the result for an engine's verdicts. A trace that fails to replay is not reported.

    `shortest` names the properties whose trace is known to be a shortest one. `model` is None if
    nothing could be checked. `exploration` is the outcome of an exhaustive search, and is used for
    warnings.
    """
    system = builder.system
    review = builder.review()
    if exploration is not None and (cuts := review.guard_bounds()):
        stats = replace(stats, bounds=" and ".join(filter(None, [stats.bounds, *cuts])))
    properties = {}
    disagreements = []
    seed = None if stats.sampling is None else stats.sampling.seed
    declared = () if model is None else model.properties
    # A property without predicates was never evaluated. Its note says why it holds vacuously.
    unmatched = {p.name: p.vacuity_note for p in declared if not p.predicates and not p.premise}
    has_clocks = bool(system.learned.clock_readers)
    doubts = {p.name: p.doubt for p in declared if p.doubt}
    doubted = []
    warning_traces = {}
    for name, verdict in (review.all_verdicts(verdicts) | dict(verdicts)).items():
        if name in doubts:
            if model is not None and (path := path_of(verdict)) is not None:
                code, subject = doubts[name]
                doubted.append(CodedWarning(code, str(path.violation), subject))
                run = Execution(path.steps, path.initial)
                warning_traces[name] = build_trace(system, model, run, engine=engine, seed=seed)
            continue
        # To wait is no failure, so the test for hangs is listed only if it has found one.
        is_for_hangs = name == NO_EXCEPTION and not system.learned.has_unretrieved_exceptions
        is_clear = isinstance(verdict, Holds | HoldsWithin) or verdict == NEVER_QUIESCENT
        if is_for_hangs and is_clear and MAY_HANG in system.learned.runtime_settings:
            continue
        if has_clocks and isinstance(verdict, Unreachable):
            verdict = NOT_REACHED_IN_TIME
        if has_clocks and verdict == NO_FAIR_EXECUTION:  # time goes on, so only runs can judge it
            verdict = Holds()
        if isinstance(verdict, Holds) and unmatched.get(name):
            verdict = Holds(unmatched[name])
        # These two verdicts mean that the bounds excluded everything, so name the bounds.
        if model is not None and verdict in (NO_FAIR_EXECUTION, NO_INITIAL_STATE):
            assert isinstance(verdict, Unknown)
            verdict = Unknown(f"{verdict.why}: {model.describe_bounds()}")
        trace = None
        path = path_of(verdict)
        if isinstance(verdict, Suspected) and model is not None:
            run = Execution(verdict.steps, verdict.initial)
            trace = build_trace(system, model, run, engine=engine, seed=seed)
            trace = replace(trace, deviations=verdict.deviations)
        if path is not None and model is not None:
            try:
                trace = build_trace(system, model, path, name, engine=engine, seed=seed)
            except ImpossibleTiming as impossible:
                why = f"no finer tick was in reach; for the path found, {impossible.conflict}"
                verdict = Mistimed(why, impossible.conflict, path.length)
            except ReplayMismatch as mismatch:
                verdict = Unknown(f"the engine's counterexample does not replay: {mismatch}")
                disagreements.append(f"{name}: {verdict.why}")
            else:
                # A path to a reachability goal is a witness, not a violation.
                verdict = Reachable(path) if trace.is_witness else verdict
        properties[name] = PropertyResult(
            verdict,
            trace,
            shortest=bool(trace) and name in shortest,
            required=system.is_required(name) or name in system.selected,
            bounds=stats.bounds if isinstance(verdict, Holds | Unreachable) else None,
        )
    unreached: tuple[Unreached, ...] = ()
    if model is not None and exploration is not None and exploration.complete:
        unreached = tuple(review.unreached(model, exploration))
    elif stats.sampling is not None:
        unreached = tuple(review.unsampled())
    vacuous = [
        CodedWarning(Code.TIGHT_BOUND, str(entry)) for entry in unreached if entry.is_vacuous
    ]
    if stats.complete and has_clocks:
        doubted.append(WHOLE_TICKS)
    elif stats.complete and system.learned.has_opaque_clock:
        doubted.append(IDLE_READINGS)
    if model is not None and doubts:
        model = replace(model, properties=tuple(p for p in declared if not p.doubt))
    return Result(
        system,
        engine,
        properties,
        stats=stats,
        model=model,
        warnings=(*vacuous, *doubted, *review.warnings(model, exploration)),
        warning_traces=warning_traces,
        unreached=unreached,
        disagreements=tuple(disagreements),
        uncovered_guards=review.uncovered_guards(),
    )


def combine(earlier: Result, later: Result) -> Result:
    """Return the verdicts and counts of the later search, with the traces of both.

    `earlier` ended at an exception in a handler, and `later` searched again without the steps that
    raise there. Further exceptions are listed as `no_exception-2`, `no_exception-3` and so on.
    """
    properties = {
        name: best_result(prop, later[name]) if prop.failure is None else prop
        for name, prop in earlier.properties.items()
    }
    if later.failure is not None:
        properties[f"{NO_EXCEPTION}-{len(earlier.failures) + 1}"] = later[NO_EXCEPTION]
    return replace(
        later,
        # Keep the earlier system: it prunes no steps, so the traces of exceptions replay on it.
        system=earlier.system.with_learned(later.system.learned),
        properties=properties,
        disagreements=(*earlier.disagreements, *later.disagreements),
    )


def best_result(earlier: PropertyResult, later: PropertyResult) -> PropertyResult:
    """Return the better of two results for one property.

    The `earlier` search hit an exception, and `later` was run without the steps that raise. The
    shorter trace wins. If neither has a trace, `later` wins; if decided, it gets
    `excludes_exceptions`.
    """
    if earlier.trace is not None and (
        later.trace is None or earlier.trace.length < later.trace.length
    ):
        return earlier
    if isinstance(later.verdict, Unknown) and later.verdict.why.startswith(NO_FAIR_EXECUTION.why):
        reason = "every fair execution raises an exception or leaves the bounds"
        return replace(later, verdict=Unknown(reason))
    if later.trace is not None or isinstance(later.verdict, Unknown):
        return later
    return replace(later, excludes_exceptions=True)


def stopped_by(result: Result, cause: BaseException) -> Result:
    """Return the result, marked as interrupted or with a warning that `cause` ended the search."""
    if isinstance(cause, KeyboardInterrupt):
        return replace(result, stats=replace(result.stats, interrupted=True))
    search = "the search beyond the exception" if result.failure else "the rest of the search"
    text = f"{search} failed: {str(cause) or type(cause).__name__}"
    warning = CodedWarning(Code.UNFINISHED_SEARCH, text)
    return replace(result, warnings=(*result.warnings, warning))


def has_claim(result: Result) -> bool:
    """Return whether a result says that anything holds."""
    if result.stats.interrupted:
        return False
    if any(isinstance(prop.verdict, Holds) for prop in result.properties.values()):
        return True
    # A passing result also claims that no handler raises, though `no_exception` is not listed.
    return result.ok and result[NO_EXCEPTION].ok
