"""Defines the small tables into which a sweep's rows are aggregated for its report.

A million seeds have some ten million verdicts, but few distinct ones. So a `Reader` first builds
aggregates: equal rows are merged into one, with their count in "jobs" and their lowest "seed". The
merging may be partial, so a query must still add up rows with equal keys. The other tables are:

    jobs           the jobs without a seed, the slowest with one, and the first with errors
    explorations   one row per job without a seed
    parameters     one row per exploration and parameter
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple, Protocol

import pyarrow as pa

from roamcheck.checker.sweeps.schema import Row
from roamcheck.model.papers.scenario.data import MOVES

MAX_SLOWEST_JOBS = 10
MAX_ERRORS = 100
# For each move, the name of a derived column that says whether a run made that move.
MADE = {move: "made_" + move.replace("-", "_") for move in MOVES}
# What `Reader.traces` returns of a violation, besides its "job".
TRACE_FIELDS = ("cause", "conjunct", "cause_lines", "trace", "values")


class GroupBy(NamedTuple):
    """A GROUP BY that counts jobs, or the items in one of their list columns."""

    keys: tuple[str, ...]  # the columns to group by; "searched" means that the job has a seed
    items: str | None = None  # the column with the list
    # The item fields to group by. Plain values have none, and are listed but not counted.
    fields: tuple[str, ...] = ()
    sums: tuple[str, ...] = ()  # columns that are added up; null if no job has a value


class Layout(NamedTuple):
    """What a reader extracts from one kind of sweep."""

    columns: tuple[str, ...]  # the columns of the table `jobs`, including all that aggregates need
    aggregates: Mapping[str, GroupBy]

    def inputs(self) -> dict[str, tuple[str, ...]]:
        """Return the stored columns to read, each with the needed fields of its items, if any."""
        lists = {each.items: each.fields for each in self.aggregates.values() if each.items}
        return dict.fromkeys(self.columns, ()) | lists


class TraceKey(NamedTuple):
    """Names a stored trace. A job has at most one for each property."""

    number: int
    seed: int | None
    property: str

    @classmethod
    def of(cls, row: Row) -> TraceKey:
        return cls(row["number"], row["seed"], row["property"])


class Reader(Protocol):
    """Reads a sweep. Raises FileError, EngineSetupError, SparkJobError, KeyboardInterrupt."""

    def tables(self) -> Iterator[tuple[str, pa.Table]]:
        """Yield `jobs` and each aggregate by name, in one or more parts."""

    def traces(self, wanted: Collection[TraceKey]) -> dict[TraceKey, Row]:
        """Return these violations with the text of their traces, and fetch no others."""
