"""Make sure that a saved search (a checkpoint) is resumed only with the same model."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.locks import exclusive
from roamcheck.checker.support.storage.sources import version
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import RebuildModel, UsageError
lazy from roamcheck.checker.engines.compiled.storage.manifest import LOGS, MANIFEST, read_checkpoint
lazy from roamcheck.checker.engines.compiled.storage.store import StoreError
lazy from roamcheck.checker.support.storage.branch_limits import (
    as_branch_limits,
    from_branch_limits,
)
lazy from roamcheck.checker.support.storage.generated import move_aside

from .system import ModelBuilder

LOG = logging.getLogger("roamcheck")
BRANCHING = "branch limits"


def checkpoint_inputs(
    builder: ModelBuilder, model: Model, reduce: bool, bits: int
) -> dict[str, Any]:
    """Return everything that the stored states depend on."""
    system = builder.system
    return {
        "version": version(),
        **system.settings(),
        "source SHA-256": system.sources(),
        **library_inputs(builder),
        "properties": [prop.name for prop in model.properties],
        "reductions": ["partial-order"] if reduce else [],
        "fingerprint bits": bits,
        BRANCHING: as_branch_limits(system.learned),
    }


def checkpoint_file(options: EngineOptions) -> Path | None:
    """Return the manifest in the checkpoint folder, or None if there is none."""
    if options.checkpoint is None:
        return None
    path = Path(options.checkpoint) / MANIFEST
    return path if path.exists() else None


def stored_checkpoint(options: EngineOptions) -> dict[str, Any]:
    """Return the contents of the checkpoint's manifest; empty if it is missing or damaged."""
    if (path := checkpoint_file(options)) is not None:
        with suppress(FileError, StoreError):  # the engine reports a damaged checkpoint
            return read_checkpoint(path)[1]
    return {}


def prepare_checkpoint(builder: ModelBuilder, options: EngineOptions, is_local: bool) -> None:
    """Set up the builder to make the same steps as the search that wrote the checkpoint.

    The steps depend on facts that the search learned while running, which the manifest stores.
    `is_local` is false for an engine with workers. Raises UsageError if the model has no source
    files to hash.
    """
    system = builder.system
    # Without `resume`, workers use the folder only to share files, so edits do not matter.
    is_only_shared_folder = not is_local and not options.resume
    if options.checkpoint is not None and system.digest() is None and not is_only_shared_folder:
        raise UsageError(
            "checkpoint needs the model's sources to detect edits: pass its file or"
            " 'package.module:function' instead of an object"
        )
    if checkpoint_file(options) is not None:
        limits = stored_checkpoint(options).get("about", {}).get(BRANCHING) or {}
        builder.system = system.with_learned(from_branch_limits(limits))
    elif options.resume:
        LOG.warning("note: %s holds no checkpoint yet; starting a new search", options.checkpoint)


@contextmanager
def claimed_checkpoint(options: EngineOptions) -> Iterator[None]:
    """Keep other searches out of the checkpoint folder. Raises FileError if it is in use.

    A new search empties its logs, so files that have their names are first moved to a subfolder.
    """
    assert options.checkpoint is not None
    if "://" in str(options.checkpoint):  # a URI is no folder
        yield
        return
    folder = Path(options.checkpoint)
    with exclusive(folder):
        names = [path.name for path in folder.glob("*.bin") if path.stem in LOGS]
        if names and checkpoint_file(options) is None:
            kept = move_aside(folder, names)
            LOG.warning("note: moved %s, which no checkpoint lists, to %s", ", ".join(names), kept)
        yield


@contextmanager
def discarded_on_rebuild(options: EngineOptions) -> Iterator[None]:
    """Delete the checkpoint if the block raises RebuildModel, since step indices then change."""
    try:
        yield
    except RebuildModel:
        if (path := checkpoint_file(options)) is not None:
            path.unlink()
        raise


def library_inputs(builder: ModelBuilder) -> dict[str, str]:
    """Return the libraries' hashes, as inputs that a stored search must match to be resumed."""
    return {f"checksum of {name}": value for name, value in builder.library_hashes().items()}
