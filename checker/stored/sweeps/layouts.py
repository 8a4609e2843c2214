"""Turn the two oldest layouts of a sweep's folder into rows of the table `jobs`.

* roamcheck-sweep/1 kept traces in a separate table. It may lack one column of network assumptions:
  `world` (in commit e5db5db) or `bounce` (in c5a61bd).
* Sweeps of Python networks had only the file `grid.jsonl`.
"""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Callable, Iterator, Sequence
from math import isfinite
from pathlib import Path
from typing import NamedTuple

import pyarrow as pa

from roamcheck.checker.support.storage.damage import reporting_damage
from roamcheck.checker.support.storage.files import MAX_MANIFEST_BYTES, FileError, exists, read_text
from roamcheck.checker.support.storage.jsonlines import content_lines, parse_object
from roamcheck.checker.support.storage.manifests import read_manifest
from roamcheck.model.papers.scenario import WORLDS, Assumptions
from roamcheck.model.papers.scenario.data import BROKERS_APART
from roamcheck.model.support import formats

from . import GRID_MANIFEST, version_of
from .manifests import Record

LOG = logging.getLogger("roamcheck")
LINES = "grid.jsonl"
PLAN = pa.schema([("number", pa.int64()), ("asked", pa.string())])


class Folder(NamedTuple):
    """Access to a sweep's folder, which may be at a URI."""

    path: Path
    files: Sequence[str]  # the names in `jobs/`
    read: Callable[..., list[Record]]  # takes a Parquet file's path, and a schema if it is no table
    job_key: Callable[..., str]  # hashes the inputs of a job


def needs_conversion(manifest: Record) -> bool:
    return version_of(manifest) < 2


def job_rows(folder: Folder, manifest: Record) -> Iterator[list[Record]]:
    """Yield the rows of a folder that `needs_conversion`, in batches."""
    if manifest["format"] == formats.GRID:
        yield [*_grid_rows(folder)]
    else:
        yield from _rows_with_traces(folder, manifest)


# ---- roamcheck-sweep/1 ---------------------------------------------------------------------------


def _rows_with_traces(folder: Folder, manifest: Record) -> Iterator[list[Record]]:
    """Yield the rows of each file with their traces. Violations of unfinished jobs are dropped."""
    # `apart` has the numbers of the jobs that assume `notice = apart`. It serves only to derive the
    # column `world`, which already exists if the manifest has "worlds".
    apart = set() if "worlds" in manifest["asked"] else _jobs_with_separate_notices(folder)
    keys: set[str] = set()
    for name in folder.files:
        # (configuration number, seed) -> the violations of that job.
        traces: dict[tuple[int, int | None], list[Record]] = {}
        for violation in folder.read(f"violations/{name}"):
            traces.setdefault((violation["number"], violation["seed"]), []).append(violation)
        rows = folder.read(f"jobs/{name}")
        for row in rows:
            row |= {"attempt": 1, "traces": traces.get((row["number"], row["seed"]), [])}
            if row["job"] in keys:  # the same configuration from another file, not a retry
                row["job"] = folder.job_key(row["job"], row["number"])
            keys.add(row["job"])
            row |= _derive_assumptions(row, row["number"] in apart)
        yield rows


def _derive_assumptions(row: Record, is_apart: bool) -> Record:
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


def _jobs_with_separate_notices(folder: Folder) -> set[int]:
    """Return the numbers of the jobs that assume `notice = apart`.

    Commit e5db5db stored that assumption only in the folder `plan/`.
    """
    return {
        row["number"]
        for row in folder.read("plan/explore.parquet", PLAN)
        if row["asked"] is not None
        and json.loads(row["asked"])["scenario"].get("assume", {}).get("notice") == "apart"
    }


# ---- grid.jsonl ----------------------------------------------------------------------------------


def _read_grid_lines(folder: Path) -> Iterator[tuple[str, Record]]:
    """Yield ("file:line", record) for each line of `grid.jsonl`, skipping truncated lines."""
    for number, line in content_lines(read_text(str(folder / LINES), MAX_MANIFEST_BYTES)):
        place = f"{folder / LINES}:{number}"
        if (record := parse_object(line)) is None:
            LOG.warning("note: %s: skipped a line that is not a JSON object", place)
        else:
            yield place, record


def evaluation_records(folder: Path) -> Iterator[Record]:
    """Yield the runs of an evaluation. Before frames could be lost, a run had no rate of loss."""
    for _, record in _read_grid_lines(folder):
        record.get("world", {}).setdefault("loss", 0)
        yield record


def grid_manifest(folder: Path) -> Record | None:
    """Return a manifest for a folder that has only `grid.jsonl`, or None. Raises FileError."""
    if not exists(str(folder / LINES)):  # a URI has no such folder on this machine
        return None
    lines = content_lines(read_text(str(folder / LINES), MAX_MANIFEST_BYTES))
    first = next(filter(None, (parse_object(line) for _, line in lines)), None)
    if first is None:
        raise FileError(f"{folder / LINES}: holds no results; expected one JSON object per line")
    if "also" in first:  # only the records of an evaluation have this key
        return {"kind": "evaluation"}
    asked = read_manifest(folder / GRID_MANIFEST, formats.GRID) or {}
    asked.setdefault("network", first.get("network"))
    # The planned number of configurations is unknown. With 0, the report uses the number explored.
    return {"format": formats.GRID, "kind": "network", "asked": asked, "questions": 0}


def _grid_rows(folder: Folder) -> Iterator[Record]:
    for number, (place, record) in enumerate(_read_grid_lines(folder.path)):
        with reporting_damage(place):
            row = _grid_row(record)
        yield row | {"job": folder.job_key(number, row["params"]), "number": number}


def _grid_row(record: Record) -> Record:
    """Return a record of an old `grid.jsonl` as a row of the table of jobs."""
    params = {name: str(value) for name, value in record["set"].items()}
    properties = {} if "error" in record else record["properties"]
    if not isfinite(seconds := float(record.get("seconds", 0))):
        raise ValueError(f"expected a finite number of seconds, got {seconds}")
    row: Record = {}
    for column in ("network", "world", "complete", "bounded", "states", "error"):
        if column in record:
            row[column] = record[column]
    return {
        **row,
        "attempt": 1,
        "place": record.get("file") or LINES,
        "params": params,
        "label": " ".join(f"{name}={value}" for name, value in params.items()),
        "engine": "tabled",
        "outcome": "error" if "error" in record else _grid_outcome(record),
        "verdicts": [{**result, "property": name} for name, result in properties.items()],
        "seconds": seconds,
    }


def _grid_outcome(record: Record) -> str:
    verdicts = {result["verdict"] for result in record["properties"].values()}
    # "never" and "comes-about" are the failing and passing verdicts of a reachability goal.
    if verdicts & {"violated", "never"}:
        return "violated"
    # Without properties, it is enough that the search was complete.
    is_decided = verdicts.issubset({"holds", "comes-about"}) if verdicts else record["complete"]
    return "holds" if is_decided else "undecided"
