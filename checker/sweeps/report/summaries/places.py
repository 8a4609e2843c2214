"""Adjusts the source paths in a report, so that its printed commands work from the current folder.

Rows have the paths as the user typed them. The manifest says where those files lie, seen from the
sweep's folder. So the report of a copied study names the copy's files, and never the original's.
"""

from __future__ import annotations

import os
from pathlib import Path

from roamcheck.checker.core.networks.loading import split_target
from roamcheck.checker.sweeps.stores.locations import path_between
from roamcheck.checker.sweeps.stores.store import DIRECTORY, FILES, Store

from .kinds import ParameterSummary, Summary

UNKNOWN_FILE = "FILE.py"  # in a command, for the user to replace


def with_local_paths(summary: Summary, store: Store) -> Summary:
    """Return `summary`, with "local_file" added to each example whose path is wrong from here."""
    suspicions = summary.suspicions if isinstance(summary, ParameterSummary) else ()
    for row in (*summary.examples, *suspicions):
        stored = row.get("variant") or row.get("place")
        if stored and (local := local_target(stored, store)) != stored:
            row["local_file"] = local
    return summary


def local_target(target: str, store: Store) -> str:
    """Return a stored "FILE.py[:NAME]" as seen from here, or UNKNOWN_FILE if the file is gone."""
    file, _ = split_target(target)
    if not file.lower().endswith(".py"):  # a module, a scenario, or a notebook's function
        return target
    found = next(filter(os.path.isfile, candidates(file, store)), None)
    if found is None:
        return UNKNOWN_FILE
    if os.path.realpath(found) == os.path.realpath(file):
        return target
    return path_between(os.curdir, str(found)) + target.removeprefix(file)


def candidates(file: str, store: Store) -> list[Path]:
    """Return the paths at which a file that the rows name may lie, the likeliest first."""
    manifest = store.manifest() or {}
    folder = Path(os.path.realpath(store.location))
    directory = Path(str(manifest.get(DIRECTORY) or Path.cwd()))
    files = manifest.get(FILES)
    recorded = folder / str(files[file]) if isinstance(files, dict) and file in files else None
    if FILES in manifest and not directory.is_absolute():
        return [recorded or folder / directory / file]
    # The sweep is on a cluster, or is older than version 14. If it lies outside the directory in
    # which it ran, it may be a copy. So prefer the folders above it.
    path = recorded or directory / file
    inner = path.relative_to(directory) if path.is_relative_to(directory) else file
    nearby = [each / inner for each in folder.parents]
    return [path, *nearby] if folder.is_relative_to(directory) else [*nearby, path, Path(file)]
