"""Read the rows `time,node,broker,role` of an association log, as people and programs save it."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from itertools import dropwhile, islice, pairwise
from typing import NamedTuple

from roamcheck.checker.graphs.readers.tables import CELL_ERROR, NAME_SUFFIX, Row, split_rows
from roamcheck.checker.graphs.readers.times import is_time
from roamcheck.nodes.support.parsing import LimitError
from roamcheck.nodes.support.quoting import show

MAX_ROWS = 200_000  # of a file, or of a folder's files together; every executor gets them all
COLUMNS = ("time", "node", "broker", "role")
# The words by which a title names a column. The first match decides, so `ap_mac` is a broker.
TITLES = {
    "other": {"event", "action", "status", "state", "duration", "ms", "min", "minutes", "hours"},
    "role": {"role"},
    "broker": {"broker", "ap", "access", "bssid", "cell", "base", "gateway", "parent"},
    "node": {"node", "client", "user", "device", "subscriber", "sta", "mac"},
    "time": {"seconds"},
}
NO_VALUE = {"", "off", "-", "na", "n/a", "nan", "none", "null"}
SECONDS = re.compile(r"[-+]?(\d+[.,]?\d*|\.\d+)(e[-+]?\d+)?", re.IGNORECASE)
THOUSANDS = re.compile(r"[1-9]\d{0,2},\d{3}")
MAX_TIME = 1e11  # a larger Unix time counts milliseconds
SPREADSHEET_DAYS = range(36_526, 54_789)  # the years 2000–2049, in a cell that lost its format
LOCAL_DATES = [
    f"{day} {time}"
    for day in ("%d/%m/%Y", "%m/%d/%Y", "%d.%m.%Y", "%d %b %Y")
    for time in ("%H:%M:%S", "%H:%M", "%I:%M:%S %p", "%I:%M %p")
]


class LineError(ValueError):
    """A log is wrong in one line. The arguments are the line's number and the problem."""


class Association(NamedTuple):
    seconds: float
    line: int
    node: str
    broker: str  # empty if the node's link ends
    role: str  # empty if the row states none


def read_associations(text: str) -> list[Association]:
    """Return the rows of a log, ordered by time. Raises ValueError."""
    text = re.sub(r"(?m)\A\{.*\}\s*?$", "", text)  # a line of JSON above the table is a caption
    rows = [*islice(dropwhile(is_caption, split_rows(text, separator_of(text))), MAX_ROWS + 2)]
    if not rows:
        raise ValueError("has no rows; write time,node,broker in each line")
    titles = [*COLUMNS[:3]]
    if not any(re.match(r"[-+.]?\d", cell) for cell in rows[0].cells) and is_header(rows[0]):
        titles = columns_of(rows[0])
        rows = [row for row in rows if row.cells != rows[0].cells]  # joined files repeat it
    if len(rows) > MAX_ROWS:
        raise LimitError.of_size(MAX_ROWS, "rows")
    if "role" not in titles:
        titles.append("role")
    table = {row.number: dict(zip(titles, row.cells, strict=False)) for row in rows}
    times = times_of({line: cells.get("time", "") for line, cells in table.items()})
    found = []
    for row in rows:
        node, broker, role = (table[row.number].get(name, "") for name in COLUMNS[1:])
        if not node or len(row.cells) > len(titles) or re.search(CELL_ERROR, node + broker):
            raise LineError(row.number, f"expected time,node,broker, found {show(row.cells)}")
        if NAME_SUFFIX.match(row.skipped) and row.cells[-1] in (node, broker):
            name = show(row.cells[-1] + row.skipped)
            raise LineError(row.number, f"{name} may be one name; quote it, or move the comment")
        broker = "" if broker.lower() in NO_VALUE else broker
        role = "" if role.lower() in NO_VALUE else role.lower()
        found.append(Association(times[row.number], row.number, node, broker, role))
    if all(a.seconds >= b.seconds for a, b in pairwise(found)):
        found.reverse()  # the newest row comes first, also among those of one time
    return sorted(found, key=lambda each: each.seconds)


def separator_of(text: str) -> str:
    """Return the separator that gives most lines three cells. Dates and names may hold spaces."""
    counts = {
        separator: sum(len(row.cells) > 2 for row in islice(split_rows(text, separator), 100))
        for separator in "\t;,|"
    }
    return max(counts, key=counts.__getitem__) if any(counts.values()) else " "


def is_caption(row: Row) -> bool:
    filled = [*filter(None, row.cells)]
    return len(filled) == 1 or (len(filled) == 2 and not filled[0][0].isdigit())


def is_header(row: Row) -> bool:
    """Tell a row that has no time from a mistaken one, such as `soon,s1,b2`."""
    return "time" in map(column_of, row.cells) or not re.search(r"\d", "".join(row.cells))


def column_of(title: str) -> str:
    """Return the key of TITLES that a title names, or "" if it is unknown."""
    words = {*map(str.lower, re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", title))}
    if is_time(title) and not words & TITLES["other"]:
        return "time"
    return next((name for name, known in TITLES.items() if words & known), "")


def columns_of(header: Row) -> list[str]:
    """Return what each column holds. An unknown one, such as the signal's strength, is ignored."""
    titles = [*map(column_of, header.cells)]
    if "other" in titles:
        title = show(header.cells[titles.index("other")])
        advice = "keep one time in seconds, and write OFF for the broker where a link ends"
        raise LineError(header.number, f"the column {title} may change what a row means; {advice}")
    if len(titles) == 3 and all(each in ("", COLUMNS[k]) for k, each in enumerate(titles)):
        return [*COLUMNS[:3]]
    for name in COLUMNS:
        rivals = [cell for cell, each in zip(header.cells, titles, strict=True) if each == name]
        if len(rivals) > 1:
            raise LineError(header.number, f"any of {show(rivals)} may be the {name}; keep one")
        if not rivals and name != "role":
            problem = f"no column of {show(header.cells)} is the {name}"
            raise LineError(header.number, f"{problem}; use the titles time, node and broker")
    return titles


def times_of(texts: Mapping[int, str]) -> dict[int, float]:
    """Return each line's time in seconds. The whole column tells a date's day from its month."""
    readings = set()
    for form in LOCAL_DATES:
        with suppress(ValueError):
            dates = [datetime.strptime(text, form).replace(tzinfo=UTC) for text in texts.values()]
            readings.add(tuple((date - dates[0]).total_seconds() for date in dates))
    if len(readings) > 1:
        problem = "the dates may begin with the day or the month; write them as 2027-01-31"
        raise LineError(min(texts), problem)
    if readings:
        return dict(zip(texts, readings.pop(), strict=True))
    times: dict[int, float] = {}
    first_form = ""
    for line, text in texts.items():
        times[line], form = time_of(text, line)
        first_form = first_form or form
        if form != first_form:
            raise LineError(line, f"has {form}, but the first row has {first_form}")
    is_recent = all(int(time) in SPREADSHEET_DAYS for time in times.values())
    if is_recent and any(re.search(r"[.,]\d{5}", text) for text in texts.values()):
        problem = "the times may be a spreadsheet's days; save them as dates, or count from 0"
        raise LineError(min(texts), problem)
    return times


def time_of(text: str, line: int) -> tuple[float, str]:
    """Return a time in seconds, and its form. Times of different forms cannot be compared."""
    if THOUSANDS.fullmatch(text):
        raise LineError(line, f"the time {show(text)} has two readings; use a point, or no comma")
    if SECONDS.fullmatch(text):
        seconds = float(text.replace(",", "."))
        if abs(seconds) > MAX_TIME:
            raise LineError(line, f"the time {show(text)} is too large; count seconds")
        return seconds, "seconds"
    try:
        date = datetime.fromisoformat(text.replace("/", "-").replace(" UTC", "Z"))
    except ValueError:
        expected = "seconds, or a date such as 2027-01-31 14:05:00"
        raise LineError(line, f"expected {expected}, found {show(text)}") from None
    if date.tzinfo:
        return date.timestamp(), "a date with a time zone"
    return date.replace(tzinfo=UTC).timestamp(), "a date without a time zone"
