"""Check a `System` exhaustively: run an engine, then replay and confirm every counterexample."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from time import monotonic
from typing import NoReturn

from roamcheck.model.compiler.faults.ticks import Scale
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import RebuildModel, ReplayMismatch, RoamcheckError

from . import dispatch
from .audit.run import audited
from .diagnosis.run import Diagnostician, with_note
from .dispatch import Observer
from .engines.memoized.engine import MemoizedSearch
from .engines.symmetry.applicability import option_obstacle
from .networks.builder import ChangeScale
from .refinement import Refinement
from .results.early import Announcer, EarlyViolation, ViolationListener
from .results.kept import aborted_search, casts_doubt, with_findings
from .results.replay import build_trace
from .results.result import PropertyResult, Result
from .support.options import EngineOptions
from .system.system import ExcludeFailure, ModelBuilder, OtherMeaning, System
from .traces.widened import ImpossibleTiming
from .verdicts.exit_code import ExitCode
from .verdicts.failures import NO_EXCEPTION, UserCodeError, is_handler_failure
from .verdicts.findings import Findings, path_to_failure, record_failure
from .verdicts.stats import Stats
from .verdicts.unreached import Caveat, Unreached
from .verdicts.verdict import (
    LIVENESS_KINDS,
    NO_FAIR_EXECUTION,
    NO_INITIAL_STATE,
    SYMMETRY,
    Counterexample,
    Exploration,
    Holds,
    Mistimed,
    Progress,
    Reachable,
    Unknown,
    Unreachable,
    Verdict,
    Violated,
    path_of,
)

MAX_STATES_TO_SHORTEN = 1_000_000
# A widened search may be cut short for a finer scale once it has this many states. A smaller one
# runs to its end, which decides the other properties.
STATES_BEFORE_REFINING = 20_000
VALUES_BEFORE_GROWTH_TEST = 10_000  # of slots
PAST_FAILURE = f"{NO_EXCEPTION} is violated; Ctrl-C or --first reports it without searching further"


def check_system(
    system: System,
    engine: str = "tabled",
    options: EngineOptions | None = None,
    progress: Observer | None = None,
    *,
    diagnoses: bool = True,
    choose_merging: bool = True,
    counts_guards: bool = False,
    on_violation: ViolationListener | None = None,
) -> Result:
    """Explore the system's state space and return a verdict for each selected property.

    `diagnoses` explains a search that takes long or stops at a limit, which takes a little time.

    With `choose_merging=False`, dict orders of class nodes are merged only if the system already
    does so, as one that replays a trace may. `counts_guards` fills `Result.uncovered_guards`.
    `on_violation` learns of violations while a long search goes on.
    """
    options = options or EngineOptions()
    options.validate(engine)
    # A program is restored from its history, which stays in the process that has searched it.
    if engine == "spark":
        system.refuse_programs("--engine spark", "use the default engine")
    if options.checkpoint is not None:
        system.refuse_programs("--checkpoint", "its states cannot be stored; leave the option out")
    builder = system.builder()
    builder.record_reach()
    if counts_guards:
        builder.count_guards()
    if system.why_not_applicable() is not None:
        return make_result(builder, engine, None, {}, Stats())
    if options.max_states is None and options.max_memory is None:
        options = replace(options, max_states=system.default_max_states)
    check = Check(builder, engine, options, progress)
    if on_violation is not None and not options.first:
        check.announcer = Announcer(builder, check.findings, on_violation, engine)
    if choose_merging:
        builder.merge_dict_orders(check.is_local)
    builder.allow_widening()
    # The argument says why this engine or these options rule out symmetry; None if they do not.
    builder.allow_symmetry(option_obstacle(engine, options))
    if diagnoses:
        diagnostician = Diagnostician(builder, options)
        check.progress = diagnostician.watching(progress)
        result = diagnostician.explained(check.run())
    else:
        result = check.run()
    for meaning in builder.other_meanings():
        result = compared(result, meaning, options)
    return result.strict() if options.strict else result


def compared(result: Result, meaning: OtherMeaning, options: EngineOptions) -> Result:
    """Check the other meaning of an ambiguous property, and warn unless its verdict is the same."""
    own = result.properties.get(meaning.name)
    if own is None or own.undecided or result.stats.interrupted:
        return result
    options = replace(options, checkpoint=None, resume=False, audit=0)
    verb = "might"
    try:
        second = Check(meaning.system.builder(), result.engine, options, progress=None).run()
    except KeyboardInterrupt as cause:
        return stopped_by(result, cause)
    except (MemoryError, RoamcheckError):  # of a model that the user may never have meant
        pass
    else:
        if second.stats.interrupted:
            return stopped_by(result, KeyboardInterrupt())
        if not (other := second[meaning.name]).undecided:
            if other.failed == own.failed:
                return result
            verb = "would"
    verdict = "hold" if own.failed else "be violated"
    warning = Caveat(f"{meaning.name} {verb} {verdict} if {meaning.condition}; {meaning.advice}")
    return replace(result, warnings=(*result.warnings, warning))


@dataclass
class Check:
    """One exhaustive check. The builder calls `attempt` again after each restart of the search."""

    builder: ModelBuilder
    engine: str
    options: EngineOptions
    progress: Observer | None
    began: float = 0.0
    resources: dict[str, object] = field(default_factory=dict)  # see `dispatch.engine_resources`
    earlier: Result | None = None  # what the attempts that ended in an exception have found
    findings: Findings = field(default_factory=Findings)  # the paths of all searches
    announcer: Announcer | None = None  # None if nobody wants violations before the result
    refinement: Refinement = field(init=False)

    def __post_init__(self) -> None:
        self.refinement = Refinement(self.builder)

    @property
    def is_local(self) -> bool:
        """Whether this process sees the whole search, from its start."""
        return self.engine != "spark" and self.options.checkpoint is None

    def run(self) -> Result:
        """Return the result. Whatever ends a later attempt, the traces found so far are kept."""
        dispatch.prepare_checkpoint(self.builder, self.engine, self.options)
        with (
            dispatch.lock_checkpoint(self.options),
            dispatch.engine_resources(self.builder, self.engine, self.options) as self.resources,
        ):
            self.began = monotonic()
            try:
                return self.refinement.completed(self.builder.with_model(self.attempt))
            except (KeyboardInterrupt, MemoryError, RoamcheckError) as cause:
                if (result := self.result_so_far(cause)) is None:
                    raise
                return stopped_by(result, cause)

    def result_so_far(self, cause: BaseException) -> Result | None:
        """Return the traces found before `cause` aborted the check, or None to report only it."""
        kept = None if casts_doubt(cause) else self.confirm_findings()
        if kept is None:
            return self.earlier
        if self.earlier is not None:
            new = {name: kept[name] for name in kept.traces if name not in self.earlier.traces}
            return replace(self.earlier, properties={**self.earlier.properties, **new})
        # An error says more than a witness does.
        if isinstance(cause, RoamcheckError) and kept.exit_code is not ExitCode.VIOLATED:
            return None
        return kept

    def confirm_findings(self) -> Result | None:
        """Return a result of the recorded paths alone; None if they cannot be confirmed."""
        if not self.findings.found and not self.refinement.settled:
            return None
        try:
            # The deferred guards come first, since `with_model` accepts the globals as they are.
            with suppress(RebuildModel), self.builder.system.imports():
                self.builder.verify()
            result = self.builder.with_model(
                lambda model: self.result_of(model, aborted_search(self.findings, model))
            )
            return self.refinement.completed(result)
        except (KeyboardInterrupt, MemoryError, RoamcheckError):
            return None

    def attempt(self, model: Model) -> Result:
        """Search one build of the model, and merge its result with those of earlier attempts.

        A search ends at the first exception in a handler. To look beyond it, this saves the result
        in `self.earlier` and raises ExcludeFailure. The builder then prunes the steps that raise
        there, and calls this method again.
        """
        searches: list[MemoizedSearch] = []
        watch = None if self.refinement.scale is None else WideningWatch(self, model)
        is_awaited = self.announcer is not None or watch is not None
        self.findings.listener = partial(self.announce, watch, model) if is_awaited else None
        watched = self.findings.watch(model)
        watched = replace(watched, hints=replace(watched.hints, keep_tables=searches.append))
        progress = self.progress if watch is None else watch.observe
        with self.retrying_exactly():
            exploration = dispatch.explore(
                self.builder, watched, self.engine, self.options, progress, **self.resources
            )
            record_failure(watched, exploration.failed)
            with self.discarding_checkpoint():
                latest = self.result_of(model, exploration)
                latest = self.refinement.with_real_rest(latest, model, self.options.max_states)
        result = latest if self.earlier is None else combine(self.earlier, latest)
        error = self.error_to_exclude(latest)
        if error is None:
            # The audit needs the tables and memoized calls, which go when this method returns.
            result = audited(result, self.builder, next(iter(searches), None), self.options.audit)
            # On live objects, the audit may have changed what the search left alone.
            later = (text for text in self.builder.doubts() if text not in result.warnings)
            result = replace(result, warnings=(*result.warnings, *later))
            is_final = result.stats.interrupted or result.exit_code is ExitCode.DISAGREES
            if not is_final and (scale := self.next_scale(latest)) is not None:
                self.restart(scale, result)
            return result
        self.builder.verify()  # `result` may turn out to be the final one
        if self.announcer is not None:
            # The next model prunes the steps that raise, so these traces will not replay on it.
            for name, trace in result.traces.items():
                if result[name].failed:
                    self.announcer.add(EarlyViolation(name, trace, result.stats.states))
        elif self.earlier is None:
            # If the next search takes long, tell the user once that an exception is already known.
            self.progress = with_note(self.progress, PAST_FAILURE)
        self.earlier = result
        raise ExcludeFailure(error)

    def announce(self, watch: WideningWatch | None, model: Model, is_urgent: bool) -> None:
        with self.discarding_checkpoint():
            if self.announcer is not None:
                self.announcer.announce(model, is_urgent)
            if watch is not None:
                watch.examine(is_urgent)

    @contextmanager
    def discarding_checkpoint(self) -> Iterator[None]:
        """Drop the checkpoint if the block requests a rebuild: it has the old step indices."""
        try:
            yield
        except RebuildModel:
            dispatch.discard_checkpoint(self.options)
            raise

    def next_scale(self, result: Result) -> Scale | None:
        """Return the scale on which to repeat a widened search, or None if its result is final."""
        refinement = self.refinement
        if refinement.scale is None:
            return None
        known = refinement.completed(result)
        if self.options.first and known.exit_code is ExitCode.VIOLATED:
            return None
        if (scale := refinement.next_scale(result)) is not None:
            return scale
        limit = self.options.max_states
        is_at_limit = limit is not None and result.stats.states >= limit
        # A checkpoint is kept for a search with a higher limit.
        if is_at_limit and not result.stats.complete and self.options.checkpoint is None:
            # Widening adds executions, which may outweigh the ticks that it saves.
            return refinement.scale_without_growth() or refinement.affordable_exact()
        return None

    def restart(self, scale: Scale, result: Result) -> NoReturn:
        """Keep what `result` has decided, and search again on `scale`."""
        # `earlier` keeps its exceptions, whose names the next search uses for further ones.
        if self.earlier is not None:
            kept = {name: prop for name, prop in result.properties.items() if not prop.failure}
            result = replace(result, properties=kept)
        with self.discarding_checkpoint():
            self.refinement.restart(scale, result)

    @contextmanager
    def retrying_exactly(self) -> Iterator[None]:
        """Search on exact ticks if a property or move raises: no real run may get that far."""
        try:
            yield
        except Exception as error:
            is_own = isinstance(error, RebuildModel | RoamcheckError | MemoryError)
            if self.refinement.scale is None or (is_own and not isinstance(error, UserCodeError)):
                raise
            if (scale := self.refinement.affordable_exact()) is None:
                raise
            dispatch.discard_checkpoint(self.options)
            raise ChangeScale(scale) from None

    def error_to_exclude(self, result: Result) -> BaseException | None:
        """Return the exception that ended a search, if another search should go past it.

        That search prunes the steps that raise at the same place. There is none after Ctrl-C, with
        the option `first` (stop at the first violation), on Spark, or with a checkpoint.
        """
        if result.failure is None or result.stats.interrupted:
            return None
        if self.options.first or not self.is_local:
            return None
        last = result.failure.trace.steps[-1]
        # If a `start` handler raised, there is no initial state from which to search again.
        if last.error is None or last.action == "start":
            return None
        return last.error if self.builder.can_exclude(last.error) else None

    def result_of(self, model: Model, exploration: Exploration) -> Result:
        """Turn the engine's `exploration` of `model` into a result with replayed traces.

        An exception in a handler becomes a violation of `no_exception`. `shortest` collects the
        properties whose trace is known to be a shortest one; symmetry reduction preserves that.
        """
        failure = failure_of(model, exploration)
        exploration = with_findings(exploration, self.findings, self.builder.system, model)
        verdicts = dict(exploration.verdicts)
        shortest = {*shortest_traces(model, exploration)}
        if failure is not None:
            if exploration.reductions in ((), (SYMMETRY,)):
                shortest.add(NO_EXCEPTION)
            else:  # the reduction may have skipped a shorter path to an exception
                repeated = self.explore_unreduced(model)
                exploration = replace(exploration, interrupted=repeated.interrupted)
                if (shorter := failure_of(model, repeated)) is not None:
                    failure = shorter
                    shortest.add(NO_EXCEPTION)
            stopped = Unknown("the search stopped at an exception")
            verdicts = {n: stopped if isinstance(v, Unknown) else v for n, v in verdicts.items()}
            verdicts[NO_EXCEPTION] = Violated(failure)
        exploration = replace(exploration, seconds=monotonic() - self.began)
        stats = Stats.from_exploration(exploration, model.describe_bounds())
        return make_result(
            self.builder,
            self.engine,
            model,
            verdicts,
            stats,
            shortest=shortest,
            exploration=exploration,
        )

    def explore_unreduced(self, model: Model) -> Exploration:
        """Search for the first exception alone, without reduction."""
        options = EngineOptions(MAX_STATES_TO_SHORTEN, reduce=False)
        model = replace(model, properties=())
        return dispatch.explore(self.builder, model, self.engine, options, self.progress)


@dataclass
class WideningWatch:
    """Ends a long search of a widened model as soon as it is known to need a finer scale."""

    check: Check
    model: Model
    states: int = 0  # these two as last observed
    values: int = 0
    examined: int = 0  # how many findings
    has_tested_growth: bool = False

    def observe(self, progress: Progress) -> None:
        self.states = progress.states
        self.values = progress.values
        if self.check.progress is not None:
            self.check.progress(progress)

    def examine(self, is_urgent: bool) -> None:
        """Raise ChangeScale if need be. The search must be paused."""
        check = self.check
        scale = None
        if is_urgent or self.states >= STATES_BEFORE_REFINING:
            found = check.findings.found
            scale = check.refinement.scale_without_paths(found[self.examined :], self.model)
            self.examined = len(found)
        is_growing = self.values >= VALUES_BEFORE_GROWTH_TEST
        if scale is None and is_growing and not self.has_tested_growth:
            self.has_tested_growth = True
            scale = check.refinement.scale_without_growth()
        if scale is not None:
            so_far = aborted_search(check.findings, self.model)
            check.restart(scale, check.result_of(self.model, so_far))


def failure_of(model: Model, exploration: Exploration) -> Counterexample | None:
    """Return the path to a handler's exception. Any other error in a step is raised.

    Returns None if no step raised. The path is the steps that lead to the failing state, followed
    by the step that raised.
    """
    failed = exploration.failed
    if failed is None:
        return None
    if not is_handler_failure(model, failed.cause):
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
    properties = {}
    disagreements = []
    seed = None if stats.sampling is None else stats.sampling.seed
    declared = () if model is None else model.properties
    # A property without predicates was never evaluated. Its note says why it holds vacuously.
    unmatched = {p.name: p.vacuity_note for p in declared if not p.predicates and not p.premise}
    for name, verdict in (builder.all_verdicts(verdicts) | dict(verdicts)).items():
        if isinstance(verdict, Holds) and unmatched.get(name):
            verdict = Holds(unmatched[name])
        # These two verdicts mean that the bounds excluded everything, so name the bounds.
        if model is not None and verdict in (NO_FAIR_EXECUTION, NO_INITIAL_STATE):
            assert isinstance(verdict, Unknown)
            verdict = Unknown(f"{verdict.why}: {model.describe_bounds()}")
        trace = None
        path = path_of(verdict)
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
        unreached = tuple(builder.unreached(model, exploration))
    vacuous = [Caveat(entry) for entry in unreached if entry.is_vacuous]
    return Result(
        system,
        engine,
        properties,
        stats=stats,
        model=model,
        warnings=(*vacuous, *builder.warnings(model, exploration)),
        unreached=unreached,
        disagreements=tuple(disagreements),
        uncovered_guards=builder.uncovered_guards(),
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
        system=earlier.system.with_branch_limits(later.system.branch_limits),  # no exclusions
        properties=properties,
        disagreements=(*earlier.disagreements, *later.disagreements),
    )


def best_result(earlier: PropertyResult, later: PropertyResult) -> PropertyResult:
    """Merge one property's results from a search that hit an exception and from its repetition.

    The `later` search pruned the steps that raise. The shorter trace wins. Without any trace, the
    later verdict applies, and a decided one is marked as not covering executions that raise.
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
    """Return the result so far, with why the search could not go on."""
    if isinstance(cause, KeyboardInterrupt):
        return replace(result, stats=replace(result.stats, interrupted=True))
    search = "the search beyond the exception" if result.failure else "the rest of the search"
    warning = f"{search} failed: {str(cause) or type(cause).__name__}"
    return replace(result, warnings=(*result.warnings, warning))
