"""`LocalStore`: results in a folder of this machine, whether or not the executors can see it.

Executors that see the folder write their rows into it. Otherwise the driver fetches the rows and
appends them. Either way new rows go to new files, so a job may have several rows: readers skip the
superseded ones, and `tidy` removes them.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from shutil import rmtree
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import pyarrow as pa

from roamcheck.checker.cluster.session import is_connect
from roamcheck.checker.core.storage.files import (
    FileError,
    exists,
    read_text,
    require_writable_folder,
)
from roamcheck.checker.core.storage.jsonlines import encode_line, parse_object
from roamcheck.checker.core.storage.manifests import reject_newer, write_manifest
from roamcheck.checker.core.storage.resume import reuse_or_archive
from roamcheck.checker.core.storage.scratch import exclusive

from . import frames, store
from .parquet import DAMAGE_HINT, atomic_file, read_rows, to_table, write_table
from .schema import BOOKKEEPING, IDENTITY, JOBS, VIOLATIONS, Row, precedence, violation_rows
from .sharing import FolderMark, is_seen_by_executors
from .store import MANIFEST, Store

if TYPE_CHECKING:
    from pyspark.sql import DataFrame, SparkSession

LINES = "grid.jsonl"
LEGACY_MANIFEST = "grid.json"
TABLES = ("jobs", "violations")
GRID_ENTRIES = ("runs.parquet", LINES, LEGACY_MANIFEST)
SWEEP_ENTRIES = ("plan", *TABLES, "traces", *GRID_ENTRIES, MANIFEST)
# The names that Spark and `append` give to files, and those of their temporaries and checksums.
PART = re.compile(r"part-(\d+-)?[0-9a-f-]{36}([-.]c\d+\.zstd)?\.parquet")
LEFTOVER = re.compile(rf"\.{PART.pattern}\.(crc|\d+)")


@dataclass
class LocalStore(Store):
    """A folder that this process reads and writes directly, without Java."""

    path: Path
    session: SparkSession | None = None
    schema: pa.Schema = JOBS

    def __post_init__(self) -> None:
        self.path = self.path.absolute()
        self.location = str(self.path)

    def locked(self) -> AbstractContextManager[None]:
        return exclusive(self.path)

    # ---- the manifest ----------------------------------------------------------------------------

    def manifest(self) -> dict[str, Any] | None:
        path = self.manifest_path()
        return store.parse_manifest(read_text(str(path)), str(path)) if exists(str(path)) else None

    def manifest_path(self) -> Path:
        """Return the manifest's file, which is in a subfolder if Spark wrote it to a URI."""
        path = self.path / MANIFEST
        return min(path.glob("part-*"), default=path) if os.path.isdir(path) else path

    def prepare(self, kind: str, asked: Mapping[str, Any], questions: int, resume: bool) -> None:
        """Write the manifest, after checking that any stored rows may be reused.

        `kind` is the type of work, `asked` holds the inputs that the rows depend on, and
        `questions` is the number of configurations. With `resume`, rows of the same inputs are
        kept, and those of another release are moved to a subfolder. Any other stored rows raise
        FileError.
        """
        stored = self.manifest()
        # Through JSON and back, so that it compares equal to a stored one (tuples become lists).
        current = json.loads(json.dumps(store.make_manifest(kind, asked, questions)))
        require_writable_folder(self.path)
        if stored is None:
            self.claim(current, resume)
        elif not store.is_same_release(stored):
            self.archive(SWEEP_ENTRIES, current, resume)
        # Without stored rows there is nothing to lose, so the inputs may differ.
        elif self.files():
            store.require_same_inputs(self.location, stored, current, resume)
            self.superseded()  # reports a damaged file before any work
        if current != stored:
            path = self.manifest_path()
            write_manifest(path, current)
            path.with_name(f".{path.name}.crc").unlink(missing_ok=True)  # Hadoop's, now outdated

    def claim(self, manifest: Mapping[str, Any], resume: bool) -> None:
        """Make room in a folder without a manifest, which may hold an earlier release's grid.

        A grid is the result of a parameter sweep in the earlier format; with `resume` it is moved
        to a subfolder. `manifest` describes the new sweep. Raises FileError if unrelated files have
        the names of results.
        """
        for name in TABLES:
            if (self.path / name).exists():
                raise store.foreign_entry_error(self.location, name)
        if (self.path / LINES).exists():
            path = self.path / LEGACY_MANIFEST
            legacy = (parse_object(read_text(str(path))) if path.exists() else None) or {}
            reject_newer(path, legacy.get("format"), legacy.get("version"))
            self.archive(GRID_ENTRIES, manifest, resume)
        # A `runs.parquet` without `grid.jsonl` is not taken for such a grid.
        elif (self.path / GRID_ENTRIES[0]).exists():
            raise store.foreign_entry_error(self.location, GRID_ENTRIES[0])
        elif resume:
            store.note_new_start(self.location, manifest)

    def archive(self, entries: Sequence[str], manifest: Mapping[str, Any], resume: bool) -> None:
        """Move another release's results to a subfolder. Raises FileError without `resume`."""
        noun = store.noun_for(manifest)
        # The empty stored inputs match no version, so the results are never reused.
        reuse_or_archive(self.path, {}, manifest["asked"], kind=noun, files=entries, resume=resume)

    # ---- reading ---------------------------------------------------------------------------------

    def files(self, table: str = "jobs") -> list[Path]:
        """Return a table's Parquet files, without hidden and temporary ones."""
        return sorted((self.path / table).glob("[!._]*.parquet"))

    def superseded(self, files: Sequence[Path] | None = None) -> dict[Path, set[int]]:
        """Return, by file, the indices of the rows that lose to another row of the same job.

        A retried job has several rows. A result wins over an error, and then the latest attempt
        wins. Raises FileError for a damaged file.
        """
        # By job: the (sort key, file, row index) of its best row so far.
        best: dict[str, tuple[tuple[bool, int, float], Path, int]] = {}
        indices: dict[Path, set[int]] = {}
        for path in self.files() if files is None else files:
            for index, row in enumerate(read_rows(path, BOOKKEEPING.names)):
                if any(row.get(name) is None for name in ("job", "attempt", "seconds")):
                    raise FileError(f"{path}: not a result file of this sweep; {DAMAGE_HINT}")
                entry = (precedence(row), path, index)
                if row["job"] in best:
                    entry, loser = sorted([entry, best[row["job"]]])
                    _, loser_path, loser_index = loser
                    indices.setdefault(loser_path, set()).add(loser_index)
                best[row["job"]] = entry
        return indices

    def rows(self, columns: Sequence[str] | None = None) -> Iterator[Row]:
        files = self.files()
        superseded = self.superseded(files)
        for path in files:
            yield from without(read_rows(path, columns), superseded.get(path, set()))

    def frame(self) -> DataFrame:
        """Return a DataFrame with one row for each job, even if a retry has stored several."""
        files = self.files()
        frame = self.read_frame(files, self.schema)
        return frames.deduplicate(frame) if self.superseded(files) else frame

    def read_frame(self, files: Sequence[Path], schema: pa.Schema) -> DataFrame:
        """Return the rows of `files`, which are uploaded unless the executors see the folder."""
        assert self.session is not None
        if not files:
            return frames.empty_frame(self.session, schema)
        if self.is_shared:
            return frames.read_parquet(self.session, map(file_uri, files), schema)
        table = pa.concat_tables(to_table(read_rows(path), schema) for path in files)
        return self.session.createDataFrame(table, frames.spark_schema(schema))

    @cached_property
    def is_shared(self) -> bool:
        """Whether Spark's driver and executors can all use this folder directly."""
        # A Connect server's own view of the disk is unknown, and Hadoop misreads these characters.
        if (
            self.session is None
            or is_connect(self.session)
            or re.search(r"[:\\]|[^ -~]", self.location)
        ):
            return False
        # In local mode, the executors run on this machine. Otherwise a Spark job must ask them.
        if re.fullmatch(r"local(\[.*\])?", str(self.session.sparkContext.master)):
            return True
        return is_seen_by_executors(self.session, self.slots, self.mark())

    def mark(self) -> FolderMark:
        """Return the mark by which an executor can tell whether it sees this folder."""
        return FolderMark.from_file(self.manifest_path())

    # ---- writing ---------------------------------------------------------------------------------

    def write(self, frame: DataFrame) -> None:
        frames.append_parquet(frame, file_uri(self.path / "jobs"))

    def append(self, table: pa.Table) -> None:
        """Add rows from this process, atomically."""
        write_table(self.path / "jobs" / f"part-{uuid4()}.parquet", table.cast(self.schema))

    def tidy(self) -> None:
        """Remove temporary files and superseded rows, so that any Parquet reader counts right."""
        rmtree(self.path / "jobs" / "_temporary", ignore_errors=True)  # Hadoop's
        for path in (path for table in TABLES for path in (self.path / table).glob(".part-*")):
            if LEFTOVER.fullmatch(path.name):
                path.unlink(missing_ok=True)
        with suppress(FileError):  # on a full disk, the rows stay and `rows` skips them
            for path, indices in self.superseded().items():
                # Replace the file by one with its other rows, if a sweep has written it.
                if PART.fullmatch(path.name):
                    if kept := without(read_rows(path), indices):
                        self.append(to_table(kept, self.schema))
                    path.unlink(missing_ok=True)

    def export_violations(self) -> None:
        """Give each file of `jobs/` a file of the same name in `violations/`, with a row per trace.

        Exported files whose counterpart in `jobs/` is gone are deleted.
        """
        names = {path.name for path in self.files("jobs")}
        exported = {path.name for path in self.files("violations")}
        for name in filter(PART.fullmatch, exported - names):
            (self.path / "violations" / name).unlink(missing_ok=True)
        for name in names - exported:
            rows = read_rows(self.path / "jobs" / name, [*IDENTITY.names, "traces"])
            violations = [violation for row in rows for violation in violation_rows(row)]
            write_table(self.path / "violations" / name, to_table(violations, VIOLATIONS))

    def export_lines(self, records: Iterable[Row]) -> None:
        with atomic_file(self.path / LINES) as file:
            for record in records:
                file.write(f"{encode_line(record)}\n".encode(errors="backslashreplace"))


def file_uri(path: Path) -> str:
    """Return the path as Hadoop takes it: with a scheme, lest it use the default file system."""
    return f"file://{path.resolve().as_posix()}"


def without(rows: Iterable[Row], indices: set[int]) -> list[Row]:
    return [row for index, row in enumerate(rows) if index not in indices]
