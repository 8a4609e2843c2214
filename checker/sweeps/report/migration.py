"""Opens a sweep's folder, even if an old release wrote it.

An old folder is converted to a temporary folder in the current format. There are two old formats:

* roamcheck-sweep/1 kept traces in a separate table. It may lack one column of network assumptions:
  `world` (in commit e5db5db) or `bounce` (in c5a61bd).
* Sweeps of Python networks had only the file `grid.jsonl`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from math import isfinite
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, cast

import pyarrow as pa

from roamcheck.checker.counterexamples.wording.display import display_heading
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.storage.files import MAX_MANIFEST_BYTES, FileError, exists, read_text
from roamcheck.checker.support.storage.jsonlines import content_lines, parse_object
from roamcheck.checker.support.storage.manifests import read_manifest, write_manifest
from roamcheck.checker.sweeps.jobs import signature
from roamcheck.checker.sweeps.plans.sweep import HUNT, NETWORK, PROBABILITY, SCENARIOS
from roamcheck.checker.sweeps.schema import (
    JOBS,
    SETTINGS,
    VIOLATIONS,
    JobRow,
    Row,
    VerdictEntry,
    ViolationEntry,
)
from roamcheck.checker.sweeps.stores.local_store import LEGACY_MANIFEST, LINES
from roamcheck.checker.sweeps.stores.parquet import read_rows, to_table
from roamcheck.checker.sweeps.stores.storage import LocalStore, RemoteStore, Store, open_store
from roamcheck.checker.sweeps.stores.store import (
    CURRENT_FORMATS,
    DELIVERY,
    DEVIATIONS,
    LOG,
    MANIFEST,
    SCOPES,
)
from roamcheck.model.papers.scenario import WORLDS, Assumptions
from roamcheck.model.papers.scenario.data import BROKERS_APART
from roamcheck.model.support import formats
from roamcheck.spec.protocols import PROTOCOLS

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

PLAN = pa.schema([("number", pa.int64()), ("asked", pa.string())])
Manifest = dict[str, Any]


@contextmanager
def open_sweep(location: str, session: SparkSession | None) -> Iterator[Store]:
    """Yield the sweep at a path or URI in the current format, without modifying it.

    Raises FileError.
    """
    store = open_store(location, session)
    manifest = sweep_manifest(store)
    if manifest["format"] in CURRENT_FORMATS:
        store.has_text_loss = manifest["format"] != formats.SWEEP
        yield store
        return
    with TemporaryDirectory(prefix="roamcheck-report-") as folder:
        converted = LocalStore(Path(folder), session)
        write_manifest(converted.path / MANIFEST, manifest | {"format": formats.SWEEP})
        # The two old formats: a single `grid.jsonl`, and Parquet tables with separate traces.
        if manifest["format"] == formats.GRID:
            converted.append(_convert_grid(Path(store.location)))
        else:
            with reporting_damage(store.location):
                for rows in _convert_chunks(store, manifest):
                    converted.append(to_table(rows, JOBS))
                    check_interrupt()
        yield converted


def sweep_manifest(store: Store) -> Manifest:
    """Return the manifest, completed for an old folder. Raises FileError if there is no sweep."""
    # An old manifest has no "kind", and is that of a sweep of scenarios. "questions" is the number
    # of configurations.
    manifest = {"kind": SCENARIOS, **(store.manifest() or _grid_manifest(store))}
    if manifest["kind"] == "evaluation":
        raise FileError(
            f"{store.location}: holds an evaluation, not a sweep; `roamcheck evaluate` prints its"
            " own report"
        )
    kinds = (NETWORK, SCENARIOS, PROBABILITY, HUNT, SCOPES, DEVIATIONS, DELIVERY)
    if manifest["kind"] not in kinds or type(manifest.get("questions")) is not int:
        raise FileError(f'{store.location}/{MANIFEST}: damaged: invalid "kind" or "questions"')
    if manifest["kind"] in (HUNT, SCOPES):
        own_types: dict[str, type] = {"seed": int} if manifest["kind"] == HUNT else {"scopes": list}
        with reporting_damage(f"{store.location}/{MANIFEST}"):
            asked = manifest["asked"]
            _require_configurations(asked, own_types)
            is_old = manifest["format"] != formats.SWEEP
            if is_old and manifest["kind"] == SCOPES and "nodes" not in asked:
                for entry in asked["configurations"]:
                    _correct_scope_bounds(entry, asked["reading"])
    return manifest


def _correct_scope_bounds(entry: Row, readings: Mapping[str, str]) -> None:
    """Make the stored bounds of a configuration of scopes say what release 0.15 or earlier checked.

    A loss counted as a move then, and the default reading was return-to=table.
    """

    def corrected(line: str) -> str:
        is_protocol = line.startswith(f"protocol {entry['protocol']} (")
        if is_protocol and "return-to" not in line and has_returns_by_table(entry, readings):
            has_exceptions = "except for" in display_heading(line)
            return f"{line}, {'' if has_exceptions else 'except for '}return-to=table"
        return line.replace("any number of messages", "messages only within the bound on moves")

    entry["bounds"] = [*map(corrected, entry["bounds"])]
    if "facts" in entry:
        entry["facts"] = [[label, corrected(text)] for label, text in entry["facts"]]


def _require_configurations(asked: Row, asked_types: dict[str, type]) -> None:
    """Raise KeyError or TypeError if the manifest's `asked` lacks what the report needs."""
    settings: Iterable[str] = ("network",)
    if "nodes" not in asked:
        settings = SETTINGS
        asked_types = {**asked_types, "reading": dict}
    texts = dict.fromkeys(("label", "protocol", "base", *settings), str)
    entry_types = {**texts, "mutant": object, "properties": list, "bounds": list}
    expected: list[tuple[Row, dict[str, type]]] = [(asked, asked_types)]
    expected += [(entry, entry_types) for entry in asked["configurations"]]
    for row, types in expected:
        dict(row.get("facts", ()))  # raises unless the facts are pairs
        for name, kind in types.items():
            if not isinstance(row[name], kind):
                raise TypeError(f"{name!r} is invalid")


@contextmanager
def reporting_damage(place: str) -> Iterator[None]:
    """Turn the exceptions that malformed stored data causes into a FileError."""
    try:
        yield
    except FileError:
        raise
    except (LookupError, TypeError, ValueError, AttributeError, OverflowError) as error:
        reason = f"{error} is missing" if isinstance(error, KeyError) else str(error)[:200]
        raise FileError(f"{place}: damaged: not the results of a sweep ({reason})") from None


# ---- roamcheck-sweep/1 ---------------------------------------------------------------------------


def _convert_chunks(store: Store, manifest: Manifest) -> Iterator[list[JobRow]]:
    """Yield batches of job rows with their traces. Violations of unfinished jobs are dropped."""
    # Locally, read jobs/NAME with violations/NAME. At a URI, the name "" reads the whole table.
    if isinstance(store, RemoteStore):
        names, read = [""], partial(_read_at_uri, store)
    else:
        names, read = [path.name for path in store.pieces()], partial(_read_file, store.location)
    # `apart` has the numbers of the jobs that assume `notice = apart`. It serves only to derive the
    # column `world`, which already exists if the manifest has "worlds".
    apart = set() if "worlds" in manifest["asked"] else _jobs_with_separate_notices(read)
    keys: set[str] = set()
    for name in names:
        # (configuration number, seed) -> the violations of that job.
        traces: dict[tuple[int, int | None], list[ViolationEntry]] = {}
        for violation in read(f"violations/{name}", VIOLATIONS):
            traces.setdefault((violation["number"], violation["seed"]), []).append(violation)
        rows: list[JobRow] = read(f"jobs/{name}", JOBS)
        for row in rows:
            row |= {"attempt": 1, "traces": traces.get((row["number"], row["seed"]), [])}
            if row["job"] in keys:  # the same configuration from another file, not a retry
                row["job"] = signature(row["job"], row["number"])
            keys.add(row["job"])
            row |= _derive_assumptions(row, row["number"] in apart)
        yield rows


def _read_at_uri(store: RemoteStore, name: str, schema: pa.Schema) -> list[Any]:
    with store.translating_errors():
        return [*store.table(name, schema).toArrow().to_pylist(maps_as_pydicts="strict")]


def _read_file(folder: str, name: str, _: pa.Schema) -> list[Any]:
    path = Path(folder, name)
    return read_rows(path) if path.exists() else []


def _derive_assumptions(row: JobRow, is_apart: bool) -> JobRow:
    """Return whichever of the columns `world` and `bounce` the row lacks."""
    # `world` names a preset of assumptions and any overrides, such as "real, but bounce = atomic".
    # `bounce` is one of those assumptions. `is_apart` says that the job assumed `notice = apart`.
    world = row.get("world")
    bounce = row.get("bounce")
    if bounce and not world:
        notice = BROKERS_APART if is_apart else "together"
        return {"world": Assumptions(world="ideal", notice=notice, bounce=bounce).world_text()}
    if world and not bounce:
        override = re.search(r"bounce = ([\w-]+)", world)
        return {"bounce": override[1] if override else WORLDS[world.partition(",")[0]]["bounce"]}
    return {}


def _jobs_with_separate_notices(read: Callable[[str, pa.Schema], list[Any]]) -> set[int]:
    """Return the numbers of the jobs that assume `notice = apart`.

    Commit e5db5db stored that assumption only in the folder `plan/`.
    """
    return {
        row["number"]
        for row in read("plan/explore.parquet", PLAN)
        if row["asked"] is not None
        and json.loads(row["asked"])["scenario"].get("assume", {}).get("notice") == "apart"
    }


# ---- grid.jsonl ----------------------------------------------------------------------------------


def read_grid_lines(folder: Path) -> Iterator[tuple[str, Row]]:
    """Yield ("file:line", record) for each line of `grid.jsonl`, skipping truncated lines."""
    for number, line in content_lines(read_text(str(folder / LINES), MAX_MANIFEST_BYTES)):
        place = f"{folder / LINES}:{number}"
        if (record := parse_object(line)) is None:
            LOG.warning("note: %s: skipped a line that is not a JSON object", place)
        else:
            yield place, record


def _grid_manifest(store: Store) -> Manifest:
    """Return a manifest for a folder that has only `grid.jsonl`. Raises FileError."""
    folder = Path(store.location)  # a URI has no such folder on this machine
    if not exists(str(folder / LINES)):
        raise FileError(
            f"{store.location}: not a sweep folder (it has no {MANIFEST}); pass the --out folder of"
            " `roamcheck sweep`"
        )
    lines = content_lines(read_text(str(folder / LINES), MAX_MANIFEST_BYTES))
    first = next(filter(None, (parse_object(line) for _, line in lines)), None)
    if first is None:
        raise FileError(f"{folder / LINES}: holds no results; expected one JSON object per line")
    if "also" in first:  # only the records of an evaluation have this key
        return {"kind": "evaluation"}
    asked = read_manifest(folder / LEGACY_MANIFEST, formats.GRID) or {}
    asked.setdefault("network", first.get("network"))
    # The planned number of configurations is unknown. With 0, the report uses the number explored.
    return {"format": formats.GRID, "kind": NETWORK, "asked": asked, "questions": 0}


def _convert_grid(folder: Path) -> pa.Table:
    rows = []
    for number, (place, record) in enumerate(read_grid_lines(folder)):
        with reporting_damage(place):
            rows.append(_grid_row(number, record))
    with reporting_damage(str(folder / LINES)):
        return to_table(rows, JOBS)


def _grid_row(number: int, record: Row) -> JobRow:
    """Return a record of an old `grid.jsonl` as a row of the table of jobs."""
    params = {name: str(value) for name, value in record["set"].items()}
    properties = {} if "error" in record else record["properties"]
    if not isfinite(seconds := float(record.get("seconds", 0))):
        raise ValueError(f"expected a finite number of seconds, got {seconds}")
    row: JobRow = {}
    for column in ("network", "world", "complete", "bounded", "states", "error"):
        if column in record:
            row[column] = record[column]
    return {
        **row,
        "job": signature(number, params),
        "number": number,
        "attempt": 1,
        "place": record.get("file") or LINES,
        "params": params,
        "label": " ".join(f"{name}={value}" for name, value in params.items()),
        "engine": "tabled",
        "outcome": "error" if "error" in record else _grid_outcome(record),
        "verdicts": [
            cast(VerdictEntry, {**result, "property": name}) for name, result in properties.items()
        ],
        "seconds": seconds,
    }


def _grid_outcome(record: Row) -> str:
    verdicts = {result["verdict"] for result in record["properties"].values()}
    # "never" and "comes-about" are the failing and passing verdicts of a reachability goal.
    if verdicts & {"violated", "never"}:
        return "violated"
    # Without properties, it is enough that the search was complete.
    is_decided = verdicts.issubset({"holds", "comes-about"}) if verdicts else record["complete"]
    return "holds" if is_decided else "undecided"


def has_returns_by_table(entry: Mapping[str, Any], readings: Mapping[str, str]) -> bool:
    """Return whether the configuration ran a published protocol with return-to=table.

    That was the default up to release 0.15, so the `readings` in an old sweep's options do not name
    it. Before release 0.13, a configuration did not store its `reading_values` either.
    """
    if values := entry.get("reading_values"):
        is_table = dict(values).get("return-to") == "table"
    else:
        is_table = entry["readings"] == "printed" and "return-to" not in readings
    base = PROTOCOLS.get(entry.get("protocol", "").partition("+")[0])
    return is_table and base is not None and base.queues
