"""Plans a sweep of models that users write in Python.

There is one job for each model, combination of parameter values and world.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass, field
from functools import partial
from io import StringIO
from itertools import product
from typing import NamedTuple

from roamcheck.checker.core.checkpoints import library_inputs
from roamcheck.checker.core.live.known_states import GRACE_STATES
from roamcheck.checker.core.loading.factories import as_params
from roamcheck.checker.core.loading.libraries import require_libraries
from roamcheck.checker.core.networks.system import NetworkSystem, unchecked_lines
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import System
from roamcheck.checker.hunts.sampling.live_runs import sampling_of
from roamcheck.checker.loader import Target
from roamcheck.checker.shipping import ShippedTarget, ship
from roamcheck.checker.stored.sweeps.names import name_inputs
from roamcheck.checker.support.forks import ForkedFunction, ProcessDiedError, may_fork_unasked
from roamcheck.checker.support.options import SamplingOptions
from roamcheck.checker.support.storage.resume import SOURCES
from roamcheck.checker.sweeps.jobs import Job, JobList, signature
from roamcheck.checker.sweeps.schema import JobRow, Row
from roamcheck.model.rubric import Rubric, rubric_of
from roamcheck.nodes.errors import ModelError, RoamcheckError
lazy from roamcheck.checker.families.networks.system import hunt_of
lazy from roamcheck.checker.hunts.networks.coverage.costs import measure_costs

from .grid import Combination
from .kept_models import KeepingBuilder
from .rows import JobChecker, JobLimits, exception_columns
from .several import (
    compared_properties,
    joint_inputs,
    naming_errors,
    rubric_column,
    titled,
    titles_of,
)
from .sweep import NETWORK, SweepPlan
from .warm import WarmSearch

MAX_SAMPLE_ERRORS = 3
MAX_SAMPLE_DEATHS = 100
# The network sizes at which message costs are measured. They are fixed, since a check has no
# `--nodes`. The papers go up to 32 brokers.
COST_SIZES = range(2, 33)


class NetworkSearch(WarmSearch):
    builder: KeepingBuilder

    def search(self, options: SamplingOptions) -> Result | None:
        result = super().search(options)
        executors = self.memory.executors or {}
        # Repeat the search with empty caches if earlier seeds may have affected its result. They
        # can if a node state was missing from an executor's cache. The executor then rebuilds the
        # state by replaying inputs, and after too many replays it runs nodes differently.
        objects = (executor.objects for executor in executors.values())
        if any(each.repeated_inputs or len(each.states) >= GRACE_STATES for each in objects):
            self.memory.executors = None
            result = super().search(options)
        return None if self.builder.may_hide_warning() else result


class SweptModel(NamedTuple):
    target: ShippedTarget
    name: str
    place: str
    title: str


@dataclass(frozen=True)
class NetworkChecker(JobChecker):
    """Runs jobs whose payload is a combination, a world and the index of a model."""

    models: Sequence[SweptModel]
    properties: tuple[str, ...]
    libraries: dict[str, str] = field(default_factory=dict)
    late_start_note: str = ""  # warns that sampling may start only after hours

    def reduces(self, system: System) -> bool:
        """Keep the state counts of a grid comparable, unless it takes zones to finish."""
        return isinstance(system, NetworkSystem) and system.network.latency is not None

    def identify(self, job: Job) -> JobRow:
        """Return the columns that name the job's model, parameter values and world."""
        combination, world, index = job.payload
        model = self.models[index]
        label = " ".join(f"{name}={value}" for name, value in combination.items())
        names: JobRow = {"place": model.place, "network": model.name}
        names |= {"params": combination, "label": label, "world": world}
        return titled(names, model.title) if len(self.models) > 1 else names

    def __call__(self, job: Job) -> JobRow:
        row = super().__call__(job)
        if len(self.models) == 1 or row["outcome"] == "error":
            return row
        for trace in row["traces"]:  # two models' functions may have the same name
            trace["cause"] = signature(row["network"], trace["cause"])
        if job.seed is not None:
            return row
        try:
            system = self.load(job)
            assert isinstance(system, NetworkSystem)
            cost = self.cost(job, system.network) if isinstance(system.network, Rubric) else None
            return row | {"rubric": rubric_column(system, cost)}
        except Exception as error:
            return row | exception_columns(error)

    def cost(self, job: Job, rubric: Rubric) -> Row | None:
        combination, world, index = job.payload
        target, context = self.models[index].target.unpack()
        of_graph = rubric.graph_parameters()
        params = as_params({k: v for k, v in combination.items() if k not in of_graph})
        try:
            hunt = hunt_of(
                target, COST_SIZES, (), "that", import_context=context, params=params, world=world
            )
        except RoamcheckError as error:
            return {"error": str(error)}
        return measure_costs(hunt)

    def load(self, job: Job) -> System:
        """Load the model with the job's parameter values and world ("real", "ideal" or None).

        Raises ModelError if this process has other versions of the model's libraries than the
        driver.
        """
        combination, world, index = job.payload
        target = self.models[index].target
        system = load_combination(target, combination, world, self.properties, self.libraries)
        if len(self.models) > 1 and isinstance(system, NetworkSystem):
            weaker = [
                c.milder[0] for c in rubric_of(system.network).criteria().values() if c.milder
            ]
            return system.select(compared_properties(system, weaker))
        return system

    def warm_search(self, system: System) -> WarmSearch | None:
        assert isinstance(system, NetworkSystem)
        can_keep = sampling_of(system.runtime).can_keep_models(system)
        return NetworkSearch(KeepingBuilder(system)) if can_keep else None

    def columns(self, result: Result) -> JobRow:
        return super().columns(result) | {"world": result.system.world}


def plan_network(
    targets: Sequence[Target],
    combinations: Sequence[Combination],
    limits: JobLimits,
    worlds: Sequence[str] = (),
    properties: Sequence[str] = (),
) -> SweepPlan:
    """Return the plan of a sweep over the models' present code. Raises UsageError and ModelError.

    The plan has a job for each of `combinations` in each of `worlds` (empty: the model's own
    world). `properties` names the properties to check, and empty means all.
    """
    limits.validate()
    titles = titles_of(targets)
    models = []
    systems = []
    inputs = []
    notes = []
    libraries: dict[str, str] = {}
    late_start_note = ""
    for target, title in zip(targets, titles, strict=True):
        with naming_errors(target, targets):
            shipped = ship(target, combinations)
            system = load_sample(shipped, combinations, worlds[0] if worlds else None)
            system = system.select(properties)
            own_inputs, own_libraries = model_inputs(system, shipped, worlds)
        models.append(SweptModel(shipped, system.name, system.file or system.name, title))
        systems.append(system)
        inputs.append(own_inputs)
        if isinstance(system, NetworkSystem):
            notes += unchecked_lines(system.file, system.unchecked_networks)
        libraries |= own_libraries
        late_start_note = late_start_note or sampling_of(system.runtime).late_start_note
    asked = {
        **joint_inputs(titles, inputs),
        **name_inputs(systems),
        "--max-states": limits.max_states,
        "--strategy": limits.strategy,
        "--examples": limits.examples,
        "--steps": limits.max_steps,
    }
    checker = NetworkChecker(
        limits=limits,
        models=models,
        properties=system.selected,
        libraries=libraries,
        late_start_note=late_start_note,
    )
    digest = signature(
        asked | {"--world": []}
    )  # a key has only its own world, so more can be added
    jobs = JobList(grid_jobs(digest, combinations, worlds, len(models)))
    return SweepPlan(
        kind=NETWORK, asked=asked, jobs=jobs, limits=limits, execute=checker, notes=notes
    )


def ship_combination(
    target: Target, combination: Combination, worlds: Sequence[str], properties: Sequence[str]
) -> tuple[Callable[[], System], dict[str, object]]:
    """Return a picklable loader of one configuration, and the inputs that its results depend on."""
    world = worlds[0] if worlds else None
    shipped = ship(target, [combination])
    system = load_sample(shipped, [combination], world).select(properties)
    inputs, libraries = model_inputs(system, shipped, worlds[:1])
    load = partial(load_combination, shipped, combination, world, system.selected, libraries)
    return load, {**inputs, "--set": combination}


def load_combination(
    target: ShippedTarget,
    combination: Combination,
    world: str | None,
    properties: Sequence[str],
    libraries: dict[str, str],
) -> System:
    require_libraries(libraries)
    return target.load(params=as_params(combination), world=world).select(properties)


def model_inputs(
    system: System, shipped: ShippedTarget, worlds: Sequence[str]
) -> tuple[dict[str, object], dict[str, str]]:
    """Return what a model's results depend on, and the hashes of its libraries."""
    builder = system.builder()
    if system.selected:
        builder.with_model(lambda _: None)  # reports a misspelt property before any work
    # Only a network with class nodes (blueprints) records the libraries that it uses.
    elif isinstance(system, NetworkSystem) and system.network.blueprints():
        with suppress(ModelError):  # the combination's job will report the error
            builder.with_model(lambda _: None)  # finds the libraries
    # `--resume` compares these inputs with the stored inputs.
    inputs: dict[str, object] = {
        "network": system.name,
        SOURCES: system.sources(),
        "checksum of the model's code and data": shipped.digest,
        **library_inputs(builder),
        "--world": sorted(worlds),
        "--property": sorted(system.selected),
    }
    return inputs, builder.library_hashes()


def load_sample(
    target: ShippedTarget, combinations: Sequence[Combination], world: str | None
) -> System:
    """Load the model with one sample combination, to test that it loads at all, and return it.

    The first, middle and last combinations are tried. If all three fail, the model itself is at
    fault, and the first error is raised. A combination is skipped if it kills a forked trial
    process.
    """

    def load(index: int) -> System:
        return target.load(params=as_params(combinations[index]), world=world)

    def rehearse(index: int) -> None:
        logging.disable()  # the real load reports everything
        with suppress(Exception), redirect_stdout(StringIO()), redirect_stderr(StringIO()):
            load(index).builder().with_model(lambda _: None)

    errors: list[ModelError] = []
    deaths: list[str] = []
    count = len(combinations)
    for index in dict.fromkeys([0, count // 2, count - 1, *range(count)]):
        try:
            if may_fork_unasked():
                with closing(ForkedFunction(rehearse)) as rehearsal:
                    rehearsal(index)
            return load(index)
        except ProcessDiedError as death:
            deaths.append(str(death))
        except ModelError as error:
            errors.append(error)
        if len(errors) == MAX_SAMPLE_ERRORS or len(deaths) == MAX_SAMPLE_DEATHS:
            break
    if errors:
        raise errors[0]
    raise ModelError(f"the process that built the model {deaths[0]}; check it alone to see why")


def grid_jobs(
    digest: str, combinations: Sequence[Combination], worlds: Sequence[str | None], models: int
) -> Iterator[Job]:
    """Yield a job for each distinct combination, world and model.

    A world of None is the model's own. `digest` is a hash of the models and the sweep's options,
    and is part of each job's key.
    """
    keys: set[str] = set()
    for combination, world, index in product(combinations, worlds or [None], range(models)):
        parts = digest, combination, world
        key = signature(*parts, index) if index else signature(*parts)
        if key not in keys:
            # Jobs are numbered from 0, without gaps for the duplicates.
            yield Job(key, number=len(keys), payload=(combination, world, index))
            keys.add(key)
