"""Submits the Spark jobs of the distributed search and waits for them interruptibly."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from roamcheck.checker.engines.compiled.store import StoreError
from roamcheck.checker.interrupts import check_interrupt
from roamcheck.checker.spark.failures import package_versions, translate_spark_error
from roamcheck.spec.errors import EngineSetupError

from .tasks import (
    RESULT_DDL,
    SHUFFLE_DDL,
    EdgeScan,
    LevelJob,
    Report,
    expand,
    load_distributed_kernels,
    merge,
    scan,
    warm_up_executor,
)
from .values import SerializedValue, unpack_values

if TYPE_CHECKING:
    import pyarrow as pa
    from pyspark.sql import DataFrame, SparkSession

T = TypeVar("T")

POLL_SECONDS = 0.1
SETTINGS = {
    "spark.sql.adaptive.enabled": "false",  # keeps Spark from coalescing partitions
    "spark.sql.execution.arrow.maxRecordsPerBatch": "16",  # blocks
}


class Cluster:
    """A Spark session with a fixed number of partitions."""

    def __init__(self, session: SparkSession, partitions: int | None) -> None:
        """Choose the shuffle keys and warm up the executors. Raises EngineSetupError."""
        self.session = session
        self.partitions = partitions or max(1, session.sparkContext.defaultParallelism)
        self._observe: Callable[[], None] = lambda: None
        load_distributed_kernels()  # compile once, so that local executors hit the cache
        try:
            key_count = 16 * self.partitions + 64
            rows = (
                session.range(key_count)
                .selectExpr("id", f"pmod(hash(cast(id as int)), {self.partitions}) as part")
                .collect()
            )
            first_key: dict[int, int] = {}
            for row in rows:
                first_key.setdefault(row["part"], row["id"])
            # For each partition, an integer that Spark's hash partitioner routes to it.
            self.shuffle_keys = tuple(first_key[partition] for partition in range(self.partitions))
            session.range(0, 4 * self.partitions, 1, self.partitions).mapInArrow(
                partial(warm_up_executor, package_versions()), "id long"
            ).collect()
        except Exception as error:
            raise translate_spark_error(error) from None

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
        return [
            report
            for report, _ in self._collect_reports(
                lambda: self._partition_numbers().mapInArrow(partial(scan, task), RESULT_DDL)
            )
        ]

    def trim_edges(self, files: Iterable[str], max_edges: int) -> pa.Table:
        """Repeatedly drop edges without a predecessor or a successor, and return the rest.

        Stops at `max_edges`, or when a round removes at most 10%. Raises StoreError.
        """
        names = [*files]

        def trim() -> pa.Table:
            edges = self.session.read.parquet(*names)
            counts = [edges.count()]
            while counts[-1] > max_edges and (len(counts) < 2 or 10 * counts[-1] < 9 * counts[-2]):
                sources, targets = (
                    edges.selectExpr("source as target").distinct(),
                    edges.selectExpr("target as source").distinct(),
                )
                edges = (
                    edges.join(sources, "target", "left_semi")
                    .join(targets, "source", "left_semi")
                    .localCheckpoint()
                )
                counts.append(edges.count())
            return edges.toArrow()

        return self._run_interruptibly(trim)

    def _partition_numbers(self) -> DataFrame:
        return self.session.range(0, self.partitions, 1, self.partitions)

    def _collect_reports(
        self, frame: Callable[[], DataFrame]
    ) -> list[tuple[Report, list[SerializedValue]]]:
        rows = self._run_interruptibly(lambda: frame().collect())
        return [(json.loads(row["report"]), unpack_values(bytes(row["extra"]))) for row in rows]

    def _run_interruptibly(self, work: Callable[[], T]) -> T:
        """Run `work` in a thread and return its result. Raises StoreError, KeyboardInterrupt."""
        try:
            with ThreadPoolExecutor(1) as pool, self._job_settings():
                future = pool.submit(work)
                try:
                    while True:
                        try:
                            return future.result(POLL_SECONDS)
                        except TimeoutError:
                            check_interrupt()
                            self._observe()
                except KeyboardInterrupt:
                    with suppress(Exception):
                        self.session.sparkContext.cancelAllJobs()
                    raise
        except Exception as error:
            raise translate_job_error(error) from None

    @contextmanager
    def _job_settings(self) -> Iterator[None]:
        """Temporarily apply SETTINGS to the session."""
        conf = self.session.conf
        before = {name: conf.get(name) for name in SETTINGS}
        for name, value in SETTINGS.items():
            conf.set(name, value)
        try:
            yield
        finally:
            with suppress(Exception):  # the session may be gone
                for name, previous in before.items():
                    if previous is not None:
                        conf.set(name, previous)


def translate_job_error(error: Exception) -> Exception:
    """Convert a Spark job's exception to an EngineSetupError or a StoreError."""
    translated = translate_spark_error(error)
    return (
        translated
        if isinstance(translated, EngineSetupError)
        else StoreError(f"Spark: {translated}")
    )
