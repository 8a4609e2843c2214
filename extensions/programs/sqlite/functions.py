"""Make SQLite's date and random functions use the checked program's simulated clock and entropy.

The checker may run a step many times, and needs the same result each time. A column with `DEFAULT
CURRENT_TIMESTAMP` would break that. So Python functions override the built-in ones. They call
`datetime.now` and `os.urandom`, which are simulated during a step.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from typing import Any

from roamcheck.nodes.support.redirection import unredirected

Function = Callable[..., Any]
CONNECT = unredirected(sqlite3.connect)
# The position of each function's time argument. If that argument is missing, it means "now".
DATE_FUNCTIONS = dict.fromkeys(("date", "time", "datetime", "julianday", "unixepoch"), 0)
DATE_FUNCTIONS["strftime"] = 1
KEYWORDS = {"current_date": "date", "current_time": "time", "current_timestamp": "datetime"}


def date_function(name: str, *arguments: Any) -> Any:
    """Evaluate an SQL call such as `date('now', '+1 day')` at the program's time.

    Only "now" is replaced. A new connection, which has SQLite's own functions, does the rest.
    """
    values = [*arguments]
    position = DATE_FUNCTIONS[name]
    if len(values) == position or str(values[position]).lower() == "now":
        now = datetime.now(UTC)
        values[position : position + 1] = [now.isoformat(timespec="milliseconds")]
    with closing(CONNECT(":memory:")) as plain:
        call = f"SELECT {name}({', '.join('?' * len(values))})"
        return plain.execute(call, values).fetchone()[0]


def random_bytes(size: int) -> bytes:
    """Answer SQL's `randomblob`, which returns at least one byte."""
    return os.urandom(max(size, 1))


def random_integer() -> int:
    """Answer SQL's `random`, whose result is a signed number of 64 bits."""
    return int.from_bytes(os.urandom(8), signed=True)


def add_functions(connection: sqlite3.Connection, wrap: Callable[[Function], Function]) -> None:
    """Override SQLite's date and random functions on a new connection.

    Each replacement is passed through `wrap`, so that the caller can record its results. This
    bypasses the subclass's `create_function`, which would add each function to the compared state.
    An argument count of -1 allows any number.
    """
    create = partial(sqlite3.Connection.create_function, connection)
    for name in DATE_FUNCTIONS:  # an index or a constraint may use these
        create(name, -1, wrap(partial(date_function, name)), deterministic=True)
    for keyword, name in KEYWORDS.items():
        create(keyword, 0, wrap(partial(date_function, name)))
    create("random", 0, wrap(random_integer))
    create("randomblob", 1, wrap(random_bytes))
