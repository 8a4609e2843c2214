"""Run the engine of a given name with `EngineOptions`, and tie its checkpoint to the model."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias

from roamcheck.model.interface import Model, PropertyKind
from roamcheck.nodes.errors import RebuildModel, UsageError

from .engines import auto
from .engines.memoized import engine as memoized
from .search import reference
from .storage.files import FileError
from .storage.scratch import exclusive
from .storage.sources import version
from .support.options import EngineOptions
from .system.system import ModelBuilder
from .verdicts import vacuity
from .verdicts.failures import NO_EXCEPTION
from .verdicts.verdict import RECURRENCE_KINDS, Exploration, Progress, StepFailed

if TYPE_CHECKING:
    from roamcheck.checker.spark.engine import SparkOptions

LOG = logging.getLogger("roamcheck")
Observer: TypeAlias = Callable[[Progress], None]
Engine: TypeAlias = Callable[..., Exploration]
BRANCHING = "branch limits"
PROBE_STATES = 2_000  # explored on the driver before Spark starts


@contextmanager
def engine_resources(
    builder: ModelBuilder, name: str, options: EngineOptions
) -> Iterator[dict[str, Any]]:
    """Yield extra keyword arguments for the engine `name`: an open cluster for Spark, else none.

    A search restarts whenever `builder` has to recompile the model. The cluster stays open across
    those restarts.
    """
    if name != "spark":
        yield {}
        return
    from roamcheck.checker.spark.engine import open_cluster

    where = spark_options(options)
    # A model allows each step a limited number of outcomes, and is recompiled if a step has more.
    # A short search in this process raises those limits in `builder` before Spark starts, since a
    # restart costs more there. A stored checkpoint already records the limits to use.
    if checkpoint_file(options) is None:
        builder.with_model(partial(probe_branching, options))
    with open_cluster(where) as cluster:
        yield {"cluster": cluster}


def probe_branching(options: EngineOptions, model: Model) -> None:
    """Raise RebuildModel if a network's first states need it; a restart on Spark costs more.

    A model is rebuilt when, for example, a step has more outcomes than it allows for. A scenario is
    not probed.
    """
    if model.is_scenario:
        return
    limit = min(PROBE_STATES, options.max_states or PROBE_STATES)
    search = memoized.MemoizedSearch(model, limit, options.max_depth, options.first)
    try:
        with suppress(reference.StopSearch):
            search.run(None)
    except StepFailed as failed:
        if isinstance(failed.cause, RebuildModel):
            raise failed.cause from None


def explore(
    builder: ModelBuilder,
    model: Model,
    name: str,
    options: EngineOptions,
    progress: Observer | None,
    **resources: Any,
) -> Exploration:
    """Explore `model`, the latest one of `builder`, with the engine `name`."""
    # With `first`, a search that has only reachability goals ends once all are reached. If the user
    # also selected `no_exception`, it must go on looking for a handler that raises.
    awaits_exception = NO_EXCEPTION in builder.system.selected and all(
        prop.kind is PropertyKind.REACHABILITY for prop in model.properties
    )
    engine = partial(
        ENGINES[name](builder, model, options),
        max_states=options.max_states,
        max_depth=options.max_depth,
        first=options.first and not awaits_exception,
        observe=progress,
        **resources,
    )
    if (symmetric := builder.symmetric_model(model)) is not None:
        from .engines.symmetry.reduction import as_reduced

        # `symmetric` is the model prepared for symmetry reduction. `as_reduced` labels the result.
        return as_reduced(engine(symmetric, reduce=False), symmetric)  # no partial-order reduction
    # A scenario is also tested for vacuous properties.
    return vacuity.explore_with_vacuity(engine, model) if model.is_scenario else engine(model)


def reference_engine(builder: ModelBuilder, model: Model, options: EngineOptions) -> Engine:
    return reference.explore


def tabled_engine(builder: ModelBuilder, model: Model, options: EngineOptions) -> Engine:
    """Return the default engine (memoized, then compiled) with its options bound."""
    reduce = options.reduce and not options.debug
    checkpoint = None
    # Recurrence properties are checked only in Python, which ignores these options.
    if recurrent := [prop.name for prop in model.properties if prop.kind in RECURRENCE_KINDS]:
        for flag in options.kernel_flags():
            problem = f"{flag} has no effect when {recurrent[0]} is checked"
            if not options.warn_only:
                raise UsageError(problem)
            LOG.warning("warning: %s", problem)
    elif options.checkpoint is not None:
        from .engines.compiled.storage.checkpoint import Checkpoint  # loads numpy
        from .networks.observations import Observations

        is_reduced = reduce and model.is_scenario  # the kernels reduce only scenarios
        inputs = checkpoint_inputs(builder, model, is_reduced, options.fingerprint_bits)
        checkpoint = Checkpoint(
            Path(options.checkpoint), inputs, options.resume, Observations(model, builder)
        )
    return partial(auto.explore, options=replace(options, reduce=reduce), checkpoint=checkpoint)


def spark_engine(builder: ModelBuilder, model: Model, options: EngineOptions) -> Engine:
    """Return the Spark engine, bound to its options and to the executors' model factory."""
    from roamcheck.checker.spark import engine as spark
    from roamcheck.checker.spark.replica import shipped_factory

    where = replace(
        spark_options(options), identity=checkpoint_inputs(builder, model, reduce=False, bits=64)
    )
    factory = shipped_factory(builder)
    return partial(spark.explore, model_factory=factory, builder=builder, options=where)


def spark_options(options: EngineOptions) -> SparkOptions:
    """Return the Spark engine's options. A resumed search keeps its number of partitions."""
    from roamcheck.checker.spark.engine import SparkOptions

    if "://" in str(options.checkpoint):
        raise UsageError(f"--checkpoint {options.checkpoint}: expected a mounted folder, not a URI")
    folder = None if options.checkpoint is None else Path(options.checkpoint)
    partitions = options.partitions or stored_checkpoint(options).get("partitions")
    return SparkOptions(options.master, options.conf, partitions, folder, options.resume)


ENGINES = {"tabled": tabled_engine, "reference": reference_engine, "spark": spark_engine}


def checkpoint_inputs(
    builder: ModelBuilder, model: Model, reduce: bool, bits: int
) -> dict[str, Any]:
    """Return everything that the stored states depend on."""
    system = builder.system
    return {
        "version": version(),
        **system.settings(),
        "source SHA-256": system.sources(),
        **builder.library_inputs(),
        "properties": [prop.name for prop in model.properties],
        "reductions": ["partial-order"] if reduce else [],
        "fingerprint bits": bits,
        BRANCHING: dict(system.branch_limits),
    }


def checkpoint_file(options: EngineOptions) -> Path | None:
    """Return the manifest in the checkpoint folder, or None if there is none."""
    if options.checkpoint is None:
        return None
    from .engines.compiled.storage.manifest import MANIFEST

    path = Path(options.checkpoint) / MANIFEST
    return path if path.exists() else None


def stored_checkpoint(options: EngineOptions) -> dict[str, Any]:
    """Return the contents of the checkpoint's manifest; empty if it is missing or damaged."""
    if (path := checkpoint_file(options)) is not None:
        from .engines.compiled.storage.manifest import read_checkpoint
        from .engines.compiled.storage.store import StoreError

        with suppress(FileError, StoreError):  # the engine reports a damaged checkpoint
            return read_checkpoint(path)[1]
    return {}


def prepare_checkpoint(builder: ModelBuilder, name: str, options: EngineOptions) -> None:
    """Have the builder make the same steps as the search that wrote the checkpoint.

    The steps depend on the stored branch limits, which bound each step's number of outcomes. `name`
    is the engine's. Raises UsageError if the model has no source files to hash.
    """
    system = builder.system
    # Without `resume`, Spark uses the folder only to share files, so edits do not matter.
    is_only_shared_folder = name == "spark" and not options.resume
    if options.checkpoint is not None and system.digest() is None and not is_only_shared_folder:
        raise UsageError(
            "checkpoint needs the model's sources to detect edits: pass its file or"
            " 'package.module:function' instead of an object"
        )
    if checkpoint_file(options) is not None:
        limits = stored_checkpoint(options).get("about", {}).get(BRANCHING) or {}
        builder.system = system.with_branch_limits(limits)
    elif options.resume:
        LOG.warning("note: %s holds no checkpoint yet; starting a new search", options.checkpoint)


def lock_checkpoint(options: EngineOptions) -> AbstractContextManager[None]:
    """Keep other searches out of the checkpoint folder. Raises FileError if it is in use."""
    if options.checkpoint is None or "://" in str(options.checkpoint):  # a URI is no folder
        return nullcontext()
    return exclusive(Path(options.checkpoint))


def discard_checkpoint(options: EngineOptions) -> None:
    """Invalidate the checkpoint that the current search has written."""
    if (path := checkpoint_file(options)) is not None:
        path.unlink()
