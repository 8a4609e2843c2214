"""Stores a sweep's result rows where only Spark can reach them: at a URI, or in Spark's cache.

Each wave is a DataFrame. The stores use only the DataFrame API, because a Spark Connect client has
no other access.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

import pyarrow as pa
lazy from pyspark.errors import AnalysisException
lazy from pyspark.sql import DataFrame

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.schema import INHERITED, JOBS, VIOLATIONS, JobRow

from . import frames, store
from .parquet import table_rows
from .store import AMENDMENTS, MANIFEST, RECEIPT, Query, Store, WaveResult

if TYPE_CHECKING:
    from pyspark.sql import SparkSession


class ClusterStore(Store):
    """A store whose rows are read through a Spark session."""

    session: SparkSession

    def __post_init__(self) -> None:
        self.waves: list[DataFrame] = []  # the cached waves, in the order of their jobs
        self.newer: list[DataFrame] = []  # rows that only this object has; see `supersede`

    def supersede(self, rows: pa.Table, scratch: Path | None = None) -> None:
        with self.translating_errors():
            self.newer.append(self.session.createDataFrame(rows, frames.spark_schema(self.schema)))
        self.memo = None

    def answer(self, query: Query) -> list[Any]:
        return self.scan(*query) if self.newer else super().answer(query)

    def rows(self, columns: Sequence[str] | None = None) -> Iterator[JobRow]:
        with self.translating_errors():
            frame = self.frame().select(*columns or ["*"])
            table = self.run(frame.toArrow)
        yield from table_rows(table)

    def hold(self, wave: DataFrame) -> None:
        """Have Spark cache a wave when it runs. The wave may have more columns than the store."""
        self.waves.append(wave.persist())

    def run_wave(self, wave: DataFrame) -> WaveResult:
        """Run a wave into Spark's cache. No row passes the driver."""
        outputs = wave.select(RECEIPT.name).dropna().collect()
        return dict(json.loads(output.receipt) for output in outputs), {}

    def rows_of(self, waves: Sequence[DataFrame]) -> DataFrame:
        return frames.union(waves).select(*self.schema.names)

    def release(self) -> None:
        """Drop the waves from the cache."""
        with self.translating_errors():
            while self.waves:
                self.waves.pop().unpersist()


@dataclass
class RemoteStore(ClusterStore):
    """A folder on a Hadoop file system. Nothing in it is ever moved, replaced or deleted."""

    location: str
    session: SparkSession
    schema: pa.Schema = JOBS
    unwritten: list[DataFrame] = field(default_factory=list)  # waves that have run
    writes: int = 0
    listed: set[str] = field(default_factory=set)  # every file that `pieces` has returned
    lock: Lock = field(default_factory=Lock)

    def open_text(self, name: str) -> DataFrame | None:
        """Return the contents of a file, or of a folder's files; None if there is no such entry."""
        with self.translating_errors():
            try:
                uri = frames.escape_glob(f"{self.location}/{name}")
                frame = self.session.read.text(uri, wholetext=True)
                return frame if frame.inputFiles() else None
            except AnalysisException as error:
                if error.getCondition() != "PATH_NOT_FOUND":
                    raise
        return None

    def read_manifest(self) -> dict[str, Any] | None:
        if not (texts := self.read_texts(MANIFEST)):
            return None
        manifest = store.parse_manifest("".join(texts), f"{self.location}/{MANIFEST}")
        return store.amended(manifest, self.read_texts(AMENDMENTS), self.location)

    def amend(self, counts: Mapping[str, object]) -> None:
        position = len(self.read_texts(AMENDMENTS))
        self.append_text(AMENDMENTS, json.dumps([position, counts]))

    def read_texts(self, name: str) -> set[str]:
        """Return the distinct contents of a folder's files, since a retried task writes twice."""
        if (frame := self.open_text(name)) is None:
            return set()
        with self.translating_errors():
            return {row.value for row in self.run(frame.collect)}

    def begin(self, manifest: dict[str, Any], resume: bool) -> None:
        stored = self.manifest()
        text = json.dumps(manifest)
        if stored is None:
            self.create(text)
            if resume:
                store.note_new_start(self.location, json.loads(text))
        elif store.is_same_release(stored):
            store.require_same_inputs(self.location, stored, json.loads(text), resume)
            if self.schema == JOBS:
                self.look_for_violation()  # now, since Spark may be dead when the sweep ends
        else:
            raise FileError(
                f"{self.location}: holds the results of another release of roamcheck; name another"
                " folder"
            )

    def create(self, manifest: str) -> None:
        """Write the manifest, which also proves that the executors can write here.

        Raises FileError if the folder already has an entry with the name of a result table.
        """
        for name in ("jobs", "violations"):
            if self.open_text(name) is not None:
                raise store.foreign_entry_error(self.location, name)
        self.append_text(MANIFEST, manifest)

    def append_text(self, name: str, text: str) -> None:
        with self.translating_errors():
            frame = self.session.createDataFrame(pa.table({"value": [text]})).coalesce(1)
            writer = frame.write.mode("append")
            uri = f"{self.location}/{name}"
            self.run(lambda: writer.text(uri, compression="none"))

    def table(self, name: str, schema: pa.Schema) -> DataFrame:
        """Return the Parquet files of a subfolder, or an empty DataFrame if there are none."""
        if self.open_text(name) is None:
            return frames.empty_frame(self.session, schema)
        uri = f"{self.location}/{name}"
        return frames.read_parquet(self.session, [uri], schema, self.upgrade)

    def frame(self) -> DataFrame:
        return frames.deduplicate(frames.union([self.table("jobs", self.schema), *self.newer]))

    def supersede(self, rows: pa.Table, scratch: Path | None = None) -> None:
        super().supersede(rows)
        if scratch is None:
            self.writes += 1
            with self.translating_errors():
                self.run(partial(frames.append_parquet, self.newer.pop(), f"{self.location}/jobs"))

    def pieces(self) -> list[str]:
        with self.translating_errors():
            files = self.remember("files", lambda: self.table("jobs", self.schema).inputFiles())
        self.listed.update(files)
        return files

    def require_intact(self) -> None:
        # Spark tells no sizes, and skips an empty file in silence. So compare the numbers of rows.
        known = sum(len(span.seeds) for span in self.spans())
        with self.translating_errors():
            table = self.table("jobs", self.schema)
            if self.listed.difference(table.inputFiles()) or self.run(table.count) < known:
                raise FileError(f"{self.location}/jobs: a file was emptied or deleted meanwhile")

    def frame_of(self, pieces: Sequence[str]) -> DataFrame:
        # Listing a folder takes fewer requests than looking up each of its files.
        is_whole = len(pieces) == len(self.pieces())
        uris = [f"{self.location}/jobs"] if is_whole else map(unquote, pieces)
        return frames.read_parquet(self.session, uris, self.schema, self.upgrade)

    def revision(self) -> object:
        return self.writes

    def run_wave(self, wave: DataFrame) -> WaveResult:
        """Run a wave, and write it and any waiting waves to `jobs/`, with Spark's own writer."""
        result = super().run_wave(wave)
        self.unwritten.append(wave)
        # Two Spark jobs that write to one folder would delete each other's temporary files.
        with self.lock:
            if waves := [self.unwritten.pop() for _ in range(len(self.unwritten))]:
                self.writes += 1
                frames.append_parquet(self.rows_of(waves), f"{self.location}/jobs")
                for written in waves:
                    self.waves.remove(written.unpersist())
        return result

    def tidy(self) -> None:
        self.unwritten.clear()
        with suppress(FileError):  # the session may have failed
            self.release()

    def export_violations(self) -> None:
        """Append to the table `violations` each stored trace that the table lacks."""
        with self.translating_errors():
            violations = self.frame().selectExpr(*INHERITED, "inline(traces)")
            exported = self.table("violations", VIOLATIONS)
            # The anti join keeps the violations that are not exported yet.
            new = violations.join(exported, ["job", "property"], "anti").select(VIOLATIONS.names)
            uri = f"{self.location}/violations"
            self.run(lambda: frames.append_parquet(new, uri))


@dataclass
class CachedStore(ClusterStore):
    """Rows in the executors' cache. Spark recomputes those of a lost executor."""

    session: SparkSession
    schema: pa.Schema = JOBS
    location: str = "Spark's cache"
    prepared: dict[str, Any] | None = None
    tasks_may_stop_early = False  # a recomputed task must give the same rows again
    # Each wave lengthens the query plan, and a kill loses all cached rows anyway.
    min_wave_rounds = 3

    def read_manifest(self) -> dict[str, Any] | None:
        return self.prepared

    def begin(self, manifest: dict[str, Any], resume: bool) -> None:
        self.prepared = manifest

    def amend(self, counts: Mapping[str, object]) -> None:
        self.prepared = {**(self.prepared or {}), **counts}

    def rows(self, columns: Sequence[str] | None = None) -> Iterator[JobRow]:
        return super().rows(columns) if self.waves else iter(())

    def frame(self) -> DataFrame:
        frame = self.rows_of(self.waves or [frames.empty_frame(self.session, self.schema)])
        return frames.deduplicate(frames.union([frame, *self.newer])) if self.newer else frame

    def pieces(self) -> list[DataFrame]:
        return self.waves

    def frame_of(self, pieces: Sequence[DataFrame]) -> DataFrame:
        return self.rows_of(pieces)

    def revision(self) -> object:
        return len(self.waves)

    def lasting_frame(self) -> DataFrame:
        """Return all rows as one cached DataFrame, which outlasts `release`."""
        with self.translating_errors():
            merged = self.frame().persist()
            self.waves.append(merged)  # so that `release` drops it if counting fails
            self.run(merged.count)  # `persist` is lazy
        return self.waves.pop()
