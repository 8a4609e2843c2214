"""Adjusts the source paths in a report, so that its printed commands work from the current folder.

Stored results have the paths as the user typed them, relative to the folder where the checks ran.
"""

from __future__ import annotations

import os

from roamcheck.checker.core.networks.loading import split_target
from roamcheck.checker.support.windows import relative_path
from roamcheck.checker.sweeps.stores.store import DIRECTORY, Store

from .kinds import ParameterSummary, Summary


def with_local_paths(summary: Summary, store: Store) -> Summary:
    """Return `summary`, with "local_file" added to each example whose path is wrong from here."""
    folders = source_folders(store)
    suspicions = summary.suspicions if isinstance(summary, ParameterSummary) else ()
    for row in (*summary.examples, *suspicions):
        stored = row.get("variant") or row.get("place")
        if stored and (local := local_target(stored, folders)) != stored:
            row["local_file"] = local
    return summary


def source_folders(store: Store) -> list[str]:
    recorded = (store.manifest() or {}).get(DIRECTORY)
    # The recorded folder may be missing, or wrong in a copied sweep. Most sweeps lie beside their
    # model, so also try the sweep's parent folder.
    return [str(recorded or "."), ".", os.path.join(store.location, os.pardir)]


def local_target(target: str, folders: list[str]) -> str:
    file, _ = split_target(target)
    found = next(filter(os.path.isfile, (os.path.join(each, file) for each in folders)), None)
    if found is None or os.path.realpath(found) == os.path.realpath(file):
        return target
    # The system resolves ".." after a symbolic link, but `relpath` would cancel it first.
    folder, name = os.path.split(found)
    return relative_path(os.path.join(os.path.realpath(folder), name)) + target.removeprefix(file)
