"""Plug the search on Spark into the checker as an `Engine`, which `--engine spark` selects."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from roamcheck.checker.core.checkpoints import checkpoint_file, checkpoint_inputs, stored_checkpoint
from roamcheck.checker.core.dispatch import Engine, Explore
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.engines import reference
from roamcheck.checker.engines.memoized import engine as memoized
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.verdict import StepFailed
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import RebuildModel, UsageError

from . import engine
from .engine import SparkOptions
from .replica import shipped_factory

PROBE_STATES = 2_000  # explored on the driver before Spark starts


class SparkEngine(Engine):
    name = "spark"
    is_local = False

    @contextmanager
    def running(self, builder: ModelBuilder, options: EngineOptions) -> Iterator[None]:
        """Keep one cluster open, across all restarts of the search."""
        where = spark_options(options)
        # A search may find that the model needs more steps. It then restarts, which is costly on
        # Spark. So try a short local search first, unless a checkpoint already says how to build
        # the model.
        if checkpoint_file(options) is None:
            builder.with_model(partial(probe_branching, options))
        with engine.open_cluster(where) as self.cluster:
            yield

    def bound(self, builder: ModelBuilder, model: Model, options: EngineOptions) -> Explore:
        identity = checkpoint_inputs(builder, model, reduce=False, bits=64)
        return partial(
            engine.explore,
            model_factory=shipped_factory(builder),
            builder=builder,
            options=replace(spark_options(options), identity=identity),
            cluster=self.cluster,
        )


def probe_branching(options: EngineOptions, model: Model) -> None:
    """Explore a few states locally, and raise RebuildModel if the model proves to need a rebuild.

    For example, a step may have more outcomes than the model allows for. Finding that on Spark
    would cost more. The bundled protocols are never rebuilt, so they are skipped.
    """
    if not model.semantics.runs_handlers:
        return
    limit = min(PROBE_STATES, options.max_states or PROBE_STATES)
    search = memoized.MemoizedSearch(model, limit, options.max_depth, options.first)
    try:
        with suppress(reference.StopSearch):
            search.run(None)
    except StepFailed as failed:
        if isinstance(failed.cause, RebuildModel):
            raise failed.cause from None


def spark_options(options: EngineOptions) -> SparkOptions:
    """Return the Spark engine's options. A resumed search keeps its number of partitions."""
    if "://" in str(options.checkpoint):
        raise UsageError(f"--checkpoint {options.checkpoint}: expected a mounted folder, not a URI")
    folder = None if options.checkpoint is None else Path(options.checkpoint)
    partitions = options.partitions or stored_checkpoint(options).get("partitions")
    return SparkOptions(options.master, options.conf, partitions, folder, options.resume)
