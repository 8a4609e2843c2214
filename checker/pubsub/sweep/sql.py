"""SQL access to a sweep's results, through Spark or in-process SQLite.

Both backends expose four tables: `jobs`, `violations`, `verdicts` (a row per job and property) and
`passed` (a row per job and covered pseudocode line). Queries use the SQL common to both.
"""

from __future__ import annotations

import json
import re
import sqlite3
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from roamcheck.checker.files import FileError
from roamcheck.checker.interrupts import check_interrupt
from roamcheck.checker.spark.failures import translate_spark_error

from .folder import SweepFolder
from .migration import view_queries
from .tables import DAMAGE_HINT, JOBS, VIOLATIONS, queried_columns, read_parquet
from .worker import Row

if TYPE_CHECKING:
    import pyarrow as pa
    from pyspark.sql import DataFrame, SparkSession

GROUP_COLUMNS = "protocol, readings, radio, world, in_flight, bounce, client_links"


class SparkBackend:
    """Runs queries on Spark, which rereads the files for each query."""

    def __init__(self, session: SparkSession, folder: SweepFolder) -> None:
        self.session, self.folder = session, folder
        done = {*folder.finished_chunks()}
        orphans = sorted(
            path.name
            for path in (folder.path / "violations").glob("[!.]*.parquet")
            if path.stem not in done
        )
        self.read_table("jobs", JOBS, []).createOrReplaceTempView("stored_jobs")
        self.read_table("violations", VIOLATIONS, orphans).createOrReplaceTempView(
            "stored_violations"
        )
        for name, query in view_queries(folder):
            session.sql(query).createOrReplaceTempView(name)
        session.sql(
            f"SELECT engine, seed, {GROUP_COLUMNS}, inline(verdicts) FROM jobs"
        ).createOrReplaceTempView("verdicts")
        session.sql("SELECT protocol, explode(lines) AS line FROM jobs").createOrReplaceTempView(
            "passed"
        )

    def read_table(self, table: str, schema: pa.Schema, orphans: list[str]) -> DataFrame:
        """Return a table's rows, excluding the `orphans` files left by unfinished chunks."""
        from pyspark.sql.functions import col
        from pyspark.sql.pandas.types import from_arrow_schema

        spark_schema, path = from_arrow_schema(schema), self.folder.path / table
        if not path.is_dir():
            return self.session.createDataFrame([], spark_schema)
        frame = self.session.read.schema(spark_schema).parquet(str(path))
        return frame.where(~col("_metadata.file_name").isin(orphans)) if orphans else frame

    def rows(self, query: str) -> list[Row]:
        """Return all result rows. Raises FileError, EngineSetupError, SparkJobError."""
        try:
            result = [row.asDict(recursive=True) for row in self.session.sql(query).collect()]
        except Exception as error:  # Py4J and PySpark raise many types
            raise self.as_file_error(error) or translate_spark_error(error) from None
        check_interrupt()
        return result

    def iter_rows(self, query: str) -> Iterator[Row]:
        """Yield the result rows without holding them all in memory."""
        try:
            for row in self.session.sql(query).toLocalIterator():
                yield row.asDict(recursive=True)
                check_interrupt()
        except Exception as error:
            raise self.as_file_error(error) or translate_spark_error(error) from None

    def as_file_error(self, error: Exception) -> FileError | None:
        """Return a FileError if a Spark error names a Parquet file, otherwise None."""
        match = re.search(r"file:/*(/[^\s,]*?\.parquet)", str(error))
        if match is None:
            return None
        return FileError(f"{match[1]}: not a valid Parquet file; {DAMAGE_HINT}")


class SqliteBackend:
    """Runs queries on a copy of the rows in a temporary SQLite database.

    SQLite has no lists or booleans, so lists are stored as JSON and booleans as 0 and 1.
    """

    VIEWS = f"""
        CREATE VIEW verdicts AS
            SELECT engine, seed, {GROUP_COLUMNS}, json_extract(value, '$.property') AS property,
                   json_extract(value, '$.verdict') AS verdict,
                   json_extract(value, '$.length') AS length
            FROM jobs, json_each(jobs.verdicts);
        CREATE VIEW passed AS SELECT protocol, value AS line FROM jobs, json_each(jobs.lines);"""
    LIST_COLUMNS, BOOLEAN_COLUMNS = {"cause_lines"}, {"searched", "promised"}  # in query results

    def __init__(self, folder: SweepFolder) -> None:
        """Load the finished chunks. Raises FileError, KeyboardInterrupt."""
        self.database = sqlite3.connect("")
        self.load_table(folder, "jobs", JOBS)
        self.load_table(folder, "violations", VIOLATIONS)
        for name, query in view_queries(folder):
            self.database.execute(f"CREATE VIEW {name} AS {query}")
        self.database.executescript(self.VIEWS)

    def load_table(self, folder: SweepFolder, table: str, schema: pa.Schema) -> None:
        """Copy one table's finished chunks. Raises FileError, KeyboardInterrupt."""
        names = queried_columns(schema)
        self.database.execute(f"CREATE TABLE stored_{table} ({', '.join(names)})")
        insert = f"INSERT INTO stored_{table} VALUES ({', '.join('?' * len(names))})"
        for path in (
            folder.path / table / f"{chunk}.parquet" for chunk in folder.finished_chunks()
        ):
            if path.exists():
                rows = read_parquet(path, names)
                self.database.executemany(
                    insert, ([to_sqlite(row.get(name)) for name in names] for row in rows)
                )
                check_interrupt()

    def rows(self, query: str) -> list[Row]:
        """Return all result rows. Raises KeyboardInterrupt."""
        return list(self.iter_rows(query))

    def iter_rows(self, query: str) -> Iterator[Row]:
        """Yield the result rows without holding them all in memory."""
        cursor = self.database.execute(query)
        names = [column[0] for column in cursor.description]
        for row in cursor:
            yield {
                name: self.from_sqlite(name, cell) for name, cell in zip(names, row, strict=True)
            }
            check_interrupt()

    def from_sqlite(self, name: str, cell: Any) -> Any:
        """Convert a cell of column `name` back to its Python value."""
        if name in self.BOOLEAN_COLUMNS:
            return bool(cell)
        return json.loads(cell) if name in self.LIST_COLUMNS else cell


def to_sqlite(value: Any) -> Any:
    """Encode a list as JSON; return other values unchanged."""
    return json.dumps(value, ensure_ascii=False) if isinstance(value, list) else value
