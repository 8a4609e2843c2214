"""Run the engine of a given name with `EngineOptions`, and tie its checkpoint to the model."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, TypeAlias

from roamcheck.checker import vacuity
from roamcheck.checker.files import FileError
from roamcheck.checker.options import EngineOptions
from roamcheck.checker.sources import version
from roamcheck.checker.system import System
from roamcheck.checker.verdict import RECURRENCE_KINDS, Exploration, Progress
from roamcheck.model.interface import Model
from roamcheck.spec.errors import UsageError

from . import auto, reference

LOG = logging.getLogger("roamcheck")
Observer: TypeAlias = Callable[[Progress], None]
Engine: TypeAlias = Callable[..., Exploration]
BRANCHING = "branch limits"


def explore(
    system: System, model: Model, name: str, options: EngineOptions, progress: Observer | None
) -> Exploration:
    """Explore `model`, which was built from `system`, with the engine `name`."""
    engine = partial(
        ENGINES[name](system, model, options),
        max_states=options.max_states,
        max_depth=options.max_depth,
        first=options.first,
        observe=progress,
    )
    return (
        vacuity.explore_with_vacuity(engine, model) if model.declares_quiescence else engine(model)
    )


def reference_engine(system: System, model: Model, options: EngineOptions) -> Engine:
    return reference.explore


def tabled_engine(system: System, model: Model, options: EngineOptions) -> Engine:
    """Return the default engine (memoized, then compiled) with its options bound."""
    reduce, checkpoint = options.reduce and not options.debug, None
    if recurrent := [prop.name for prop in model.properties if prop.kind in RECURRENCE_KINDS]:
        for name in ("checkpoint", "max_memory", "debug", "workers"):
            if getattr(options, name) != getattr(EngineOptions(), name):
                problem = f"--{name.replace('_', '-')} has no effect when {recurrent[0]} is checked"
                if not options.warn_only:
                    raise UsageError(problem)
                LOG.warning("warning: %s", problem)
    elif options.checkpoint is not None:
        from .compiled.checkpoint import Checkpoint  # loads numpy

        inputs = checkpoint_inputs(system, model, reduce, options.fingerprint_bits)
        checkpoint = Checkpoint(Path(options.checkpoint), inputs, options.resume)
    return partial(
        auto.explore,
        workers=options.workers,
        wide=options.fingerprint_bits == 128,
        reduce=reduce,
        max_memory=options.max_memory,
        checkpoint=checkpoint,
        debug=options.debug,
    )


def spark_engine(system: System, model: Model, options: EngineOptions) -> Engine:
    if not model.declares_quiescence:
        raise UsageError("--engine spark applies only to TOML scenarios; use `roamcheck sweep`")
    from .distributed import engine as spark

    folder = None if options.checkpoint is None else Path(options.checkpoint)
    inputs = checkpoint_inputs(system, model, False, 64)
    where = spark.SparkOptions(
        options.master, options.conf, options.partitions, folder, options.resume, inputs
    )
    # The copy holds no compiled model, so it can be sent to the executors.
    return partial(
        spark.explore, model_factory=partial(executor_model, replace(system)), options=where
    )


ENGINES = {"tabled": tabled_engine, "reference": reference_engine, "spark": spark_engine}


def executor_model(system: System) -> Model:
    """Return the model as the engines explore it, with its vacuity checks."""
    return system.with_model(vacuity.with_premises)


def checkpoint_inputs(system: System, model: Model, reduce: bool, bits: int) -> dict[str, Any]:
    """Return everything that the stored states depend on."""
    return {
        "version": version(),
        **system.settings(),
        "source SHA-256": system.sources(),
        "properties": [prop.name for prop in model.properties],
        "reductions": ["partial-order"] if reduce else [],
        "fingerprint bits": bits,
        BRANCHING: system.branching(),
    }


def checkpoint_file(options: EngineOptions) -> Path | None:
    """Return the manifest in the checkpoint folder, or None if there is none."""
    if options.checkpoint is None:
        return None
    from .compiled.manifest import MANIFEST

    path = Path(options.checkpoint) / MANIFEST
    return path if path.exists() else None


def prepare_checkpoint(system: System, options: EngineOptions) -> None:
    """Make the system build the same steps as the search that wrote the checkpoint."""
    if options.checkpoint is not None and system.digest() is None:
        raise UsageError(
            "checkpoint needs the model's sources to detect edits: pass its file or"
            " 'package.module:function' instead of an object"
        )
    if (path := checkpoint_file(options)) is not None:
        from .compiled.manifest import read_checkpoint
        from .compiled.store import StoreError

        with suppress(FileError, StoreError):  # the engine reports a damaged checkpoint
            system.branching(read_checkpoint(path)[1]["about"].get(BRANCHING))
    elif options.resume:
        LOG.warning("note: %s holds no checkpoint yet; starting a new search", options.checkpoint)


def discard_checkpoint(options: EngineOptions) -> None:
    """Invalidate the checkpoint that the current search has written."""
    if (path := checkpoint_file(options)) is not None:
        path.unlink()
