"""SQL access to a sweep's results, through Spark or in-process SQLite.

A query is written in the SQL common to both, and names its tables in braces:

    {jobs}         one row per job
    {verdicts}     one row per job and property
    {violations}   one row per counterexample
    {passed}       one row per job and covered pseudocode line
    {parameters}   one row per job and parameter
"""

from __future__ import annotations

import json
import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING, Any, Protocol

import pyarrow as pa

from roamcheck.checker.cluster.actions import run_with_progress
from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.checker.sweeps.parquet import DAMAGE_HINT
from roamcheck.checker.sweeps.schema import IDENTITY, JOBS, Row
from roamcheck.checker.sweeps.storage import Store

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

SHARED_COLUMNS = [field.name for field in IDENTITY if not pa.types.is_map(field.type)] + ["outcome"]
JOB_COLUMNS = [
    *SHARED_COLUMNS,
    *("params", "complete", "bounded", "states", "runs", "error", "seconds"),
    *("verdicts", "traces", "lines", "fault_model", "loss", "passes_strict"),
]
# The columns of query results that SQLite has no type for.
JSON_COLUMNS = frozenset({"cause_lines", "params", "fault_model"})
BOOLEAN_COLUMNS = frozenset({"searched", "promised", "complete", "bounded", "passes_strict"})


class Backend(Protocol):
    """Runs queries. Raises FileError, EngineSetupError, SparkJobError, KeyboardInterrupt."""

    def rows(self, query: str) -> list[Row]:
        """Return the result of a query."""


@contextmanager
def open_backend(store: Store) -> Iterator[Backend]:
    """Yield a backend on the store's Spark session, or on SQLite if it has none."""
    if store.session is not None:
        try:
            yield SparkBackend(store.session, store)
        except SparkJobError as error:
            if damaged := re.search(r"(\S+\.parquet) is not a Parquet file", str(error)):
                raise FileError(f"{damaged[1]}: not a valid Parquet file; {DAMAGE_HINT}") from None
            raise
        return
    try:
        # The empty name creates a temporary database, which can spill to disk.
        with closing(sqlite3.connect("")) as database:
            yield SqliteBackend(database, store)
    except sqlite3.OperationalError as error:
        raise FileError(f"the report's temporary database failed: {error}") from None


class SparkBackend:
    """Runs queries on Spark, and leaves no view in the session."""

    def __init__(self, session: SparkSession, store: Store) -> None:
        self.session = session
        jobs = store.frame()
        # Table name -> the SQL that expands a job's list or map into one row per item.
        generators = {
            "verdicts": "inline(verdicts)",
            "violations": "inline(traces)",
            "passed": "explode(lines) AS line",
            "parameters": "explode(params) AS (parameter, value)",
        }
        self.tables: dict[str, Any] = {"jobs": jobs} | {
            name: jobs.selectExpr(*SHARED_COLUMNS, generator)
            for name, generator in generators.items()
        }

    def rows(self, query: str) -> list[Row]:
        tables = {name: frame for name, frame in self.tables.items() if f"{{{name}}}" in query}
        rows = run_with_progress(self.session, lambda: self.session.sql(query, **tables).collect())
        return [row.asDict(recursive=True) for row in rows]


class SqliteBackend:
    """Runs queries on a copy of the rows in SQLite, where lists and maps are stored as JSON."""

    def __init__(self, database: sqlite3.Connection, store: Store) -> None:
        self.database = database
        database.execute(f"CREATE TABLE jobs ({', '.join(JOB_COLUMNS)})")
        insert = f"INSERT INTO jobs VALUES ({', '.join('?' * len(JOB_COLUMNS))})"
        for row in store.rows(JOB_COLUMNS):
            database.execute(insert, [_to_sqlite(row.get(name)) for name in JOB_COLUMNS])
            check_interrupt()
        # View name -> (JSON column of `jobs`, the fields to select from each of its items).
        views = {
            "verdicts": ("verdicts", _struct_fields("verdicts")),
            "violations": ("traces", _struct_fields("traces")),
            "passed": ("lines", "value AS line"),
            "parameters": ("params", "key AS parameter, value"),
        }
        for name, (column, fields) in views.items():
            database.execute(
                f"CREATE VIEW {name} AS SELECT {', '.join(SHARED_COLUMNS)}, {fields}"
                f" FROM jobs, json_each(jobs.{column})"
            )
        # What each `{name}` in a query is replaced by.
        self.tables = {name: name for name in ("jobs", *views)}

    def rows(self, query: str) -> list[Row]:
        cursor = self.database.execute(query.format_map(self.tables))
        names = [column[0] for column in cursor.description]
        check_interrupt()
        return [dict(zip(names, map(_from_sqlite, names, row), strict=True)) for row in cursor]


def _struct_fields(column: str) -> str:
    """Return SQLite's equivalent of Spark's `inline` for a column that is a list of structs."""
    names = (field.name for field in JOBS.field(column).type.value_type)
    return ", ".join(f"json_extract(value, '$.{name}') AS `{name}`" for name in names)


def _to_sqlite(value: object) -> object:
    return json.dumps(value, ensure_ascii=False) if isinstance(value, list | dict) else value


def _from_sqlite(column: str, cell: Any) -> object:
    if cell is None:
        return None
    if column in BOOLEAN_COLUMNS:
        return bool(cell)
    return json.loads(cell) if column in JSON_COLUMNS else cell
