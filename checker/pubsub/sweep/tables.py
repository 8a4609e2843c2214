"""The Parquet schemas of a sweep, and atomic writing of its files.

A chunk has one file in `jobs/` and, if it found any, one of the same name in `violations/`. The
violations are written first, so the jobs file marks the chunk as finished.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from roamcheck.checker.files import FileError

from .worker import JobResult, Row

_VERDICT = pa.struct(
    [
        ("property", pa.string()),
        ("verdict", pa.string()),
        ("length", pa.int32()),
        ("shortest", pa.bool_()),
        ("why", pa.string()),
    ]
)
_COMMON_COLUMNS = [
    ("job", pa.string()),
    ("number", pa.int64()),
    ("place", pa.string()),
    ("scenario", pa.string()),
    ("protocol", pa.string()),
    ("readings", pa.string()),
    ("world", pa.string()),
    ("in_flight", pa.string()),
    ("bounce", pa.string()),
    ("client_links", pa.string()),
    ("radio", pa.string()),
    ("engine", pa.string()),
    ("seed", pa.int64()),
    ("version", pa.string()),
]
JOBS = pa.schema(
    [
        *_COMMON_COLUMNS,
        ("reading_values", pa.map_(pa.string(), pa.string())),
        ("outcome", pa.string()),
        ("complete", pa.bool_()),
        ("states", pa.int64()),
        ("transitions", pa.int64()),
        ("depth", pa.int32()),
        ("quiescent", pa.int64()),
        ("reductions", pa.list_(pa.string())),
        ("runs", pa.int64()),
        ("steps", pa.int64()),
        ("verdicts", pa.list_(_VERDICT)),
        ("violations", pa.int32()),
        ("warnings", pa.list_(pa.string())),
        ("lines", pa.list_(pa.string())),
        ("error", pa.string()),
        ("seconds", pa.float64()),
    ]
)
VIOLATIONS = pa.schema(
    [
        *_COMMON_COLUMNS,
        ("property", pa.string()),
        ("promised", pa.bool_()),
        ("length", pa.int32()),
        ("shortest", pa.bool_()),
        ("conjunct", pa.string()),
        ("values", pa.map_(pa.string(), pa.string())),
        ("cause", pa.string()),
        ("cause_lines", pa.list_(pa.string())),
        ("trace", pa.string()),
    ]
)
OPTIONAL_COLUMNS = frozenset({"world", "bounce"})  # each is absent in one earlier release
DAMAGE_HINT = "restore it, or move it out of the folder and run sweep --resume to redo its jobs"
JOB_DEFAULTS: Mapping[str, Any] = {
    "complete": False,
    "violations": 0,
    "verdicts": [],
    "reductions": [],
    "warnings": [],
    "lines": [],
}


def queried_columns(schema: pa.Schema) -> list[str]:
    """Return the columns that reports can use: all but the maps, which SQLite lacks."""
    return [field.name for field in schema if not pa.types.is_map(field.type)]


def write_chunk(folder: Path, name: str, results: Sequence[JobResult]) -> None:
    """Write a chunk's results. On FileError, its jobs file is absent or unchanged."""
    violations = [row for result in results for row in result.violations]
    if violations:
        write_parquet(
            folder / "violations" / f"{name}.parquet",
            [pa.Table.from_pylist([to_arrow_row(row) for row in violations], VIOLATIONS)],
            VIOLATIONS,
        )
    write_parquet(
        folder / "jobs" / f"{name}.parquet",
        [
            pa.Table.from_pylist(
                [to_arrow_row({**JOB_DEFAULTS, **result.job}) for result in results], JOBS
            )
        ],
        JOBS,
    )


def to_arrow_row(row: Row) -> Row:
    """Convert dict values to lists of pairs, as Arrow requires for maps."""
    return {
        key: [*value.items()] if isinstance(value, dict) else value for key, value in row.items()
    }


def write_parquet(path: Path, groups: Iterable[pa.Table], schema: pa.Schema) -> None:
    """Write a file atomically, one row group per table. Raises FileError."""
    # Spark and SweepFolder both ignore names that start with a dot.
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        try:
            with pq.ParquetWriter(temporary, schema, compression="zstd") as file:
                for table in groups:
                    file.write_table(table)
            temporary.replace(path)
        except BaseException:
            temporary.unlink(missing_ok=True)
            raise
    except (OSError, pa.ArrowException) as error:
        raise FileError(f"{path}: cannot be written: {os_error_text(error)}") from None


def os_error_text(error: Exception) -> str:
    """Extract the operating system's message from an Arrow error or an OSError."""
    match = re.search(r".*\[errno \d+\] (.*)", str(error), re.IGNORECASE | re.DOTALL)
    return match[1] if match is not None else getattr(error, "strerror", None) or str(error)


def read_parquet(path: Path, columns: list[str] | None = None) -> list[Row]:
    """Return the rows of a file, without the optional columns that it lacks. Raises FileError."""
    try:
        if columns is not None and not OPTIONAL_COLUMNS.isdisjoint(columns):
            absent = OPTIONAL_COLUMNS.difference(pq.read_schema(path).names)
            columns = [name for name in columns if name not in absent]
        rows: list[Row] = pq.read_table(path, columns=columns, partitioning=None).to_pylist(
            maps_as_pydicts="strict"
        )
    except (OSError, pa.ArrowException, KeyError) as error:
        raise FileError(
            f"{path}: not a valid Parquet file: {' '.join(str(error).split())[:200]}; {DAMAGE_HINT}"
        ) from None
    return rows


def read_chunks(
    folder: Path, table: str, names: Iterable[str], columns: list[str] | None = None
) -> list[Row]:
    """Return the rows of the named chunks in job order. Raises FileError."""
    paths = (folder / table / f"{name}.parquet" for name in names)
    rows = [
        row
        for path in paths
        if table == "jobs" or path.exists()
        for row in read_parquet(path, columns)
    ]
    return sorted(
        rows,
        key=lambda row: (
            row["number"],
            -1 if row["seed"] is None else row["seed"],
            row.get("property", ""),
        ),
    )
