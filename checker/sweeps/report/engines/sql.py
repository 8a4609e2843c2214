"""Loads a sweep's aggregated results into SQLite, and runs the report's queries on them.

`tables.py` describes the tables.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from typing import Any

import pyarrow as pa

from roamcheck.checker.support.interrupts import (
    check_interrupt,
    defer_interrupts,
    is_stop_requested,
)
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.schema import Row

# The columns of query results that SQLite has no type for.
JSON_COLUMNS = frozenset(
    {"params", "fault_model", "cause_readings", "cause_functions", "traces", "pair"}
)
BOOLEAN_COLUMNS = frozenset({"searched", "promised", "complete", "bounded", "passes_strict"})


@contextmanager
def temporary_database() -> Iterator[sqlite3.Connection]:
    """Yield a database that spills to disk. Raises FileError."""
    try:
        with defer_interrupts(), closing(sqlite3.connect("")) as database:
            # Python handles no signal during a query, unless SQLite calls back.
            database.set_progress_handler(is_stop_requested, 100_000)
            yield database
    except sqlite3.OperationalError as error:
        check_interrupt()
        raise FileError(f"the report's temporary database failed: {error}") from None


def load(database: sqlite3.Connection, parts: Iterable[tuple[str, pa.Table]]) -> None:
    """Insert each (name, rows) part into the SQLite table of that name, and define the views."""
    for name, part in parts:
        database.execute(f"CREATE TABLE IF NOT EXISTS {name} ({', '.join(part.schema.names)})")
        insert = f"INSERT INTO {name} VALUES ({', '.join('?' * part.num_columns)})"
        for batch in part.to_batches(4096):
            database.executemany(insert, zip(*map(_to_sqlite, batch.columns), strict=True))
            check_interrupt()
    database.executescript(
        """CREATE VIEW explorations AS SELECT * FROM jobs WHERE seed IS NULL;
           CREATE VIEW parameters AS SELECT number, outcome, key AS parameter, value
                                     FROM explorations, json_each(explorations.params)"""
    )


def select(database: sqlite3.Connection, query: str) -> list[Row]:
    cursor = database.execute(query)
    names = [column[0] for column in cursor.description]
    check_interrupt()
    return [dict(zip(names, map(_from_sqlite, names, row), strict=True)) for row in cursor]


def _to_sqlite(column: pa.Array) -> list[Any]:
    """Return the values of a column, with lists and maps as JSON."""
    values: list[Any] = column.to_pylist(maps_as_pydicts="strict")
    if not pa.types.is_nested(column.type):
        return values
    return [None if value is None else json.dumps(value, ensure_ascii=False) for value in values]


def _from_sqlite(column: str, cell: Any) -> object:
    if cell is None:
        return None
    if column in BOOLEAN_COLUMNS:
        return bool(cell)
    return json.loads(cell) if column in JSON_COLUMNS else cell
