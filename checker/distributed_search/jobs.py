"""Submit the Spark jobs of a distributed state search, and wait for them so that Ctrl-C works."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from tempfile import NamedTemporaryFile

lazy import pyarrow as pa
lazy from pyspark.sql import DataFrame, SparkSession

from roamcheck.checker.cluster.actions import run_with_progress, task_slots
from roamcheck.checker.cluster.failures import SparkJobError, package_versions
from roamcheck.checker.engines.compiled.storage.store import StoreError, as_store_error
from roamcheck.nodes.errors import EngineSetupError

from .tasks import (
    RESULT_DDL,
    SHUFFLE_DDL,
    EdgeScan,
    LevelJob,
    Report,
    expand,
    merge,
    probe_folder,
    scan,
    warm_up_executor,
)
from .values import SerializedValue, unpack_values

# Tuning for a session that roamcheck starts. The results do not depend on it.
SETTINGS = {
    "spark.sql.adaptive.enabled": "false",
    "spark.sql.execution.arrow.maxRecordsPerBatch": "16",  # each record is a whole block of states
    # Turn off shuffle checksums. A retried task may send the same states as different bytes, since
    # each executor has its own tables. Spark would take that for a changed result, and abort.
    "spark.sql.shuffle.orderIndependentChecksum.enabled": "false",
    "spark.sql.shuffle.orderIndependentChecksum.enableFullRetryOnMismatch": "false",
}


class SparkCluster:
    """A Spark session with a fixed number of partitions."""

    def __init__(self, session: SparkSession, partitions: int | None) -> None:
        """Choose the shuffle keys and warm up the executors. Raises EngineSetupError."""
        self.session = session
        self.partitions = partitions or task_slots(session)
        # Called periodically while a job runs; set by `watch`.
        self._observe: Callable[[], None] = lambda: None
        self.shuffle_keys = run_with_progress(session, self._find_shuffle_keys)
        warm_up = partial(warm_up_executor, package_versions())
        run_with_progress(
            session, lambda: self._partition_numbers().mapInArrow(warm_up, "id long").collect()
        )

    def _find_shuffle_keys(self) -> tuple[int, ...]:
        """Return, for each partition, an integer that Spark's hash partitioner routes to it."""
        # Try enough integers that each partition almost certainly gets one.
        keys = self.session.range(32 * self.partitions + 64)
        rows = keys.selectExpr("id", f"pmod(hash(cast(id as int)), {self.partitions}) as part")
        by_partition = {row["part"]: row["id"] for row in rows.collect()}
        return tuple(by_partition[partition] for partition in range(self.partitions))

    def require_shared(self, folder: Path) -> None:
        """Raise EngineSetupError unless the executors see the driver's `folder` and can write."""
        with as_store_error(str(folder)), NamedTemporaryFile(dir=folder, prefix=".probe-") as probe:
            # A task returns a row only if it cannot see the probe file or write next to it.
            task = partial(probe_folder, Path(probe.name))
            failures = self._run_interruptibly(
                lambda: self._partition_numbers().mapInArrow(task, "id long").collect()
            )
        if failures:
            raise EngineSetupError(
                f"{folder}: an executor cannot see or write to this folder; pass --checkpoint a"
                " folder that all machines mount under the same path"
            )

    def watch(self, observe: Callable[[], None]) -> None:
        """Set a callback to be called periodically while a job runs."""
        self._observe = observe

    def run_level(self, job: LevelJob) -> list[tuple[Report, list[SerializedValue]]]:
        """Expand, shuffle and merge one BFS level. Raises StoreError, CorruptDataError."""

        def merged() -> DataFrame:
            sent = self._partition_numbers().mapInArrow(partial(expand, job), SHUFFLE_DDL)
            return sent.repartition(self.partitions, "key").mapInArrow(
                partial(merge, job), RESULT_DDL
            )

        return self._collect_reports(merged)

    def scan(self, task: EdgeScan) -> list[Report]:
        """Scan all states for edges that may lie on a cycle. Raises StoreError."""
        results = self._collect_reports(
            lambda: self._partition_numbers().mapInArrow(partial(scan, task), RESULT_DDL)
        )
        return [report for report, _ in results]

    def trim_edges(self, files: Iterable[str], max_edges: int) -> pa.Table:
        """Repeatedly drop edges without a predecessor or a successor, and return the other edges.

        Stops once at most `max_edges` remain, or a round removes at most 10%. Raises StoreError.
        """
        names = [f"file://{file}" for file in files]  # override Hadoop's default file system

        def trim() -> pa.Table:
            edges = self.session.read.parquet(*names)
            count = edges.count()
            is_shrinking = True
            while count > max_edges and is_shrinking:
                # Swap the column names, so that the joins keep an edge only if its target is some
                # edge's source, and vice versa.
                sources = edges.selectExpr("source as target").distinct()
                targets = edges.selectExpr("target as source").distinct()
                edges = (
                    edges.join(sources, "target", "left_semi")
                    .join(targets, "source", "left_semi")
                    # Materialize the result, so that the query plan does not grow each round.
                    .localCheckpoint()
                )
                remaining = edges.count()
                is_shrinking = 10 * remaining < 9 * count
                count = remaining
            return edges.toArrow()

        return self._run_interruptibly(trim)

    def _partition_numbers(self) -> DataFrame:
        """Return a frame with one row per Spark partition, which holds that partition's number."""
        return self.session.range(0, self.partitions, 1, self.partitions)

    def _collect_reports(
        self, frame: Callable[[], DataFrame]
    ) -> list[tuple[Report, list[SerializedValue]]]:
        """Run the job that `frame` builds, and return each task's report and newly seen values."""
        rows = self._run_interruptibly(lambda: frame().collect())
        return [(json.loads(row["report"]), unpack_values(bytes(row["extra"]))) for row in rows]

    def _run_interruptibly[T](self, work: Callable[[], T]) -> T:
        """Run `work` in a thread and return its result. Raises StoreError, KeyboardInterrupt."""
        try:
            return run_with_progress(self.session, work, lambda _: self._observe())
        except SparkJobError as error:
            raise StoreError(f"Spark: {error}") from None
