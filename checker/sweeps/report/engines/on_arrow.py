"""Aggregates a sweep's result rows for its report, with Arrow, so that no Java is needed.

The report gets the aggregates and a few single rows.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from roamcheck.checker.sweeps.schema import Row

from .batches import JobBatches
from .tables import MADE, MAX_ERRORS, MAX_SLOWEST_JOBS, TRACE_FIELDS, GroupBy, Layout, TraceKey

MAX_AGGREGATE_ROWS = 500_000  # rows in memory; a larger aggregate is passed to SQLite in parts


@dataclass
class ArrowReader:
    batches: JobBatches
    layout: Layout
    on_progress: Callable[[str], None]

    def tables(self) -> Iterator[tuple[str, pa.Table]]:
        columns, aggregates = self.layout
        pending: dict[str, list[pa.Table]] = {name: [] for name in aggregates}
        done = 0
        for jobs in self.batches.read(self.layout.inputs()):
            yield "jobs", notable(jobs.select(columns))
            derived = with_derived_columns(jobs)
            for name, query in aggregates.items():
                parts = pending[name]
                parts.append(added_up(expanded(derived, query), query))
                # Merging only when the rows have doubled keeps the total work linear.
                if sum(map(len, parts)) >= 2 * len(parts[0]):
                    parts[:] = [added_up(pa.concat_tables(parts), query)]
                if len(parts[0]) > MAX_AGGREGATE_ROWS:
                    yield name, parts.pop()
            done += len(jobs)
            self.on_progress(f"reading the files: {done:,} jobs")
        for name, parts in pending.items():
            for part in parts:
                yield name, part

    def traces(self, wanted: Collection[TraceKey]) -> dict[TraceKey, Row]:
        numbers = pa.array({key.number for key in wanted}, pa.int64())
        seeds = pa.array({key.seed for key in wanted}, pa.int64())

        def may_be_wanted(jobs: pa.Table) -> Any:
            return pc.and_(pc.is_in(jobs["number"], numbers), pc.is_in(jobs["seed"], seeds))

        columns = {"job": (), "number": (), "seed": (), "traces": ("property", *TRACE_FIELDS)}
        found = {}
        for jobs in self.batches.read(columns, may_be_wanted):
            for job in jobs.to_pylist():
                for violation in job.pop("traces") or ():
                    if (key := TraceKey.of(job | violation)) in wanted:
                        found[key] = job | violation
        return found


def notable(jobs: pa.Table) -> pa.Table:
    """Return the exhaustive checks, the slowest searches, and the first searches with errors."""
    searches = jobs.filter(jobs["seed"].is_valid())
    failed = searches.filter(searches["error"].is_valid())
    slowest = pc.sort_indices(searches, [("seconds", "descending"), ("job", "ascending")])
    first = pc.sort_indices(failed, [("number", "ascending"), ("seed", "ascending")])
    keys = [
        *searches["job"].take(slowest[:MAX_SLOWEST_JOBS]).to_pylist(),
        *failed["job"].take(first[:MAX_ERRORS]).to_pylist(),
    ]
    return jobs.filter(
        pc.or_(jobs["seed"].is_null(), pc.is_in(jobs["job"], pa.array(keys, pa.string())))
    )


def with_derived_columns(jobs: pa.Table) -> pa.Table:
    derived = {
        "searched": jobs["seed"].is_valid(),
        "has_runs": jobs["runs"].is_valid(),
        "microseconds": pc.multiply(jobs["seconds"], 1e6).cast(pa.int64(), safe=False),
        "jobs": pa.repeat(1, len(jobs)),
    }
    if "move_counts" in jobs.schema.names:
        for move, name in MADE.items():
            derived[name] = pc.greater(pc.map_lookup(jobs["move_counts"], move, "first"), 0)
    return pa.table(dict(zip(jobs.schema.names, jobs.columns, strict=True)) | derived)


def expanded(jobs: pa.Table, query: GroupBy) -> pa.Table:
    """Return the columns that `query` needs, with a row for each item that it counts."""
    rows = jobs.select([*query.keys, *query.sums, "jobs", "seed"])
    if query.items is None:
        return rows
    lists = jobs[query.items].combine_chunks()
    items = lists.flatten()
    if not query.fields and all(len(rows[key].unique()) == 1 for key in query.keys):
        # Each seed lists about 60 pseudocode lines, but a report needs only the distinct lines.
        items = items.unique().cast(pa.string())
        return rows.take(pa.repeat(0, len(items))).append_column("item", items)
    rows = rows.take(lists.value_parent_indices())
    for name in query.fields:
        rows = rows.append_column(name, items.field(name))
    return rows if query.fields else rows.append_column("item", items.cast(pa.string()))


def added_up(rows: pa.Table, query: GroupBy) -> pa.Table:
    totals = {"seed": "min", **dict.fromkeys(("jobs", *query.sums), "sum")}
    keys = [name for name in rows.schema.names if name not in totals]
    groups = rows.group_by(keys, use_threads=False).aggregate([*totals.items()])
    return groups.rename_columns({f"{name}_{how}": name for name, how in totals.items()})
