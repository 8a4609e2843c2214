"""A network of one's own under every combination of its function's parameters."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from itertools import product
from math import prod
from pathlib import Path
from typing import Any

from roamcheck.checker.files import FileError, read_text
from roamcheck.checker.jsonlines import content_lines, encode_line, parse_object
from roamcheck.checker.manifests import read_manifest, write_manifest
from roamcheck.checker.resume import reuse_or_archive
from roamcheck.checker.sources import version
from roamcheck.checker.spark.failures import reason
from roamcheck.checker.spark.session import spark_session
from roamcheck.spec.errors import (
    EngineSetupError,
    UsageError,
)

RESULTS = "grid.jsonl"
MANIFEST = "grid.json"
RUNS = "runs.parquet"  # an evaluation's results as one table
RANGE = re.compile(r"\s*([-+]?\d+(?:_\d+)*)\s*\.\.\s*([-+]?\d+(?:_\d+)*)\s*")
MAX_COMBINATIONS = 100_000
MAX_RANGE_LENGTH = 100  # characters
MAX_RESULT_BYTES = 1 << 30
Point = dict[str, str]  # by parameter, its value as it was written
Answer = Callable[[Point], dict[str, Any]]


def grid(params: Mapping[str, str]) -> list[Point]:
    """Return every combination of values such as 1..4 and a,b. Raises UsageError."""
    axes = [parse_axis(name, text) for name, text in params.items()]
    if (size := prod(map(len, axes))) > MAX_COMBINATIONS:
        raise UsageError(
            f"the values of {', '.join(params)} give {size:,} combinations; at most"
            f" {MAX_COMBINATIONS:,} are allowed"
        )
    return [dict(zip(params, values, strict=True)) for values in product(*axes)]


def parse_axis(name: str, text: str) -> list[str]:
    """Return the values of a comma-separated list of values and ranges. Raises UsageError."""
    values: list[str] = []
    for item in text.split(",") if "(" not in text else [text]:
        if (match := RANGE.fullmatch(item)) is None:
            values.append(item)
            continue
        if len(item) > MAX_RANGE_LENGTH:
            raise UsageError(f"--set {name}: a range has at most {MAX_RANGE_LENGTH} characters")
        first, last = int(match[1]), int(match[2])
        if first > last:
            raise UsageError(f"--set {name}={item} is an empty range; write {last}..{first}")
        if (size := len(values) + last - first + 1) > MAX_COMBINATIONS:
            raise UsageError(
                f"--set {name}={text} has {size:,} values; at most {MAX_COMBINATIONS:,} are allowed"
            )
        values += map(str, range(first, last + 1))
    return values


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
        torn = file.is_file() and not read_text(str(file), MAX_RESULT_BYTES).endswith(
            "\n"
        )  # by a kill
        with file.open("a", encoding="utf-8") as lines:
            lines.write("\n" * torn)
            for record in (
                by_spark(answer, points, master, conf or {}) if spark else map(answer, points)
            ):
                lines.write(encode_line(record) + "\n")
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
    lines = content_lines(read_text(str(file), MAX_RESULT_BYTES) if file.is_file() else "")
    return [row for _, line in lines if (row := parse_object(line))]
