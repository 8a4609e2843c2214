"""Opens a sweep's folder for a report, and tells a damaged folder from a sweep.

Whichever release wrote the folder, the store gives its manifest and its rows in today's form.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pyarrow as pa
lazy from pyspark.sql import SparkSession

from roamcheck.checker.stored.sweeps import layouts
from roamcheck.checker.stored.sweeps.manifests import upgraded_manifest
from roamcheck.checker.stored.sweeps.rows import RowUpgrade
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.storage.damage import reporting_damage
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.jobs import signature
from roamcheck.checker.sweeps.plans.sweep import HUNT, NETWORK, PROBABILITY, SCENARIOS
from roamcheck.checker.sweeps.schema import JOBS, SETTINGS, VIOLATIONS, Row
from roamcheck.checker.sweeps.stores.parquet import read_rows, to_table
from roamcheck.checker.sweeps.stores.storage import LocalStore, RemoteStore, Store, open_store
from roamcheck.checker.sweeps.stores.store import DELIVERY, DEVIATIONS, MANIFEST, SCOPES

KINDS = (NETWORK, SCENARIOS, PROBABILITY, HUNT, SCOPES, DEVIATIONS, DELIVERY)


@contextmanager
def open_sweep(location: str, session: SparkSession | None) -> Iterator[Store]:
    """Yield the sweep at a path or URI, without modifying it. Raises FileError."""
    store = open_store(location, session)
    manifest = sweep_manifest(store)
    stored = _stored_manifest(store)
    store.upgrade = RowUpgrade.of(stored)
    with TemporaryDirectory(prefix="roamcheck-report-") as folder:
        if layouts.needs_conversion(stored):
            store = _converted(store, stored, LocalStore(Path(folder), session))
        store.opened_manifest = manifest
        yield store


def _converted(store: Store, stored: Row, copy: LocalStore) -> Store:
    """Fill the empty store `copy` with the rows of a folder that has another layout."""
    # Locally, convert one file at a time. At a URI, the name "" stands for the whole table.
    names = [path.name for path in store.pieces()] if isinstance(store, LocalStore) else [""]
    folder = layouts.Folder(Path(store.location), names, partial(_read, store), signature)
    with reporting_damage(store.location):
        for rows in layouts.job_rows(folder, stored):
            copy.append(to_table(rows, JOBS))
            check_interrupt()
    copy.upgrade = store.upgrade
    return copy


def _read(store: Store, name: str, schema: pa.Schema | None = None) -> list[Row]:
    """Return the rows of a Parquet file or table in the store, or none if it does not exist."""
    if isinstance(store, RemoteStore):
        schema = schema or (JOBS if name.startswith("jobs") else VIOLATIONS)
        with store.translating_errors():
            return [*store.table(name, schema).toArrow().to_pylist(maps_as_pydicts="strict")]
    path = Path(store.location, name)
    return read_rows(path) if path.exists() else []


def _stored_manifest(store: Store) -> Row:
    manifest = store.manifest() or layouts.grid_manifest(Path(store.location))
    if manifest is None:
        raise FileError(
            f"{store.location}: not a sweep folder (it has no {MANIFEST}); pass the --out folder of"
            " `roamcheck sweep`"
        )
    return manifest


def sweep_manifest(store: Store) -> Row:
    """Return the manifest in today's form. Raises FileError if the store holds no sweep."""
    stored = _stored_manifest(store)
    if stored.get("kind") == "evaluation":
        raise FileError(
            f"{store.location}: holds an evaluation, not a sweep; `roamcheck evaluate` prints its"
            " own report"
        )
    place = f"{store.location}/{MANIFEST}"
    with reporting_damage(place):
        manifest = upgraded_manifest(stored, signature)
        # "questions" is the number of configurations.
        if manifest.get("kind") not in KINDS or type(manifest.get("questions")) is not int:
            raise FileError(f'{place}: damaged: invalid "kind" or "questions"')
        if manifest["kind"] == HUNT:
            _require_configurations(manifest["asked"], {"seed": int})
        elif manifest["kind"] == SCOPES:
            _require_configurations(manifest["asked"], {"scopes": list})
    return manifest


def _require_configurations(asked: Row, asked_types: dict[str, type]) -> None:
    """Raise KeyError or TypeError if the manifest's `asked` lacks what the report needs."""
    settings: Iterable[str] = ("network",)
    if "nodes" not in asked:
        settings = SETTINGS
        asked_types = {**asked_types, "reading": dict}
    texts = dict.fromkeys(("label", "protocol", "base", *settings), str)
    entry_types = {**texts, "mutant": object, "properties": list, "bounds": list}
    entry_types["facts"] = list
    expected: list[tuple[Row, dict[str, type]]] = [(asked, asked_types)]
    expected += [(entry, entry_types) for entry in asked["configurations"]]
    for row, types in expected:
        dict(row.get("facts", ()))  # raises unless the facts are pairs
        for name, kind in types.items():
            if not isinstance(row[name], kind):
                raise TypeError(f"{name!r} is invalid")
