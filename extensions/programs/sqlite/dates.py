"""Detect an SQL statement whose result depends on a date, such as `WHERE expires < ?`.

A program's simulated clock can be coarse, so the checker warns if a date decides something. But
SQLite compares in C, where `time/decisions.py` cannot see it. So this module guesses from the
statement's text and the data. Selecting or assigning a column of dates is harmless. Any other use
is flagged.
"""

from __future__ import annotations

import re
import sqlite3
import sys
from collections.abc import Callable
from typing import Any

from roamcheck.programs.runtime.time.dates import is_date
from roamcheck.programs.runtime.time.decisions import WATCH

Query = Callable[[str], list[Any]]
# Matches where a statement may begin to compare or compute. Columns that are only selected or
# assigned come before the first match.
DECIDING = re.compile(
    r"(?i)\b(WHERE|ORDER|GROUP|HAVING|ON|CASE|DISTINCT)\b|\w+\W?\s*[-<>]"
    r"|\b(min|max|substr|date|time|datetime|julianday|unixepoch|strftime)\s*\("
)
COLUMNS = (
    "SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table'"
)


def watch_statement(sql: object, query: Query) -> None:
    """If the current step is being watched, tell the watcher when `sql` depends on a date."""
    if (watch := WATCH.value) is None or not isinstance(sql, str):
        return
    try:
        is_decision = decides_by_date(sql, query)
    except sqlite3.Error:  # e.g. an authorizer refused our query; warn to be safe
        is_decision = True
    if is_decision:
        watch.note(sys._getframe())


def decides_by_date(sql: str, query: Query) -> bool:
    if (start := DECIDING.search(sql)) is None:
        return False
    words = set(re.findall(r"\w+", sql[start.start() :].lower()))
    for table, column in query(COLUMNS):
        if column.lower() in words:
            rows = query(f"SELECT {quoted(column)} FROM {quoted(table)}")
            if any(is_date(value) for (value,) in rows):
                return True
    return False


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
