"""A network of one's own under every combination of its function's parameters."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping
from itertools import product
from pathlib import Path
from typing import Any

from roamcheck.checker.files import FileError, read_text
from roamcheck.checker.manifests import read_manifest, write_manifest
from roamcheck.checker.resume import reuse_or_archive
from roamcheck.checker.sources import version
from roamcheck.checker.spark.failures import reason
from roamcheck.checker.spark.session import spark_session
from roamcheck.spec.errors import (
    EngineSetupError,
)

RESULTS = "grid.jsonl"
MANIFEST = "grid.json"
RUNS = "runs.parquet"  # an evaluation's results as one table
RANGE = re.compile(r"(-?\d+)\.\.(-?\d+)")
Point = dict[str, str]  # by parameter, its value as it was written
Answer = Callable[[Point], dict[str, Any]]


def grid(given: Mapping[str, str]) -> list[Point]:
    """Every combination of values such as 1..4 and a,b."""
    return [
        dict(zip(given, values, strict=True)) for values in product(*map(several, given.values()))
    ]


def several(text: str) -> list[str]:
    """The values that are meant: 1..4, or a,b,c, or one."""
    found = RANGE.fullmatch(text)
    if found is not None:
        return [str(n) for n in range(int(found[1]), int(found[2]) + 1)]
    return text.split(",") if "(" not in text else [text]


def answers(
    answer: Answer,
    points: list[Point],
    out: Path,
    master: str | None,
    spark: bool,
    conf: Mapping[str, str] | None = None,
) -> Iterator[dict[str, Any]]:
    """The answer to each point, written to the folder as it comes.

    Raises EngineSetupError and FileError.
    """
    file = out / RESULTS
    try:
        out.mkdir(parents=True, exist_ok=True)
        torn = file.is_file() and not read_text(str(file)).endswith("\n")  # by a kill
        with file.open("a", encoding="utf-8") as lines:
            lines.write("\n" * torn)
            for record in (
                by_spark(answer, points, master, conf or {}) if spark else map(answer, points)
            ):
                lines.write(json.dumps(record, ensure_ascii=False) + "\n")
                lines.flush()
                yield record
    except OSError as error:
        raise FileError(f"{file}: {error.strerror}") from None


def by_spark(
    answer: Answer, points: list[Point], master: str | None, conf: Mapping[str, str]
) -> Iterator[dict[str, Any]]:
    """A task for each point.  Raises EngineSetupError."""
    with spark_session(master, conf, quick=True) as session:
        tasks = session.sparkContext.parallelize(points, len(points))
        try:
            yield from tasks.map(answer).toLocalIterator(True)
        except Exception as error:
            raise EngineSetupError(reason(error)) from None


def open_folder(
    out: Path, marker: str, inputs: Mapping[str, object], *, kind: str, resume: bool
) -> list[dict[str, Any]]:
    """Prepare `out` for a grid or an evaluation, and return the rows that can be reused.

    Rows without a manifest come from an earlier release. Raises FileError.
    """
    current = {"format": marker, "version": version(), **inputs}
    stored = read_manifest(out / MANIFEST, marker) or {}
    rows, files = done(out), (RUNS, RESULTS, MANIFEST)
    if rows and reuse_or_archive(out, stored, current, kind=kind, files=files, resume=resume):
        return rows
    write_manifest(out / MANIFEST, current)
    return []


def done(out: Path) -> list[dict[str, Any]]:
    """What is in the folder already.  A line that was cut off by a kill does not count."""
    file = out / RESULTS
    found = []
    for line in read_text(str(file)).splitlines() if file.is_file() else ():
        try:
            found.append(json.loads(line))
        except ValueError:
            continue
    return found
