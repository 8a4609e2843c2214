"""The tables of a sweep, asked by SQL: of Spark, or of SQLite in this process.

Both know four tables: `jobs` and `violations` as they are in the files, `verdicts` with a row for
each job and property, and `passed` with a row for each job and printed line that the job passed.
Each query is written once, in the SQL that both understand.
"""

from __future__ import annotations

import json
import re
import sqlite3
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from roamcheck.checker.files import FileError
from roamcheck.checker.interrupts import check_interrupt
from roamcheck.checker.spark.failures import failure

from .folder import Folder
from .migration import view_queries
from .tables import DAMAGE_HINT, JOBS, VIOLATIONS, queried_columns, read
from .worker import Row

if TYPE_CHECKING:
    from pyspark.sql import DataFrame, SparkSession

WITHIN = "protocol, readings, radio, world, in_flight, bounce, client_links"


class OnSpark:
    """Spark reads the files anew for each query, on as many machines as it has."""

    def __init__(self, session: SparkSession, folder: Folder) -> None:
        self.session, self.folder = session, folder
        done = {*folder.done()}
        strays = sorted(
            path.name
            for path in (folder.path / "violations").glob("[!.]*.parquet")
            if path.stem not in done
        )
        self.see("jobs", JOBS, []).createOrReplaceTempView("stored_jobs")
        self.see("violations", VIOLATIONS, strays).createOrReplaceTempView("stored_violations")
        for name, query in view_queries(folder):
            session.sql(query).createOrReplaceTempView(name)
        session.sql(
            f"SELECT engine, seed, {WITHIN}, inline(verdicts) FROM jobs"
        ).createOrReplaceTempView("verdicts")
        session.sql("SELECT protocol, explode(lines) AS line FROM jobs").createOrReplaceTempView(
            "passed"
        )

    def see(self, table: str, schema: Any, strays: list[str]) -> DataFrame:
        """The rows of a table, without those of files that a kill has left."""
        from pyspark.sql.functions import col
        from pyspark.sql.pandas.types import from_arrow_schema

        known, path = from_arrow_schema(schema), self.folder.path / table
        if not path.is_dir():
            return self.session.createDataFrame([], known)
        frame = self.session.read.schema(known).parquet(str(path))
        return frame.where(~col("_metadata.file_name").isin(strays)) if strays else frame

    def rows(self, query: str) -> list[Row]:
        """The answer.  Raises FileError, EngineSetupError, SparkFailed, KeyboardInterrupt."""
        try:
            found = [row.asDict(recursive=True) for row in self.session.sql(query).collect()]
        except Exception as error:  # whatever Spark says
            raise self.damage(error) or failure(error) from None
        check_interrupt()
        return found

    def each(self, query: str) -> Iterator[Row]:
        """The same, one row after the other, for answers that are large."""
        try:
            for row in self.session.sql(query).toLocalIterator():
                yield row.asDict(recursive=True)
                check_interrupt()
        except Exception as error:
            raise self.damage(error) or failure(error) from None

    def damage(self, error: Exception) -> FileError | None:
        """What it means if a file cannot be read."""
        found = re.search(r"file:/*(/[^\s,]*?\.parquet)", str(error))
        if found is None:
            return None
        return FileError(f"{found[1]}: no sound Parquet file; {DAMAGE_HINT}")


class InSqlite:
    """SQLite gets a copy of the rows, in a temporary file that it removes itself.

    SQLite has neither lists nor truth values: lists are kept as JSON, truth values as 0 and 1.
    """

    VIEWS = f"""
        CREATE VIEW verdicts AS
            SELECT engine, seed, {WITHIN}, json_extract(value, '$.property') AS property,
                   json_extract(value, '$.verdict') AS verdict,
                   json_extract(value, '$.length') AS length
            FROM jobs, json_each(jobs.verdicts);
        CREATE VIEW passed AS SELECT protocol, value AS line FROM jobs, json_each(jobs.lines);"""
    LISTS, TRUTHS = {"cause_lines"}, {"searched", "promised"}  # columns of answers

    def __init__(self, folder: Folder) -> None:
        """Raises FileError, KeyboardInterrupt."""
        self.database = sqlite3.connect("")
        self.copy(folder, "jobs", JOBS)
        self.copy(folder, "violations", VIOLATIONS)
        for name, query in view_queries(folder):
            self.database.execute(f"CREATE VIEW {name} AS {query}")
        self.database.executescript(self.VIEWS)

    def copy(self, folder: Folder, table: str, schema: Any) -> None:
        """The rows of all chunks that are done.  Raises FileError, KeyboardInterrupt."""
        names = queried_columns(schema)
        self.database.execute(f"CREATE TABLE stored_{table} ({', '.join(names)})")
        insert = f"INSERT INTO stored_{table} VALUES ({', '.join('?' * len(names))})"
        for path in (folder.path / table / f"{chunk}.parquet" for chunk in folder.done()):
            if path.exists():
                rows = read(path, names)
                self.database.executemany(
                    insert, ([as_cell(row.get(name)) for name in names] for row in rows)
                )
                check_interrupt()

    def rows(self, query: str) -> list[Row]:
        """The answer.  Raises KeyboardInterrupt."""
        return list(self.each(query))

    def each(self, query: str) -> Iterator[Row]:
        """The same, one row after the other."""
        found = self.database.execute(query)
        names = [column[0] for column in found.description]
        for row in found:
            yield {name: self.value(name, cell) for name, cell in zip(names, row, strict=True)}
            check_interrupt()

    def value(self, name: str, cell: Any) -> Any:
        """The value that a cell of an answer stands for."""
        if name in self.TRUTHS:
            return bool(cell)
        return json.loads(cell) if name in self.LISTS else cell


def as_cell(value: Any) -> Any:
    """The value as SQLite can keep it."""
    return json.dumps(value, ensure_ascii=False) if isinstance(value, list) else value
