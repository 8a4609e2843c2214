"""Spark DataFrame helpers for reading, writing and summarizing a sweep's result rows.

They work on both classic Spark and Spark Connect.
"""

from __future__ import annotations

import pickle
import re
from collections.abc import Callable, Iterable, Iterator, Sequence

import pyarrow as pa
lazy from pyspark.sql import DataFrame as DataFrame
lazy from pyspark.sql import SparkSession as SparkSession
lazy from pyspark.sql.pandas.types import from_arrow_schema
lazy from pyspark.sql.types import StructType

from roamcheck.checker.cluster.failures import package_versions, require_same_versions
from roamcheck.checker.stored.sweeps.rows import RowUpgrade
from roamcheck.checker.sweeps.schema import JOBS, PRECEDENCE_SQL

type Summary[T] = Callable[[Iterable[pa.Table]], T]
# Options passed to each write, so that the session's configuration is untouched.
WRITE_OPTIONS = {
    "mapreduce.fileoutputcommitter.marksuccessfuljobs": "false",
    "compression": "zstd",
}


def spark_schema(schema: pa.Schema) -> StructType:
    return from_arrow_schema(schema)


def empty_frame(session: SparkSession, schema: pa.Schema) -> DataFrame:
    return session.createDataFrame([], spark_schema(schema))


def escape_glob(uri: str) -> str:
    """Return the pattern that matches only `uri`. Spark reads every path as a glob pattern."""
    return re.sub(r"[\\{}\[\]*?]", r"\\\g<0>", uri)


def read_parquet(
    session: SparkSession, uris: Iterable[str], schema: pa.Schema, upgrade: RowUpgrade
) -> DataFrame:
    """Return the files' rows. `upgrade` applies only to the table `jobs`."""
    reader = session.read.schema(spark_schema(upgrade.stored_schema(schema)))
    strict = reader.options(ignoreCorruptFiles="false", ignoreMissingFiles="false")
    frame = strict.parquet(*map(escape_glob, uris))
    return upgrade.on_spark(frame) if schema == JOBS else frame


def append_parquet(frame: DataFrame, uri: str) -> None:
    frame.write.options(**WRITE_OPTIONS).parquet(uri, mode="append")


def deduplicate(frame: DataFrame) -> DataFrame:
    """Keep one row for each job."""
    rank = f"row_number() OVER (PARTITION BY job ORDER BY {PRECEDENCE_SQL}) AS row_rank"
    return frame.selectExpr("*", rank).where("row_rank = 1").drop("row_rank")


def union(parts: Sequence[DataFrame]) -> DataFrame:
    """Return the union of all parts, as a balanced tree: Spark Connect limits a plan's depth."""
    half = len(parts) // 2
    return union(parts[:half]).union(union(parts[half:])) if half else parts[0]


def summarize_partitions[T](frame: DataFrame, summary: Summary[T]) -> list[T]:
    """Return the result of `summary` for each partition, computed by the executors."""
    versions = dict(package_versions())

    def run(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        require_same_versions(versions)
        result = summary(pa.Table.from_batches([batch]) for batch in batches)
        yield pa.RecordBatch.from_pydict({"result": [pickle.dumps(result)]})

    return [pickle.loads(row.result) for row in frame.mapInArrow(run, "result binary").collect()]
