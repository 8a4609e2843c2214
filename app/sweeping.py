"""The implementation of `roamcheck.sweep`, which needs the `spark` extra."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any

from roamcheck.checker import loader
from roamcheck.checker.cluster.actions import spark_errors
from roamcheck.checker.cluster.session import active_session, spark_session
from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.support.options import (
    HUNT_BOUNDS,
    OVERLAP_BOUNDS,
    require_choice,
    require_integer,
)
from roamcheck.checker.core.system.system import System
from roamcheck.checker.pubsub.radio import Radio, parse_radio
from roamcheck.checker.pubsub.variants.variant import Variant, resolve
from roamcheck.checker.sweeps.cluster_stores import CachedStore
from roamcheck.checker.sweeps.grid import as_axis, expand_values, from_numpy
from roamcheck.checker.sweeps.jobs import signature
from roamcheck.checker.sweeps.networks import plan_network
from roamcheck.checker.sweeps.pipeline import ProgressCallback
from roamcheck.checker.sweeps.rows import JobLimits
from roamcheck.checker.sweeps.scenarios.jobs import Axes, Source, plan_scenarios
from roamcheck.checker.sweeps.scenarios.sources import load_sources
from roamcheck.checker.sweeps.seeds import MAX_LISTED_SEEDS, Seeds, seed_ranges, validate_seeds
from roamcheck.checker.sweeps.storage import open_store
from roamcheck.checker.sweeps.sweep import Plan, run_sweep
from roamcheck.model.scenario import ASSUMPTIONS, WORLDS, Scenario
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.readings import NAMED_SETS

if TYPE_CHECKING:
    from roamcheck.checker.sweeps.frames import DataFrame, SparkSession

DEFAULT_SEEDS = range(3)  # of `roamcheck.sweep`
MAX_RECORDED_SEEDS = 1_000
# By parameter of a scenario: its field of Axes, and its values.
SCENARIO_AXES: dict[str, tuple[str, Iterable[str]]] = {
    "readings": ("readings", NAMED_SETS),
    "in_flight": ("in_flight", ASSUMPTIONS["in-flight"]),
    "bounce": ("bounce", ASSUMPTIONS["bounce"]),
    "client_links": ("client_links", ASSUMPTIONS["client-links"]),
}


def as_seeds(seeds: int | Iterable[int]) -> Seeds:
    """Return the seeds that a collection lists, or the first `seeds` if it is a number."""
    if isinstance(seeds, range):
        return seeds
    if isinstance(seeds, Iterable):
        # One too many is enough to be refused.
        return tuple(map(from_numpy, islice(seeds, MAX_LISTED_SEEDS + 1)))
    require_integer("seeds", seeds, 0)
    return range(seeds or 0)


def describe_seeds(seeds: Seeds) -> dict[str, object]:
    """Return the manifest's entries for the seeds: a list, or for many what the command records."""
    validate_seeds(seeds)
    if len(seeds) <= MAX_RECORDED_SEEDS:
        return {"seeds": [*seeds]}
    ranges = seed_ranges(seeds)
    entries: dict[str, object] = {"seeds": sum(map(len, ranges)), "seed": ranges[0].start}
    if len(ranges) > 1:
        entries["checksum of the seeds"] = signature(*map(str, ranges))
    return entries


def make_plan(
    target: Any,
    *,
    params: object,
    world: object,
    properties: Sequence[str],
    max_states: int | None,
    examples: int,
    sampling: Mapping[str, Any],
    bounds: Mapping[str, Any],
    loss: object,
) -> Plan:
    """Return the plan for one Python model, for any number of scenarios, for a hunt or for scopes.

    A plan lists the jobs of a sweep: one for each combination of the values in `params`. `world`
    names one or more sets of network assumptions. `sampling` has the other fields of `JobLimits`,
    and `bounds` the sizes and bounds, as far as the user has passed them. The arguments are
    validated here. With `loss`, the jobs compute probabilities.
    """
    limits = replace(JobLimits(seeds=DEFAULT_SEEDS, examples=examples), **sampling)
    if max_states is not None:
        limits = replace(limits, max_states=max_states)
    losses = [] if loss is None else as_axis("loss", loss)
    if losses and limits != JobLimits(limits.max_states, seeds=DEFAULT_SEEDS):
        raise UsageError("seeds, strategy, examples and steps do not apply with loss")
    if not isinstance(params, Mapping):
        raise UsageError(f"params must map names to lists of values, got {params!r}")
    worlds = [] if world is None else as_axis("world", world)
    for name in worlds:
        require_choice("world", name, tuple(WORLDS))
    # A world of None stands for each scenario's own setting.
    axes = Axes(worlds=(*worlds,) or (None,), properties=(*properties,))
    if "nodes" in bounds:
        from roamcheck.checker.sweeps.hunts.networks import plan_network_hunts  # slow to import

        if extra := sorted(bounds.keys() - {"nodes"}):
            raise UsageError(f"{extra[0]} is for the bundled protocols, and not for nodes")
        require_one_run_per_seed(limits, losses)
        own = {**sampling, **bounds, "properties": properties}
        return plan_network_hunts(
            target, expand_values(params), worlds, own.pop("seeds", None), own
        )
    if target is None and bounds.keys() & OVERLAP_BOUNDS:
        if losses or sampling or examples != JobLimits().examples:
            raise UsageError("loss, seeds, strategy, examples and steps do not apply to scopes")
        if "regressions" in bounds:
            raise UsageError("regressions applies only to a hunt, not to scopes")
        return scope_plan(axes, params, max_states, bounds)
    if extra := sorted(bounds.keys() - {*HUNT_BOUNDS, "regressions"}):
        raise UsageError(f"{extra[0]} applies only with concurrent_moves or pending, and no target")
    if target is None:
        require_one_run_per_seed(limits, losses)
        return hunt_plan(axes, params, **sampling, **bounds)
    if bounds:
        raise UsageError(f"{min(bounds)} applies only to a hunt, which has no target")
    targets = [os.fspath(t) if isinstance(t, os.PathLike) else t for t in as_axis("target", target)]
    # A loaded model or a Python one is swept over its own parameters. For scenarios, `params`
    # instead selects protocols and network assumptions.
    if any(isinstance(item, System) or loader.takes_params(item) for item in targets):
        if len(targets) > 1:
            raise UsageError("a Python or loaded model must be the only target of a sweep")
        plan = plan_network(
            targets[0], expand_values(params), limits=limits, worlds=worlds, properties=properties
        )
        return plan.at_losses(losses)
    axes = replace(axes, **scenario_axes(params, partial(parse_radio, has_rates=bool(losses))))
    sources = (source for item in targets for source in scenario_sources(item))
    # Recorded with the results.
    names = tuple(p.name if isinstance(p, Variant) else p for p in axes.protocols)
    asked = asdict(replace(axes, protocols=names)) | asdict(replace(limits, seeds=()))
    asked |= describe_seeds(limits.seeds)
    return plan_scenarios(sources, axes, limits, asked).at_losses(losses)


def require_one_run_per_seed(limits: JobLimits, losses: Sequence[object]) -> None:
    if losses or JobLimits(limits.max_states, examples=limits.examples) != JobLimits():
        raise UsageError("loss, max_states and examples do not apply to a hunt")


def hunt_plan(
    axes: Axes, params: Mapping[str, object], seeds: Seeds | None = None, **bounds: object
) -> Plan:
    from roamcheck.checker.sweeps.hunts.plan import plan_hunts  # slow to import
    from roamcheck.simulator.radio.frames import message_size

    return plan_hunts(*axes_and_mutants(axes, params, parse_radio), seeds, bounds, message_size)


def scope_plan(
    axes: Axes, params: Mapping[str, object], max_states: int | None, bounds: Mapping[str, Any]
) -> Plan:
    from roamcheck.checker.sweeps.scopes import parse_scope_radio, plan_scopes  # slow to import

    return plan_scopes(*axes_and_mutants(axes, params, parse_scope_radio), max_states, bounds)


def axes_and_mutants(
    axes: Axes, params: Mapping[str, object], read_radio: Callable[[str], Radio]
) -> tuple[Axes, list[str | None]]:
    params = dict(params)
    mutants = as_axis("mutant", params.pop("mutant", None))
    return replace(axes, **scenario_axes(params, read_radio)), mutants


def scenario_axes(
    params: Mapping[str, object], read_radio: Callable[[str], Radio]
) -> dict[str, Any]:
    """Return the fields of `Axes` that `params` sets. Raises UsageError for an unknown value."""
    axes: dict[str, Any] = {}
    for name, values in params.items():
        require_choice("a parameter of a scenario", name, ("protocol", *SCENARIO_AXES, "radio"))
        axis = tuple(as_axis(name, values))
        # Its values, such as "silent:2", include a count, so they are parsed and not looked up.
        if name == "radio":
            axes["radios"] = tuple(read_radio(str(value)) for value in axis)
            continue
        if name == "protocol":
            axes["protocols"] = tuple(map(resolve, axis))
            continue
        field, choices = SCENARIO_AXES[name]
        for value in axis:
            require_choice(name, value, tuple(choices))
        axes[field] = axis
    return axes


def scenario_sources(target: object) -> Iterable[Source]:
    """Return the scenarios that a `Scenario`, a path or a bundled name stands for."""
    if isinstance(target, Scenario):
        return [Source(target.name, target)]
    if not isinstance(target, str):
        raise UsageError(f"expected a Network, a file or a scenario name, got {target!r}")
    return load_sources([target])


def sweep_to_frame(
    plan: Plan,
    spark: SparkSession | None,
    out: str | os.PathLike[str] | None,
    resume: bool,
    on_progress: ProgressCallback,
) -> DataFrame:
    """Run the plan on the caller's session, and return the DataFrame of its rows.

    The rows are stored in the folder `out`, or else cached on the executors. With `resume`, jobs
    that are already in `out` are skipped.
    """
    if resume and out is None:
        raise UsageError("resume needs a folder: name it with out=...")
    if spark is None and (spark := active_session()) is None:
        raise UsageError(
            "sweep() needs a SparkSession: pass spark=SparkSession.builder.getOrCreate()"
        )
    with spark_session(session=spark) as session:
        if out is not None:
            store = open_store(out, session)
            run_sweep(plan, store, resume, on_progress)
            with spark_errors():
                return store.frame()
        cache = CachedStore(session)
        try:
            run_sweep(plan, cache, resume, on_progress)
            return cache.merge()
        finally:
            with suppress(FileError):  # the session may have failed
                cache.release()  # drops the cached waves, but not the merged result
