"""DataFrame operations of the stores. They work alike on classic Spark and on Spark Connect."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

import pyarrow as pa

from .schema import PRECEDENCE_SQL

if TYPE_CHECKING:
    from pyspark.sql import DataFrame as DataFrame
    from pyspark.sql import SparkSession as SparkSession
    from pyspark.sql.types import StructType

# These apply to one write, so the session's configuration is untouched.
WRITE_OPTIONS = {
    # Publish each task's file when the task ends. The default waits for the end of the Spark job.
    "mapreduce.fileoutputcommitter.algorithm.version": "2",
    "mapreduce.fileoutputcommitter.marksuccessfuljobs": "false",
    "compression": "zstd",
}


def spark_schema(schema: pa.Schema) -> StructType:
    from pyspark.sql.pandas.types import from_arrow_schema

    return from_arrow_schema(schema)


def empty_frame(session: SparkSession, schema: pa.Schema) -> DataFrame:
    return session.createDataFrame([], spark_schema(schema))


def escape_glob(uri: str) -> str:
    """Return the pattern that matches only `uri`. Spark reads every path as a glob pattern."""
    return re.sub(r"[\\{}\[\]*?]", r"\\\g<0>", uri)


def read_parquet(session: SparkSession, uris: Iterable[str], schema: pa.Schema) -> DataFrame:
    reader = session.read.schema(spark_schema(schema))
    strict = reader.options(ignoreCorruptFiles="false", ignoreMissingFiles="false")
    return strict.parquet(*map(escape_glob, uris))


def append_parquet(frame: DataFrame, uri: str) -> None:
    frame.write.options(**WRITE_OPTIONS).parquet(uri, mode="append")


def deduplicate(frame: DataFrame) -> DataFrame:
    """Keep one row for each job."""
    rank = f"row_number() OVER (PARTITION BY job ORDER BY {PRECEDENCE_SQL}) AS row_rank"
    return frame.selectExpr("*", rank).where("row_rank = 1").drop("row_rank")
