"""The public functions of `roamcheck`. They never print or exit, and write files only on request.

Each takes a target as `load` does. To set a model's parameters or assumptions, pass the result of
`load(target, ...)`.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, Never, TypedDict, Unpack, overload

from roamcheck.checker import loader, recordings
from roamcheck.checker.core.check import check_system
from roamcheck.checker.core.results.out_of_time import in_time, result_in_time
from roamcheck.checker.core.results.result import PropertyName, Result, property_name
from roamcheck.checker.core.support.extras import install_hint
from roamcheck.checker.core.support.options import (
    DEFAULT_RUN_LENGTH,
    DEFAULT_RUNS,
    HUNT_BOUNDS,
    SCOPE_BOUNDS,
    EngineKeywords,
    EngineOptions,
    SamplingOptions,
)
from roamcheck.checker.core.support.time_limit import TimeLimit
from roamcheck.checker.core.system.system import System
from roamcheck.checker.core.traces.trace import Trace
from roamcheck.checker.core.verdicts.verdict import Progress
from roamcheck.checker.loader import Target
from roamcheck.checker.loader import load as load
from roamcheck.nodes.errors import EngineSetupError, UsageError

from .engines import engine_named

if TYPE_CHECKING:
    from roamcheck.checker.core.results.schedule import ScheduleResult
    from roamcheck.checker.explorer.sampling.sampler import SamplingProgress
    from roamcheck.checker.logs.validation import ValidationResult
    from roamcheck.checker.probability.rates import Loss
    from roamcheck.checker.probability.result import ProbabilityResult
    from roamcheck.checker.pubsub.variants.variant import ProtocolChoice
    from roamcheck.checker.sweeps.frames import DataFrame, SparkSession
    from roamcheck.simulator.timing import Timing

    from .probabilities import Probabilities
    from .simulation import SimulationResult

logging.getLogger("roamcheck").addHandler(logging.NullHandler())


Sizes = int | str | range | tuple[int, int]


class CheckKeywords(EngineKeywords, loader.ScenarioOptions, total=False):
    """The options of `check`; in place of a target, also sizes, bounds and keywords of `load`."""

    brokers: Sizes
    subscribers: Sizes | None
    filters: Sizes | None
    events: Sizes | None
    kinds: Sequence[str] | None
    concurrent_moves: int | None
    pending: int | None
    world: str | None


def check(
    target: Target | None = None,
    *,
    properties: PropertyName | Sequence[PropertyName] = (),
    engine: str = "tabled",
    progress: Callable[[Progress], None] | None = None,
    **options: Unpack[CheckKeywords],
) -> Result:
    """Explore every reachable state, and return a verdict for each of `properties` (default: all).

    `engine` is "tabled", "reference" or "spark"; `options` are the fields of `EngineOptions`.
    For programs, `deviations=K` explores only the executions with up to K deviations.
    After Ctrl-C, the result holds what was found so far and `result.stats.interrupted` is set.
    So it does after `seconds`, with `result.stats.time_limit` instead. If that time is up before
    the model has been loaded, this raises a `TimeoutError`.

    With `brokers` and no target, check every network of those sizes under any number of moves:
    `concurrent_moves` (2) between two moments of rest, or each while fewer than `pending` messages
    or detections are pending. The result also has `scopes` and `findings`.
    """
    keywords: dict[str, Any] = {**options}
    limits = EngineOptions(
        **{key: keywords.pop(key) for key in options if key in EngineKeywords.__annotations__}
    )
    limit = TimeLimit(limits.seconds)
    if target is None:
        from roamcheck.checker.explorer.closure.check import NOT_WITH_SIZES, check_scopes
        from roamcheck.checker.explorer.closure.scopes import load_closure

        known = {*SCOPE_BOUNDS, *HUNT_BOUNDS, *loader.LOAD_OPTIONS}
        reject_keywords("check", sorted(keywords.keys() - known))
        if engine != "tabled":
            raise UsageError(f"{engine=} {NOT_WITH_SIZES}")
        scopes = limit.run(partial(load_closure, properties=property_names(properties), **keywords))
        return check_scopes(
            scopes, limits, lambda _, snapshot: progress and progress(snapshot), limit=limit
        )
    reject_keywords("check", [*keywords])
    system = limit.run(partial(load_selected, target, properties))
    return check_system(system, engine_named(engine, limits), limits, progress, limit=limit)


class HuntKeywords(loader.ScenarioOptions, total=False):
    """What `search` takes for a hunt: its bounds, and keywords of `load`."""

    nodes: Sizes | None
    params: Mapping[str, object] | None
    brokers: Sizes
    subscribers: Sizes | None
    moves: Sizes | None
    kinds: Sequence[str] | None
    regressions: bool
    world: str | None
    losses: int | None


def search(
    target: Target | None = None,
    *,
    properties: PropertyName | Sequence[PropertyName] = (),
    strategy: str = "hypothesis",
    examples: int | None = None,
    steps: int | None = None,
    seed: int = 0,
    seconds: float | None = None,
    first: bool = False,
    database: str | os.PathLike[str] | None = None,
    targets: bool = True,
    compare: int = 0,
    progress: Callable[[SamplingProgress], None] | None = None,
    **hunt: Unpack[HuntKeywords],
) -> Result:
    """Sample `examples` (2,000) runs of at most `steps` (200) steps, and shrink any that fail.

    `strategy` is "hypothesis", "random" or "swarm". Hypothesis stores failing executions in the
    folder `database` and tries them first next time. `compare` searches that many states breadth
    first for the shortest length. Sampling can refute a property, but never proves one.

    With `brokers` and no target, hunt: each run draws a network of its own, and goes on until that
    is at rest. `seconds` alone then allows any number of runs, and gives up to half of the time to
    small networks under any number of moves. The result also has `findings`. With `regressions`,
    only the failures of a variant or mutant that its base survives are violations.

    With `nodes`, hunt a model's function or file: each run passes it a `graph` with that many
    nodes, as `{name: [neighbours]}`. It then also takes `params`, `world` and `losses`. Each of the
    result's `findings` has the small `graph` that its failure was shrunk to.
    """
    nodes = hunt.pop("nodes", None)
    limit = TimeLimit(seconds, only_if_stalled=True)
    limits: dict[str, Any] = {
        "seed": seed,
        "examples": examples,
        "first": first,
        "progress": progress,
    }
    if (target is None or nodes is not None) and (database is not None or not targets or compare):
        raise UsageError("a hunt takes no database, targets or compare")
    if nodes is not None:
        from roamcheck.checker.explorer.own.search import OwnSearch
        from roamcheck.checker.explorer.own.system import load_own_hunt

        reject_keywords("search", sorted(hunt.keys() - {*loader.LOAD_OPTIONS}))
        settings: dict[str, Any] = {"strategy": strategy, "max_steps": steps, **hunt}
        names = property_names(properties)
        own = limit.run(partial(load_own_hunt, target, nodes=nodes, properties=names, **settings))
        return in_time(limit, lambda: OwnSearch(own, seconds=limit.seconds_left, **limits).run())
    if target is None:
        from roamcheck.checker.explorer.closure.ladder import run_hunt
        from roamcheck.checker.explorer.hunts.system import load_hunt

        known = {*HUNT_BOUNDS, "regressions", *loader.LOAD_OPTIONS}
        reject_keywords("search", sorted(hunt.keys() - known))
        names = property_names(properties)
        hunted = limit.run(
            lambda: load_hunt(properties=names, strategy=strategy, max_steps=steps, **hunt)
        )
        return in_time(limit, partial(run_hunt, hunted, seconds=limit.seconds_left, **limits))
    from roamcheck.checker.explorer.sampling.search import search_system

    reject_keywords("search", [*hunt])
    folder = None if database is None else Path(database)
    system = limit.run(partial(load_selected, target, properties))
    options = SamplingOptions(
        strategy=strategy,
        targets=targets,
        examples=DEFAULT_RUNS if examples is None else examples,
        max_steps=DEFAULT_RUN_LENGTH if steps is None else steps,
        seed=seed,
        seconds=limit.seconds_left,
        database=folder,
        compare=compare,
        first=first,
    )
    sample = partial(search_system, system, options, progress)
    return result_in_time(limit, system, strategy, sample)


def simulate(
    target: Target,
    *,
    properties: PropertyName | Sequence[PropertyName] = (),
    runs: int = 200,
    seed: int = 0,
    timing: Timing | None = None,
    keep_runs: bool = False,
    progress: Callable[[int], None] | None = None,
    **unknown: Never,
) -> SimulationResult:
    """Run the model `runs` times with random delays, and count the runs that violate each property.

    With `keep_runs`, `result.all_traces()` yields every run.
    """
    from roamcheck.simulator.timing import Timing

    from .simulation import simulate_system

    reject_keywords("simulate", [*unknown])
    result = simulate_system(
        load_selected(target, properties),
        runs=runs,
        seed=seed,
        timing=timing or Timing(),
        keep_runs=keep_runs,
        progress=progress,
    )
    # A loss rate was given for a model that cannot lose messages, so the counts would mislead.
    if result.unused_option is not None:
        raise UsageError(result.unused_option)
    return result


class ProbabilityKeywords(TypedDict, total=False):
    """The keywords that `probability` shares with `check`."""

    properties: PropertyName | Sequence[PropertyName]
    max_states: int | None
    max_depth: int | None
    max_memory: int | None
    audit: int | None
    progress: Callable[[Progress], None] | None


@overload
def probability(
    target: Target, loss: Loss = 0.01, **options: Unpack[ProbabilityKeywords]
) -> ProbabilityResult: ...


@overload
def probability(
    target: Target, loss: Sequence[Loss], **options: Unpack[ProbabilityKeywords]
) -> Probabilities: ...


def probability(
    target: Target,
    loss: Loss | Iterable[Loss] = 0.01,
    *,
    properties: PropertyName | Sequence[PropertyName] = (),
    max_states: int | None = None,
    max_depth: int | None = None,
    max_memory: int | None = None,
    audit: int | None = None,
    progress: Callable[[Progress], None] | None = None,
    **unknown: object,
) -> ProbabilityResult | Probabilities:
    """Return how likely each property is to be violated, if each message is lost at rate `loss`.

    `result[name].min` and `.max` are the least and greatest probability over fair schedulers. After
    a limit or Ctrl-C, they are bounds on those. `loss` may be a dict with the keys of `losses`,
    and replaces that budget. A list of rates or dicts gives a sequence of results.
    """
    from roamcheck.checker.probability.analysis import probability_of

    from .probabilities import Probabilities

    if "losses" in unknown:
        raise UsageError("probability() takes no losses; the rates in `loss` replace that budget")
    reject_keywords("probability", [*unknown])
    system = load_selected(target, properties)
    limits = EngineOptions(
        max_states=max_states, max_depth=max_depth, max_memory=max_memory, audit=audit
    )
    is_list = isinstance(loss, Iterable) and not isinstance(loss, Mapping | str | bytes)
    losses: Any = loss if is_list else [loss]  # they are validated before the search
    results = probability_of(system, [*losses], limits, progress)
    return Probabilities(results) if is_list else results[0]


def sweep(
    target: Target | Sequence[Target] | None = None,
    *,
    params: Mapping[str, object] | None = None,
    world: str | Sequence[str] | None = None,
    loss: Loss | Iterable[Loss] | None = None,
    properties: PropertyName | Sequence[PropertyName] = (),
    nodes: Sizes | None = None,
    brokers: Sizes | None = None,
    subscribers: Sizes | None = None,
    moves: Sizes | None = None,
    kinds: Sequence[str] | None = None,
    regressions: bool = False,
    filters: Sizes | None = None,
    events: Sizes | None = None,
    concurrent_moves: int | None = None,
    pending: int | None = None,
    max_states: int | None = None,
    seeds: int | Iterable[int] | None = None,
    strategy: str | None = None,
    examples: int = 200,
    steps: int | None = None,
    spark: SparkSession | None = None,
    out: str | os.PathLike[str] | None = None,
    resume: bool = False,
    progress: Callable[[str], None] | None = None,
    **unknown: Never,
) -> DataFrame:
    """Check every combination of `params` on Spark, and return a DataFrame with a row per job.

    `params` maps names to lists of values. A combination with more than `max_states` states also
    gets one random search for each of `seeds`, a number or a list. `spark` (default: the active
    session) is neither stopped nor reconfigured. The rows are stored in `out`, a path or URI, or
    else cached on the executors. With `loss`, each job instead computes what `probability` does,
    for one combination and one of the rates. The defaults are 100,000 states, 3 seeds, "swarm" and
    200 steps.

    With `brokers` and no target, hunt: each of 10,000 seeds is one run on a network of its own, as
    in `search`. `params` then also takes "mutant". Each shrunk failure adds a row without a seed.
    With `regressions`, only the failures that the base of a variant or mutant survives are shrunk.

    With `nodes`, hunt a model's function or file in the same way, once for each combination of
    `params`.

    With `concurrent_moves` or `pending` too, each job is one scope of `check`, which also takes
    `filters` and `events`. It has no limit on states, unless `max_states` is given.
    """
    reject_keywords("sweep", [*unknown])
    for package in ("pyspark", "pyarrow"):
        if find_spec(package) is None:
            raise EngineSetupError(f"{package} is not installed: {install_hint('spark')}")
    from .sweeping import as_seeds, make_plan, sweep_to_frame

    sampling = {
        "seeds": None if seeds is None else as_seeds(seeds),
        "strategy": strategy,
        "max_steps": steps,
    }
    bounds = {"brokers": brokers, "subscribers": subscribers, "moves": moves, "kinds": kinds}
    bounds |= {"filters": filters, "events": events, "regressions": regressions or None}
    bounds |= {"concurrent_moves": concurrent_moves, "pending": pending, "nodes": nodes}
    plan = make_plan(
        target,
        params={} if params is None else params,
        world=world,
        properties=property_names(properties),
        max_states=max_states,
        examples=examples,
        sampling={name: value for name, value in sampling.items() if value is not None},
        bounds={name: value for name, value in bounds.items() if value is not None},
        loss=loss,
    )
    return sweep_to_frame(
        plan, spark=spark, out=out, resume=resume, on_progress=progress or (lambda _: None)
    )


def validate(
    logs: str | os.PathLike[str], target: Target | None = None, **unknown: Never
) -> ValidationResult:
    """Decide whether the logs in a folder are an execution of the model, and check that execution.

    The logs of a network need its `target`; those of a scenario name their own.
    """
    from roamcheck.checker.logs.validation import validate_logs

    reject_keywords("validate", [*unknown])
    return validate_logs(recordings.load_for_logs(Path(logs), target), Path(logs))


@overload
def replay(
    trace: str | os.PathLike[str],
    target: Target | None = None,
    *,
    protocol: ProtocolChoice | None = None,
    steps_only: Literal[False] = False,
) -> Trace: ...


@overload
def replay(
    trace: str | os.PathLike[str],
    target: Target | None = None,
    *,
    protocol: ProtocolChoice | None = None,
    steps_only: Literal[True],
) -> ScheduleResult: ...


def replay(
    trace: str | os.PathLike[str],
    target: Target | None = None,
    *,
    protocol: ProtocolChoice | None = None,
    steps_only: bool = False,
    **unknown: Never,
) -> Trace | ScheduleResult:
    """Execute a trace file again, and re-evaluate its property.

    The trace of a network needs its `target`, and that of a variant its `protocol`. Raises
    ReplayMismatch if a step or state differs, or the property is no longer violated.

    With `steps_only`, run the same schedule against changed code, without comparing states. The
    result's `status` says whether the violation remains.
    """
    reject_keywords("replay", [*unknown])
    if not isinstance(trace, str | os.PathLike):
        raise UsageError(f"replay() takes the path of a trace file, got {type(trace).__name__}")
    loaded = recordings.load_recording(os.fspath(trace), target, protocol, any_name=steps_only)
    if steps_only:
        from roamcheck.checker.core.results.schedule import replay_schedule

        return replay_schedule(*loaded)
    return recordings.replay_loaded(*loaded)


def load_selected(target: Target, properties: PropertyName | Sequence[PropertyName]) -> System:
    """Load the target, restricted to `properties` if any are named."""
    return load(target).select(property_names(properties))


def property_names(properties: PropertyName | Sequence[PropertyName]) -> list[str]:
    names = [properties] if isinstance(properties, str) or callable(properties) else properties
    return [property_name(name) for name in names or ()]


def reject_keywords(function: str, names: Sequence[str]) -> None:
    """Raise UsageError for the first of the unknown keywords `names`, if there is one."""
    if not names:
        return
    name = names[0]
    # Parameters and assumptions are keywords of `load`, so point the caller there.
    if name in loader.LOAD_OPTIONS:
        hint = f"write {function}(load(target, {name}=...))"
    elif name in SCOPE_BOUNDS and (function == "check" or name not in HUNT_BOUNDS):
        hint = f"to check every small network, write check({name}=...) without a target"
    elif name == "nodes":
        hint = "to hunt a model on many graphs, write search(model, nodes=...)"
    elif name in (*HUNT_BOUNDS, "regressions"):
        hint = f"to hunt, write search({name}=...) without a target"
    else:
        hint = f"see help(roamcheck.{function})"
    raise UsageError(f"{function}() takes no {name}; {hint}")
