"""Stores that only Spark can reach: a URI of the cluster's file system, and the executors' cache.

They use nothing but the DataFrame API, because a Spark Connect client has no other access.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import reduce
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import pyarrow as pa

from roamcheck.checker.cluster.actions import run_with_progress
from roamcheck.checker.cluster.failures import summarize_error
from roamcheck.checker.core.storage.files import FileError
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.quoting import printable

from . import frames, store
from .schema import IDENTITY, JOBS, VIOLATIONS, Row
from .store import MANIFEST, Store

if TYPE_CHECKING:
    from pyspark.sql import DataFrame, SparkSession


class ClusterStore(Store):
    """A store whose rows are read through a Spark session."""

    session: SparkSession

    def rows(self, columns: Sequence[str] | None = None) -> Iterator[Row]:
        with self.translating_errors():
            frame = self.frame().select(*columns or ["*"])
            table = run_with_progress(self.session, frame.toArrow)
        # Convert a few rows at a time, since Python objects take more memory than Arrow data.
        for batch in table.to_batches(256):
            yield from batch.to_pylist(maps_as_pydicts="strict")

    @contextmanager
    def translating_errors(self) -> Iterator[None]:
        """Turn the exceptions of Py4J, gRPC and PySpark into a FileError of one line."""
        try:
            yield
        except RoamcheckError:
            raise
        except Exception as error:
            reason = summarize_error(error)
            if "No FileSystem for scheme" in reason or "ClassNotFoundException" in reason:
                reason = (
                    f"the scheme {self.location.partition(':')[0]} is not supported by this Spark"
                    " installation; add its Hadoop connector, or name another folder"
                )
            raise FileError(f"{printable(self.location)}: {reason}") from None


@dataclass
class RemoteStore(ClusterStore):
    """A folder on a Hadoop file system. Nothing in it is ever moved, replaced or deleted."""

    location: str
    session: SparkSession
    schema: pa.Schema = JOBS

    def open_text(self, name: str) -> DataFrame | None:
        """Return the contents of a file, or of a folder's files; None if there is no such entry."""
        from pyspark.errors import AnalysisException

        with self.translating_errors():
            try:
                uri = frames.escape_glob(f"{self.location}/{name}")
                frame = self.session.read.text(uri, wholetext=True)
                return frame if frame.inputFiles() else None
            except AnalysisException as error:
                if error.getCondition() != "PATH_NOT_FOUND":
                    raise
        return None

    def manifest(self) -> dict[str, Any] | None:
        """Return the record of what the stored rows depend on, or None if there is none."""
        if (frame := self.open_text(MANIFEST)) is None:
            return None
        with self.translating_errors():
            rows = run_with_progress(self.session, frame.collect)
        text = "".join({row.value for row in rows})  # a repeated task leaves identical files
        return store.parse_manifest(text, f"{self.location}/{MANIFEST}")

    def prepare(self, kind: str, asked: Mapping[str, Any], questions: int, resume: bool) -> None:
        """Write the manifest of a new sweep, or raise FileError unless the stored one can resume.

        `kind` is the type of work, `asked` holds the inputs that the rows depend on, and
        `questions` is the number of configurations. `resume` permits reusing stored rows.
        """
        stored = self.manifest()
        text = json.dumps(store.make_manifest(kind, asked, questions))
        if stored is None:
            self.create(text)
            if resume:
                store.note_new_start(self.location, json.loads(text))
        elif store.is_same_release(stored):
            store.require_same_inputs(self.location, stored, json.loads(text), resume)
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
        with self.translating_errors():
            frame = self.session.createDataFrame(pa.table({"value": [manifest]})).coalesce(1)
            writer = frame.write.mode("append")
            uri = f"{self.location}/{MANIFEST}"
            run_with_progress(self.session, lambda: writer.text(uri, compression="none"))

    def table(self, name: str, schema: pa.Schema) -> DataFrame:
        """Return the Parquet files of a subfolder, or an empty DataFrame if there are none."""
        if self.open_text(name) is None:
            return frames.empty_frame(self.session, schema)
        return frames.read_parquet(self.session, [f"{self.location}/{name}"], schema)

    def frame(self) -> DataFrame:
        return frames.deduplicate(self.table("jobs", self.schema))

    def write(self, frame: DataFrame) -> None:
        frames.append_parquet(frame, f"{self.location}/jobs")

    def export_violations(self) -> None:
        """Append a row to the table `violations` for each trace of a job that it lacks."""
        with self.translating_errors():
            violations = self.frame().selectExpr(*IDENTITY.names, "inline(traces)")
            exported = self.table("violations", VIOLATIONS)
            # The anti join keeps the violations that are not exported yet.
            new = violations.join(exported, ["job", "property"], "anti").select(VIOLATIONS.names)
            uri = f"{self.location}/violations"
            run_with_progress(self.session, lambda: frames.append_parquet(new, uri))


@dataclass
class CachedStore(ClusterStore):
    """Rows in the executors' cache. Spark recomputes those of a lost executor."""

    session: SparkSession
    schema: pa.Schema = JOBS
    location: str = "Spark's cache"
    parts: list[DataFrame] = field(default_factory=list)

    def rows(self, columns: Sequence[str] | None = None) -> Iterator[Row]:
        return super().rows(columns) if self.parts else iter(())

    def frame(self) -> DataFrame:
        parts = self.parts or [frames.empty_frame(self.session, self.schema)]
        return reduce(lambda left, right: left.union(right), parts)

    def write(self, frame: DataFrame) -> None:
        """Compute `frame`, and keep it in the executors' cache as one more of `parts`."""
        # Spark caches by query plan, so an equal sweep would otherwise share these rows.
        frame = frame.where(f"job != '{uuid4()}'")
        self.parts.append(frame.persist())
        frame.count()  # `persist` is lazy

    def merge(self) -> DataFrame:
        """Return all rows as one cached DataFrame, which its `unpersist()` releases."""
        # Cache the union as a new last part. The others stay until `release`.
        if len(self.parts) != 1:
            run_with_progress(self.session, lambda: self.write(self.frame()))
        return self.parts.pop()

    def release(self) -> None:
        """Drop everything from the cache but the result of `merge`."""
        with self.translating_errors():
            while self.parts:
                self.parts.pop().unpersist()
