"""Notice a statement that decides by a date, as `WHERE expires < ?` does.

SQLite compares in C, where `time/decisions.py` cannot see it. So this looks at the statement's text
and at the data: does it use a column that holds dates for more than to select or assign it?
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
# A column that is only selected or assigned stands before all of these.
DECIDING = re.compile(
    r"(?i)\b(WHERE|ORDER|GROUP|HAVING|ON|CASE|DISTINCT)\b|\w+\W?\s*[-<>]"
    r"|\b(min|max|substr|date|time|datetime|julianday|unixepoch|strftime)\s*\("
)
COLUMNS = (
    "SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table'"
)


def watch_statement(sql: object, query: Query) -> None:
    """Report a decision by a date, if the step is being watched for one."""
    if (watch := WATCH.value) is None or not isinstance(sql, str):
        return
    try:
        is_decision = decides_by_date(sql, query)
    except sqlite3.Error:  # such as the refusal of an authorizer; the warning is the safe side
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
