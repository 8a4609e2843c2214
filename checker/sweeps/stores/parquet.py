"""Reads and writes local Parquet files without Java, with one-line errors."""

from __future__ import annotations

import os
import re
import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.writing import write_file
from roamcheck.checker.sweeps.schema import JobRow
from roamcheck.nodes.support.parsing import LimitError

# Bytes read as one group. Summarizing a group takes several times this memory.
MAX_UNPACKED_BYTES = 4 << 30  # of a file that is read whole; a task's rows have about 32 MiB
GROUP_BYTES = 8 << 20
GROUP_FILES = 100  # the most files in a group; each table has a large memory overhead
# The column that lists the pseudocode lines that a run covered. It stays dictionary-encoded, since
# as strings it would take most of a row's memory.
LINE_NAMES = "lines.list.element"
DAMAGE_HINT = "restore it, or move it out of the folder and run sweep --resume to redo its jobs"


class _NoPandas:
    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        if name == "pandas":
            raise ModuleNotFoundError(name=name)


def keep_pandas_unloaded() -> None:
    """Make Arrow believe that pandas is not installed, unless it is loaded already.

    Arrow imports pandas for its first array, only to test whether the list is a `Series`. That
    costs a small sweep a sixth of its time. Arrow remembers a failed import, and tries again only
    when it is asked to convert to or from pandas. So only a command without Spark may call this.
    """
    # A finder must refuse the import, since Cython takes a None in `sys.modules` for the module.
    sys.meta_path.insert(0, _NoPandas)
    try:
        pa.array([0])  # without a type, since inferring one makes a separate attempt
    finally:
        sys.meta_path.remove(_NoPandas)


def to_table(rows: Sequence[Mapping[str, Any]], schema: pa.Schema) -> pa.Table:
    """Return the rows as a table. Absent columns are null."""
    try:
        return pa.Table.from_pylist(rows, schema)
    except UnicodeEncodeError:
        return pa.Table.from_pylist(escape_surrogates(rows), schema)


def escape_surrogates(value: Any) -> Any:
    """Escape the characters that UTF-8 cannot encode, as in the name of a Latin-1 file."""
    if isinstance(value, dict):
        return dict(escape_surrogates([*value.items()]))
    if isinstance(value, list | tuple):
        return [*map(escape_surrogates, value)]
    return value.encode(errors="backslashreplace").decode() if isinstance(value, str) else value


def encode_table(table: pa.Table) -> bytes:
    """Return the contents of a Parquet file."""
    content = pa.BufferOutputStream()
    pq.write_table(table, content, compression="zstd")
    return bytes(content.getvalue())


def write_table(path: Path, table: pa.Table) -> None:
    """Write a file atomically. Raises FileError."""
    write_file(path, encode_table(table), durable=True)


@contextmanager
def reporting_damage(path: Path) -> Iterator[None]:
    """Turn a failure to read a Parquet file into a FileError."""
    try:
        yield
    except FileError:
        raise
    except (OSError, pa.ArrowException, KeyError, ValueError) as error:
        reason = re.sub(r"\s+", " ", str(error))[:200]
        raise FileError(f"{path}: not a valid Parquet file: {reason}; {DAMAGE_HINT}") from None


def refuse_damaged_file(spark_error: str) -> None:
    """Raise FileError if Spark's message says that it cannot read a Parquet file."""
    if damaged := re.search(r"(\S+\.parquet) is not a Parquet file", spark_error):
        raise FileError(f"{damaged[1]}: not a valid Parquet file; {DAMAGE_HINT}") from None


def count_rows(path: Path) -> int:
    """Return the number of rows of a file, without reading them. Raises FileError."""
    with reporting_damage(path), path.open("rb") as file:
        return int(pq.ParquetFile(file, pre_buffer=False).metadata.num_rows)


def read_table(
    path: Path, columns: Sequence[str] | None = None, encoded: Sequence[str] = ()
) -> pa.Table:
    """Read `columns` from a Parquet file, omitting any that it lacks. Raises FileError.

    The column paths in `encoded` stay dictionary-encoded.
    """
    with reporting_damage(path), path.open("rb") as file:
        # Read a small file in one go. Otherwise Arrow calls back into Python for each column, and
        # holds the GIL meanwhile.
        is_small = os.fstat(file.fileno()).st_size <= GROUP_BYTES
        source = pa.BufferReader(file.read()) if is_small else file
        try:
            reader = pq.ParquetFile(source, pre_buffer=False, read_dictionary=encoded)
        except KeyError:  # the file lacks an `encoded` path, or names list items differently
            reader = pq.ParquetFile(source, pre_buffer=False)
        groups = map(reader.metadata.row_group, range(reader.num_row_groups))
        if sum(group.total_byte_size for group in groups) > MAX_UNPACKED_BYTES:
            problem = LimitError.of_size(MAX_UNPACKED_BYTES, "uncompressed bytes")
            raise FileError(f"{path}: {problem}; {DAMAGE_HINT}")
        return reader.read(columns, use_threads=False)


def read_groups(
    files: Sequence[Path], read: Callable[[Path], pa.Table]
) -> Iterator[dict[Path, pa.Table]]:
    """Yield the table of each file, in groups of about GROUP_BYTES. Raises FileError.

    `pyarrow.dataset` takes longer for each file.
    """
    group = {}
    size = 0
    for path, table in zip(files, read_ahead(files, read), strict=True):
        check_interrupt()
        group[path] = table
        size += group[path].get_total_buffer_size()
        if size >= GROUP_BYTES or len(group) == GROUP_FILES or path == files[-1]:
            yield group
            group = {}
            size = 0


def read_ahead(files: Sequence[Path], read: Callable[[Path], pa.Table]) -> Iterator[pa.Table]:
    """Yield each file's table, while other threads decode the next few."""
    with ThreadPoolExecutor(2) as pool:
        pending = deque[Future[pa.Table]]()
        depth = 1
        for path in files:
            pending.append(pool.submit(read, path))
            while len(pending) > depth:
                table = pending.popleft().result()
                depth = min(GROUP_FILES, GROUP_BYTES // (1 + table.get_total_buffer_size()))
                yield table
        yield from (each.result() for each in pending)


def read_rows(path: Path) -> list[Any]:
    """Return the rows of a file. Raises FileError."""
    with reporting_damage(path):
        return [*table_rows(read_table(path))]


def table_rows(table: pa.Table) -> Iterator[JobRow]:
    """Yield the rows, converted a few at a time, since they take more memory than Arrow data."""
    for batch in table.to_batches(256):
        yield from batch.to_pylist(maps_as_pydicts="strict")
