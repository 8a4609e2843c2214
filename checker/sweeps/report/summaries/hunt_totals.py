"""Lets a store keep the aggregates of a hunt as running totals, so that no file is read twice."""

from __future__ import annotations

import pickle
from collections.abc import Iterable, Iterator
from functools import cache, partial
from itertools import chain

import pyarrow as pa
import pyarrow.compute as pc

from roamcheck.checker.sweeps.report.engines.batches import schema_of
from roamcheck.checker.sweeps.report.engines.on_arrow import (
    added_up,
    expanded,
    notable,
    with_derived_columns,
)
from roamcheck.checker.sweeps.report.engines.tables import (
    Layout,
)
from roamcheck.checker.sweeps.schema import JOBS
from roamcheck.checker.sweeps.stores.store import Query, Store

from .layouts import BRIEF_HUNT_LAYOUT, HUNT_LAYOUT


@cache  # a store identifies a query by its function object
def hunt_query(is_brief: bool) -> Query:
    """Return the query that lets a store keep running totals for a hunt's report."""
    layout = BRIEF_HUNT_LAYOUT if is_brief else HUNT_LAYOUT
    return Query(partial(bounded_tables, layout), tuple(layout.inputs()))


def bounded_tables(layout: Layout, tables: Iterable[pa.Table]) -> list[tuple[str, bytes]]:
    """Return (table name, pickled Arrow table) for the report's aggregates of these rows.

    `convergence` is left empty, since it grows with the number of seeds. The tables are pickled
    because a small Arrow table takes far more memory than its rows.
    """
    schema = schema_of(layout.inputs())
    parts = []
    for table in tables:
        # Keep the stored type of "lines", since a cast would undo its dictionary encoding.
        stored = {field.name: field for field in table.schema if field.name == "lines"}
        own = [stored.get(field.name, field) for field in schema]
        jobs = table.select(schema.names).cast(pa.schema(own))
        is_listed = pc.or_(jobs["seed"].is_null(), jobs["error"].is_valid())
        parts.append(("jobs", notable(jobs.select(layout.columns).filter(is_listed))))
        derived = with_derived_columns(jobs)
        for name, aggregate in layout.aggregates.items():
            rows = derived[:0] if name == "convergence" else derived
            parts.append((name, added_up(expanded(rows, aggregate), aggregate)))
    # Empty tables cost the driver time. Only the result for no rows has them, for their columns.
    has_rows = any(len(part) for _, part in parts)
    return [(name, pickle.dumps(part)) for name, part in parts if len(part) or not has_rows]


def merge_tables(results: Iterable[list[tuple[str, bytes]]]) -> list[tuple[str, bytes]]:
    """Join several results of `bounded_tables`, so that each table has one part."""
    parts: dict[str, list[pa.Table]] = {}
    for name, part in chain.from_iterable(results):
        parts.setdefault(name, []).append(pickle.loads(part))
    merged = []
    for name, tables in parts.items():
        rows = pa.concat_tables(tables).combine_chunks()
        rows = notable(rows) if name == "jobs" else added_up(rows, HUNT_LAYOUT.aggregates[name])
        merged.append((name, pickle.dumps(rows)))
    return merged


def hunt_tables(store: Store, is_brief: bool) -> Iterator[tuple[str, pa.Table]]:
    """Yield the named tables of a hunt's report from the store's running totals."""
    query = hunt_query(is_brief)
    empty = query.summary([JOBS.empty_table()])  # the tables must exist even without rows
    for name, part in chain(empty, *store.summarize(*query)):
        yield name, pickle.loads(part)
