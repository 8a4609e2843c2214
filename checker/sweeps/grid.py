"""Evaluates a function on every combination of parameter values, with resumable results."""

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
from roamcheck.checker.spark.failures import summarize_error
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
Point = dict[str, str]  # parameter name -> unparsed value
PointEvaluator = Callable[[Point], dict[str, Any]]


def expand_grid(params: Mapping[str, str]) -> list[Point]:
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


def evaluate_points(
    evaluate: PointEvaluator,
    points: list[Point],
    out: Path,
    master: str | None,
    spark: bool,
    conf: Mapping[str, str] | None = None,
) -> Iterator[dict[str, Any]]:
    """Yield the result for each point, after appending it to the results file in `out`.

    Raises EngineSetupError and FileError.
    """
    file = out / RESULTS
    try:
        out.mkdir(parents=True, exist_ok=True)
        is_truncated = file.is_file() and not read_text(str(file), MAX_RESULT_BYTES).endswith(
            "\n"
        )  # a killed process can leave a partial line
        with file.open("a", encoding="utf-8") as lines:
            lines.write("\n" * is_truncated)
            for record in (
                evaluate_on_spark(evaluate, points, master, conf or {})
                if spark
                else map(evaluate, points)
            ):
                lines.write(encode_line(record) + "\n")
                lines.flush()
                yield record
    except OSError as error:
        raise FileError(f"{file}: {error.strerror}") from None


def evaluate_on_spark(
    evaluate: PointEvaluator, points: list[Point], master: str | None, conf: Mapping[str, str]
) -> Iterator[dict[str, Any]]:
    """Evaluate each point in a Spark task of its own. Raises EngineSetupError."""
    with spark_session(master, conf, fast_start=True) as session:
        tasks = session.sparkContext.parallelize(points, len(points))
        try:
            yield from tasks.map(evaluate).toLocalIterator(True)
        except Exception as error:
            raise EngineSetupError(summarize_error(error)) from None


def open_folder(
    out: Path, marker: str, inputs: Mapping[str, object], *, kind: str, resume: bool
) -> list[dict[str, Any]]:
    """Prepare `out` for a grid or an evaluation, and return the rows that can be reused.

    Rows without a manifest come from an earlier release. Raises FileError.
    """
    current = {"format": marker, "version": version(), **inputs}
    stored = read_manifest(out / MANIFEST, marker) or {}
    rows, files = read_results(out), (RUNS, RESULTS, MANIFEST)
    if rows and reuse_or_archive(out, stored, current, kind=kind, files=files, resume=resume):
        return rows
    write_manifest(out / MANIFEST, current)
    return []


def read_results(out: Path) -> list[dict[str, Any]]:
    """Return the stored rows, skipping lines truncated by a killed process."""
    file = out / RESULTS
    lines = content_lines(read_text(str(file), MAX_RESULT_BYTES) if file.is_file() else "")
    return [row for _, line in lines if (row := parse_object(line))]
