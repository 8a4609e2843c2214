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
"""A number or a range of numbers: `4`, `"2-4"`, `(2, 4)` or `range(2, 5)`."""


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
    """Explore every reachable state, and return a verdict for each property.

    After Ctrl-C, the result holds what was found so far, and `result.stats.interrupted` is set.
    After `seconds`, `result.stats.time_limit` is set instead.

    With `brokers` and no target, this checks a bundled protocol or a variant on every network of
    those sizes, under any number of moves. It then also takes the keywords of `load`, and the
    result also has `scopes` and `findings`.

    Args:
        target: The model, as `load` takes or returns it.
        properties: The properties to check, by name or function. By default, all.
        engine: "tabled" is memoized and compiled, "reference" is simple and slow, and "spark" is
            distributed.
        progress: Is called now and then with the current counts.
        **options: The limits and resources that `EngineOptions` lists, such as `max_states`,
            `seconds`, `deviations` and `strict`. Without a target, also the keywords below.

    Keyword Args:
        brokers (Sizes): How many brokers the networks have.
        subscribers (Sizes): How many subscribers they have.
        filters (Sizes): How many filters there are. Each subscriber may take any of them.
        events (Sizes): How many events are in play at a time.
        kinds (Sequence[str]): The kinds of move, such as "migrate" and "client-move".
        concurrent_moves (int): How many moves may happen between two moments of rest. The default
            is 2.
        pending (int): Instead, allow a move while fewer than this many messages or detections are
            pending.

    Raises:
        TimeoutError: `seconds` ran out before the model was loaded, so there is no result. The
            error is a `RoamcheckError` too.
    """
    keywords: dict[str, Any] = {**options}
    limits = EngineOptions(
        **{key: keywords.pop(key) for key in options if key in EngineKeywords.__annotations__}
    )
    limit = TimeLimit(limits.seconds)
    if target is None:
        from roamcheck.checker.scopes.check import NOT_WITH_SIZES, check_scopes
        from roamcheck.checker.scopes.scopes import load_scopes

        known = {*SCOPE_BOUNDS, *HUNT_BOUNDS, *loader.LOAD_OPTIONS}
        reject_keywords("check", sorted(keywords.keys() - known))
        if engine != "tabled":
            raise UsageError(f"{engine=} {NOT_WITH_SIZES}")
        scopes = limit.run(partial(load_scopes, properties=property_names(properties), **keywords))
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
    """Sample executions of a model that is too large to exhaust, and shrink any that fail.

    Sampling can refute a property, but never proves one. So the result's `ok` is false even without
    a violation. Test a property's `failed` instead.

    With `brokers` and no target, this hunts a bundled protocol or a variant: each run draws a
    network of its own, and goes on until that is at rest. `seconds` alone then allows any number of
    runs, and gives up to half of the time to small networks under any number of moves. The result
    also has `findings`.

    With `nodes`, this hunts a model's function or file: each run passes it a `graph`, as `{name:
    [neighbours]}`. Each of the result's `findings` has the small `graph` that its failure was
    shrunk to.

    Args:
        target: The model, as `load` takes or returns it.
        properties: The properties to check, by name or function. By default, all.
        strategy: What chooses the steps: "hypothesis", "random" or "swarm".
        examples: How many runs to sample. The default is 2,000.
        steps: The most steps of one run. Outside a hunt, the default is 200.
        seed: The seed of the random choices.
        seconds: Stop after this much time.
        first: Stop at the first violation.
        database: A folder in which Hypothesis stores failing runs, to try them first next time. Not
            for a hunt.
        targets: Let Hypothesis steer the runs by the model's measures. A hunt cannot turn it off.
        compare: Search this many states breadth first, to learn the length of the shortest
            counterexample. Not for a hunt.
        progress: Is called now and then with the current counts.
        **hunt: For a hunt, the keywords below and those of `load`.

    Keyword Args:
        nodes (Sizes): How many nodes the graphs of your own model have.
        brokers (Sizes): How many brokers the networks have.
        subscribers (Sizes): How many subscribers they have.
        moves (Sizes): How many moves happen in a run.
        kinds (Sequence[str]): The kinds of move. By default, those that the protocol promises to
            survive.
        regressions (bool): Count only those failures of a variant or mutant that its base survives.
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
        from roamcheck.checker.hunts.networks.search import GraphSearch
        from roamcheck.checker.hunts.networks.system import load_network_hunt

        reject_keywords("search", sorted(hunt.keys() - {*loader.LOAD_OPTIONS}))
        settings: dict[str, Any] = {"strategy": strategy, "max_steps": steps, **hunt}
        names = property_names(properties)
        own = limit.run(
            partial(load_network_hunt, target, nodes=nodes, properties=names, **settings)
        )
        return in_time(limit, lambda: GraphSearch(own, seconds=limit.seconds_left, **limits).run())
    if target is None:
        from roamcheck.checker.hunts.scenarios.system import load_hunt
        from roamcheck.checker.scopes.ladder import run_hunt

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
    """Run the model with random delays, and count the runs that violate each property.

    `check` says whether a violation is possible. This estimates how often it happens.

    Args:
        target: The model, as `load` takes or returns it.
        properties: The properties to count, by name or function. By default, all.
        runs: How many runs to simulate.
        seed: The seed of the random delays.
        timing: The delays and the loss rate. The default is `Timing()`.
        keep_runs: Store every run, so that `result.all_traces()` can yield it.
        progress: Is called with the number of finished runs.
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
    """Compute how likely each property is to be violated, if messages are lost at random.

    `result[name].min` and `.max` are the least and greatest probability over fair schedulers. After
    a limit or Ctrl-C, they are bounds on those.

    Args:
        target: The model, as `load` takes or returns it.
        loss: The probability that a message is lost, or a dict of those with the keys of
            `Network(losses=...)`. It replaces that budget. A list of rates or dicts gives
            `Probabilities`, with a result for each.
        properties: The properties to analyse, by name or function. By default, all.
        max_states: Stop after this many states.
        max_depth: Stop at this depth.
        max_memory: Stop when the states would take more than this many bytes.
        audit: How many steps to repeat on live objects, as in `EngineOptions`.
        progress: Is called now and then with the current counts.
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

    Each combination is explored exhaustively. One with more than `max_states` states also gets a
    random search for each seed. Other keywords select other kinds of job:

    * With `loss`, a job computes what `probability` does, for one combination and one rate.
    * With `brokers` and no target, the sweep is a hunt, as in `search`. Each seed is one run on a
    network of its own, and each shrunk failure adds a row without a seed.
    * With `nodes`, a model's function or file is hunted in the same way, once per combination.
    * With `brokers` and either `concurrent_moves` or `pending`, a job is one scope of `check`.

    Args:
        target: The model, as `load` takes it. It may also be a folder or a list of scenarios.
        params: A list of values for each parameter. Scenarios take "protocol", "readings", "radio",
            "in_flight", "bounce" and "client_links" here. A hunt with `brokers` also takes
            "mutant".
        world: "real", "ideal", or a list of them.
        loss: A loss rate, as in `probability`, or a list of them.
        properties: The properties to check, by name or function. By default, all.
        nodes: How many nodes the graphs of a hunt of your own model have.
        brokers: How many brokers the networks of a hunt or of the scopes have.
        subscribers: How many subscribers they have.
        moves: How many moves happen in a run of a hunt.
        kinds: The kinds of move, such as "migrate" and "client-move".
        regressions: Shrink only those failures of a variant or mutant that its base survives.
        filters: How many filters the scopes have.
        events: How many events are in play at a time in a scope.
        concurrent_moves: In a scope, how many moves may happen between two moments of rest.
        pending: In a scope, allow a move while fewer than this many messages or detections are
            pending.
        max_states: The limit of each exploration. The default is 100,000. Scopes have none by
            default.
        seeds: A count, a `range` or a list. The default is 3, or 10,000 for a hunt, whose seeds
            must be consecutive.
        strategy: That of the random searches, as in `search`. The default is "swarm".
        examples: How many runs each random search samples.
        steps: The most steps of one run. Outside a hunt, the default is 200.
        spark: The session, by default the active one. It is neither stopped nor reconfigured.
        out: A folder or URI for the rows. Without it, they stay in Spark's cache, and an
            interrupted sweep keeps nothing. Use a URI for a large sweep, because a folder that the
            cluster cannot see passes through the driver's memory.
        resume: Continue the sweep that is stored in `out`.
        progress: Is called with a line of text on how far the sweep has come.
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
    """Decide whether logs of real processes are an execution of the model, and check it.

    Args:
        logs: The folder with the nodes' logs.
        target: The model, as `load` takes or returns it. It may be omitted if the folder has a
            `scenario.toml`.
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

    Args:
        trace: The path of the file.
        target: The model, which the trace of a network needs.
        protocol: The variant, which the trace of a variant needs.
        steps_only: Run the same schedule against changed code, without comparing states. This
            returns a `ScheduleResult`, whose `status` says whether the violation remains.

    Raises:
        ReplayMismatch: Without `steps_only`: a step or state differs, or the property is no longer
            violated.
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
