"""Defines the small tables into which a sweep's result rows are aggregated for its report.

A million seeds have some ten million verdicts, but few distinct ones. So a `Reader` first builds
*tallies*: equal rows are merged into one, with their count in "jobs" and their lowest "seed". The
merging may be partial, so a query must still add up rows with equal keys.

An *exploration* is a configuration's exhaustive check. The other tables are:

    jobs           the explorations, the slowest random searches, and the first with errors
    explorations   one row per job without a seed
    parameters     one row per exploration and parameter

In a hunt (random runs only), the jobs without a seed are shrunk failures instead. Only one table
grows with the number of seeds: a hunt's convergence times, since a median needs every value.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple, Protocol

import pyarrow as pa

from roamcheck.checker.sweeps.schema import Row
from roamcheck.model.papers.scenario.data import MOVES

MAX_SLOWEST_JOBS = 10
MAX_ERRORS = 100
# The columns in which all jobs of a configuration agree.
CONFIGURATION = (
    *("number", "place", "network", "label", "scenario", "protocol", "readings", "world"),
    *("in_flight", "bounce", "client_links", "radio"),
)
JOB_COLUMNS = (
    *CONFIGURATION,
    *("job", "engine", "seed", "outcome", "params", "complete", "bounded", "states", "runs"),
    *("error", "seconds", "fault_model", "loss", "passes_strict"),
)
# For each move, the name of a derived column that says whether a run made that move.
MADE = {move: "made_" + move.replace("-", "_") for move in MOVES}
# What `Reader.traces` returns of a violation, besides its "job".
TRACE_FIELDS = ("cause", "conjunct", "cause_lines", "trace", "values")


class Tally(NamedTuple):
    """A GROUP BY that counts jobs, or the items in one of their list columns."""

    keys: tuple[str, ...]  # the columns to group by; "searched" means that the job has a seed
    items: str | None = None  # the column with the list
    fields: tuple[
        str, ...
    ] = ()  # the item fields to group by; empty for plain values, which are listed but not counted
    sums: tuple[str, ...] = ()  # columns that are added up; null if no job has a value


TALLIES = {
    # The time is summed as an integer, so that it does not depend on the order of the jobs.
    "work": Tally(
        (*CONFIGURATION, "searched", "outcome", "bounded", "passes_strict", "has_runs"),
        sums=("states", "runs", "microseconds"),
    ),
    "verdicts": Tally(
        ("number", "searched", "engine", "outcome"),
        items="verdicts",
        fields=("property", "verdict", "length", "why"),
    ),
    "violations": Tally(
        ("number", "searched"), items="traces", fields=("property", "promised", "length", "cause")
    ),
    "passed": Tally(("protocol",), items="lines"),
}


class Layout(NamedTuple):
    """What a reader extracts from one kind of sweep."""

    columns: tuple[str, ...]  # the columns of the table `jobs`, including all that tallies need
    tallies: Mapping[str, Tally]

    def inputs(self) -> dict[str, tuple[str, ...]]:
        """Return the stored columns to read, each with the needed fields of its items, if any."""
        lists = {each.items: each.fields for each in self.tallies.values() if each.items}
        return dict.fromkeys(self.columns, ()) | lists


SWEEP_LAYOUT = Layout(JOB_COLUMNS, TALLIES)
_KIND = ("failed_property", "failed_conjunct", "suspected")
# In a hunt, only the few shrunk failures have traces, so `jobs` can include the traces.
BRIEF_HUNT_LAYOUT = Layout(
    (
        *("job", "number", "label", "seed", "outcome", "runs", "error", "seconds", *_KIND),
        *("brokers", "subscribers", "moves", "steps", "shrunk_seed", "scenario", "scenario_text"),
        *("cause_key", "cause_text", "cause_readings", "traces", "pair"),
        *("cause_functions", "base_outcome", "blame", "nodes", "graph", "links", "place"),
        *("convergence", "result", "fails_with", "passes_with", "move_counts"),
    ),
    {
        "work": Tally(
            ("number", "searched", "outcome", "brokers", "nodes", "blame", *_KIND), sums=("steps",)
        ),
        "verdicts": Tally(
            ("number", "searched", "failed_property", "suspected"),
            items="verdicts",
            fields=("property", "why"),
        ),
        "moves": Tally(("number", "searched", *MADE.values())),
        "convergence": Tally(("number", "nodes", "convergence")),
        "pairs": Tally(("number", "pair")),  # only the first seeds compare costs
    },
)
HUNT_LAYOUT = Layout(
    BRIEF_HUNT_LAYOUT.columns,
    {**BRIEF_HUNT_LAYOUT.tallies, "passed": Tally(("number",), items="lines")},
)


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
        """Yield `jobs` and each tally by name, in one or more parts."""

    def traces(self, wanted: Collection[TraceKey]) -> dict[TraceKey, Row]:
        """Return these violations with the text of their traces, and fetch no others."""
