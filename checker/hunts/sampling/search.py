"""Look for violations in random runs of a model, then shrink and replay the failing runs."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import ceil
from pathlib import Path
from random import Random
from time import monotonic

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.refinement import Refinement
from roamcheck.checker.core.results.assembly import (
    failure_of,
    make_result,
    shortest_traces,
    stopped_by,
)
from roamcheck.checker.core.results.early import Announcer, ViolationListener
from roamcheck.checker.core.results.replay import has_real_times
from roamcheck.checker.core.results.result import Discovery, Result
from roamcheck.checker.core.system import ModelBuilder, System, Uses
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.engines import auto
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.executions.shrinking import shrink
from roamcheck.checker.support.interrupts import defer_interrupts, is_interrupt_pending
from roamcheck.checker.support.options import SamplingOptions
from roamcheck.checker.support.storage.filenames import safe_stem
from roamcheck.checker.support.storage.manifests import read_manifest, write_manifest
from roamcheck.checker.support.storage.outputs import claim_folder
from roamcheck.checker.support.winding_up import confirming, hurry_when
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.recorder import NO_RECORDER, PathRecorder
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.unreached import unjudged_deadline_warnings
from roamcheck.checker.verdicts.verdict import LIVENESS_KINDS, Mistimed, Unknown, Violated, path_of
from roamcheck.model.interface import Model, PropertyKind
from roamcheck.model.support import formats
from roamcheck.nodes.guards.barrier import as_callback
from roamcheck.nodes.learned import NOTHING_LEARNED, new_draw_seed
lazy from roamcheck.checker.core.drawn_timers import with_chance_doubted

from . import random_walks
from .evidence import Evidence
from .live_runs import Ending, LiveRuns, Memory, live_runs, sampling_of
from .sampler import NeedsGraph, RunLedger, Sampler, SamplingProgress, StopSampling
from .strategy import Runs
lazy from . import hypothesis_guide

REAL_SHARE = 1 / 16  # the runs that `with_real_draws` adds, per earlier run


def search_system(
    system: System,
    options: SamplingOptions,
    progress: Callable[[SamplingProgress], None] | None = None,
    on_violation: ViolationListener | None = None,
    builder: ModelBuilder | None = None,
) -> Result:
    """Sample executions of the system. After Ctrl-C, the result holds what was found so far.

    Unless `options.compare` is 0, a breadth-first search of up to that many states then determines
    whether each trace is a shortest one. `on_violation` learns of violations while a long search
    goes on, before they are shrunk. Pass the system's `builder` to read its observations later.
    """
    options.validate()
    progress = as_callback(progress)
    builder = builder or system.builder()
    # The protocol cannot run this scenario, so the result has no model and no verdicts.
    if system.why_not_applicable() is not None:
        return make_result(builder, options.strategy, None, {}, Stats(sampling=options))
    if options.database is not None:
        prepare_database(options.database)
    builder.prepare(Uses(widening=True))
    memory = Memory(sampling_of(system.runtime))
    memory.sampling.begin(system, options, on_violation)
    result = None
    try:
        # Ctrl-C may also come during a rebuild, or while the traces are being made.
        with defer_interrupts():
            found = search_with(
                builder, options, memory, progress=progress, on_violation=on_violation
            )
            result = memory.sampling.completed(found)
            if has_wide_draws(builder) and not builder.system.learned.draw_seed:
                result = with_real_draws(result, system, options)
    except KeyboardInterrupt as interrupt:
        if result is None:
            raise
        return stopped_by(result, interrupt)
    return result


def has_wide_draws(builder: ModelBuilder) -> bool:
    """Return whether the builder's nodes have made a draw whose values were not all options."""
    nodes = builder.class_nodes if isinstance(builder, NetworkBuilder) else None
    return nodes is not None and nodes.guards.has_wide_draws


def with_real_draws(result: Result, system: System, options: SamplingOptions) -> Result:
    """Follow runs that have found no failure by runs with real random values.

    Return `result` with their counts, and with the violations of the first that fails. Each has a
    draw seed of its own, and thus needs a new build of the model. So they are few.
    """
    if result.stats.interrupted or any(result[name].failed for name in (*result, NO_EXCEPTION)):
        return result
    builder = system.builder()
    assert isinstance(builder, NetworkBuilder)
    unseeded = builder.system
    rng = Random(f"draws {options.seed}")
    strategy = "random" if options.strategy == "random" else "swarm"
    one_run = replace(options, strategy=strategy, examples=1, database=None, deviates=False)
    stats = result.stats
    began = monotonic() - stats.seconds
    for _ in range(ceil(stats.examples * REAL_SHARE)):
        if options.seconds is not None and stats.seconds >= options.seconds:
            break
        seed = new_draw_seed(rng)
        builder.system = unseeded.with_learned(NOTHING_LEARNED.with_draw_seed(seed))
        builder.discard_model()
        real = search_system(system, replace(one_run, seed=seed, compare=0), builder=builder)
        stats = replace(
            stats,
            examples=stats.examples + real.stats.examples,
            transitions=stats.transitions + real.stats.transitions,
            interrupted=real.stats.interrupted,
            seconds=monotonic() - began,
        )
        violated = {
            name: replace(prop, discovery=replace(prop.discovery, example=stats.examples))
            for name, prop in real.properties.items()
            if isinstance(prop.verdict, Violated) and prop.discovery
        }
        if violated or real.disagreements:
            properties = {**result.properties, **violated}
            return replace(real, properties=properties, stats=stats, engine=result.engine)
        if stats.interrupted:
            break
    return replace(result, stats=stats)


def search_with(
    builder: ModelBuilder,
    options: SamplingOptions,
    memory: Memory,
    graph_of: Callable[[Model], LazyGraph] | None = None,
    progress: Callable[[SamplingProgress], None] | None = None,
    on_violation: ViolationListener | None = None,
) -> Result:
    """Sample runs with a prepared `builder`. `graph_of` may supply an empty graph per model."""
    refinement = Refinement(builder)
    announcer = None
    if on_violation is not None:
        recorder = PathRecorder(on_unconfirmed=on_violation)
        announcer = Announcer(builder, recorder, on_violation, options.strategy, options.seed)
    start_time = monotonic()
    search = partial(search_model, builder, options, progress, announcer, memory, start_time)

    def attempt(model: Model) -> Result:
        stop_at = decisive_properties(builder.system, model) if options.first else frozenset()
        while True:
            result = search(model, None if graph_of is None else graph_of(model), stop_at)
            is_late = options.seconds is not None and result.stats.seconds >= options.seconds
            if is_late or result.stats.interrupted or any(result[name].failed for name in stop_at):
                break
            if (scale := refinement.next_scale(result)) is not None:
                refinement.restart(scale, result)
            # A `Mistimed` counterexample exists only because durations were rounded. So search
            # again, and no longer stop when its property fails.
            mistimed = {name for name in stop_at if isinstance(result[name].verdict, Mistimed)}
            if not mistimed:
                break
            stop_at -= mistimed
        return refinement.completed(result)

    # `with_model` passes the model to the function, and repeats the call if it must be rebuilt.
    result = builder.with_model(attempt)
    if any(trace.loop_start is not None for trace in result.traces.values()):
        result = with_chance_doubted(result)
    traces = {name: trace for name, trace in result.traces.items() if not result[name].suspected}
    max_states = options.compare
    if max_states is None:
        is_late = options.seconds is not None and monotonic() >= start_time + options.seconds
        max_states = memory.sampling.compared_states(is_late)
        if builder.system.learned.has_common_clock:  # with a common clock, states never repeat
            max_states = 0
    if result.stats.interrupted or not traces or not max_states:
        return result
    lengths = builder.with_model(partial(shortest_lengths, builder, traces, max_states))
    properties = dict(result.properties)
    for name, prop in result.properties.items():
        if name in lengths and prop.discovery and prop.trace:
            discovery = replace(prop.discovery, shortest=lengths[name])
            properties[name] = replace(
                prop, discovery=discovery, shortest=prop.trace.unfolded.length <= lengths[name]
            )
    return replace(result, properties=properties)


def decisive_properties(system: System, model: Model) -> frozenset[str]:
    """Return the required or selected properties, whose violation makes the search fail.

    Reachability goals are left out.
    """
    names = [prop.name for prop in model.properties if prop.kind is not PropertyKind.REACHABILITY]
    required = [name for name in names if system.is_required(name) or name in system.selected]
    return frozenset([*required, NO_EXCEPTION])


def search_model(
    builder: ModelBuilder,
    options: SamplingOptions,
    progress: Callable[[SamplingProgress], None] | None,
    announcer: Announcer | None,
    memory: Memory,
    start_time: float,
    model: Model,
    graph: LazyGraph | None,
    stop_at: frozenset[str],
) -> Result:
    """Sample one build of the system's model, and shrink the counterexamples.

    The model is built again when a step reveals behaviour that it lacks. `start_time` is the
    `monotonic()` time at which the first attempt began.
    """
    if announcer is not None:
        announcer.recorder.listener = partial(announcer.announce, model)
    sampler = Sampler(
        model,
        measures=builder.measures(),
        examples=options.examples,
        max_steps=options.max_steps,
        seconds=options.seconds,
        observe=progress,
        recorder=NO_RECORDER if announcer is None else announcer.recorder,
        graph=graph,
        stop_at=stop_at,
    )
    sampler.start_time = start_time  # the time limit includes attempts before a rebuild
    if options.has_gate:
        sampler.evidence = Evidence()
    live = live_runs(builder, sampler, memory)
    interrupted = run_strategy(
        sampler,
        options,
        options.database and options.database / safe_stem(builder.system.trace_files.database_name),
        live,
    )
    ending = Ending() if live is None else live.finish()
    # Without measures there was nothing to maximize, so the report must not claim targets.
    options = options if sampler.measures else replace(options, targets=False)
    seconds = sampler.elapsed  # without shrinking

    def is_late() -> bool:
        return options.seconds is not None and sampler.elapsed >= options.seconds

    publish = sampler.recorder.publish  # the last run's violation is still unannounced
    verdicts = {}
    for index, name in sampler.names.items():
        if name in sampler.counterexamples:
            found = sampler.counterexamples[name].counterexample
            is_real = partial(has_real_times, builder.system, model, name)
            # Always shrink a path that needs rounded durations. A shorter path may also be possible
            # with the exact durations.
            if name not in ending.shrunk and (options.shrinks or not is_real(found)):
                publish()
                with confirming(), hurry_when(is_late):
                    found = shrink(sampler.graph, index, found, is_real=is_real, on_pause=publish)
            verdicts[name] = Violated(found)
    undecided = {p.name: sampler.verdict(i, str(options)) for i, p in enumerate(model.properties)}
    undecided |= {name: Unknown(why) for name, why in sampler.disagreements.items()}
    undecided |= ending.unconfirmed
    stats = Stats(
        states=len(sampler.graph.nodes),
        transitions=sampler.steps,
        depth=sampler.max_depth,
        complete=False,
        interrupted=interrupted or ending.is_interrupted or is_interrupt_pending(),
        seconds=seconds,
        examples=sampler.run_count,
        live_examples=sampler.live_runs,
        sampling=options,
        evidence=sampler.evidence,
    )
    result = make_result(builder, options.strategy, model, {**undecided, **verdicts}, stats)
    if live is not None:
        unrefuted = (prop for prop in model.properties if prop.name not in verdicts)
        unjudged = unjudged_deadline_warnings(unrefuted, "a search of programs")
        result = replace(result, warnings=(*result.warnings, *unjudged))
    return with_discoveries(result, sampler)


def with_discoveries(result: Result, ledger: RunLedger) -> Result:
    """Add to the result each trace's run number and original length, and any failed replays."""
    discoveries = {
        name: replace(result[name], discovery=Discovery(hit.example, hit.found_length))
        for name, hit in ledger.counterexamples.items()
        if name in result.traces
    }
    unconfirmed = [f"{name}: {why}" for name, why in ledger.disagreements.items()]
    return replace(
        result,
        properties={**result.properties, **discoveries},
        disagreements=(*result.disagreements, *unconfirmed),
    )


def prepare_database(folder: Path) -> None:
    """Check the format marker of an example database, or add it. Raises FileError."""
    claim_folder(folder)
    path = folder / "roamcheck-database.json"
    if read_manifest(path, formats.DATABASE) is None:
        write_manifest(path, {"format": formats.DATABASE})


def run_strategy(
    sampler: Sampler,
    options: SamplingOptions,
    database: Path | None = None,
    live: LiveRuns | None = None,
) -> bool:
    """Sample until the budget is spent, and return whether the search was interrupted.

    With `live`, runs use ordinary node objects until `NeedsGraph` switches to the state graph.
    """

    def sample(live: LiveRuns | None) -> None:
        seed = options.seed
        runs = Runs(sampler, live, options.targets)
        if database is not None:
            runs.use_database(database)
        if options.strategy == "hypothesis":
            hypothesis_guide.guided(runs, seed)
        elif options.strategy == "swarm":
            random_walks.swarm(runs, seed)
        else:
            random_walks.uniform(runs, seed)

    try:
        with suppress(StopSampling), defer_interrupts():
            try:
                sample(live)
            except NeedsGraph:
                sampler.graph_from = sampler.run_count
                sample(None)
    except StopSampling:
        pass  # the normal end, or an error that is kept in `sampler.error`
    except KeyboardInterrupt:
        return True
    if sampler.error is not None:
        raise sampler.error
    return False


def shortest_lengths(
    builder: ModelBuilder, traces: Mapping[str, Trace], max_states: int, model: Model
) -> dict[str, int]:
    """Return the minimum trace lengths that a bounded breadth-first search can establish."""
    model = replace(model, properties=tuple(p for p in model.properties if p.name in traces))
    # Search one level past the longest trace, to see which states there are quiescent. Only a
    # liveness cycle may need deeper states.
    has_liveness = any(prop.kind in LIVENESS_KINDS for prop in model.properties)
    max_depth = (
        None if has_liveness else max(trace.unfolded.length for trace in traces.values()) + 1
    )
    exploration = auto.explore(
        model, max_states=max_states, max_depth=max_depth, context=builder.context
    )
    paths = {
        name: path_of(exploration.verdicts[name]) for name in shortest_traces(model, exploration)
    }
    # A handler's exception has no entry among the verdicts.
    paths[NO_EXCEPTION] = failure_of(model, exploration)
    return {name: path.length for name, path in paths.items() if path is not None}
