"""Aggregates a sweep's result rows for its report, on Spark.

Only aggregates and a few single rows reach the driver.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

import pyarrow as pa
lazy from pyspark.sql.functions import broadcast, desc, expr

from roamcheck.checker.cluster.actions import run_with_progress
from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.sweeps.schema import Row
from roamcheck.checker.sweeps.stores.parquet import refuse_damaged_file

from .tables import MADE, MAX_ERRORS, MAX_SLOWEST_JOBS, TRACE_FIELDS, GroupBy, Layout, TraceKey

if TYPE_CHECKING:
    from pyspark.sql import DataFrame, SparkSession

DERIVED = (
    "seed IS NOT NULL AS searched",
    "runs IS NOT NULL AS has_runs",
    "CAST(seconds * 1e6 AS BIGINT) AS microseconds",
    *(f"try_element_at(move_counts, '{move}') > 0 AS {name}" for move, name in MADE.items()),
)
WANTED = pa.schema([("of_number", pa.int64()), ("of_seed", pa.int64()), ("of", pa.string())])


@dataclass
class SparkReader:
    """A reader of a report's tables and traces. It leaves no view or cache in the Spark session."""

    session: SparkSession
    jobs: DataFrame
    layout: Layout
    on_progress: Callable[[str], None]

    def tables(self) -> Iterator[tuple[str, pa.Table]]:
        columns, queries = self.layout
        selections = {name: partial(grouped, self.jobs, query) for name, query in queries.items()}
        selections["jobs"] = partial(notable, self.jobs, columns)
        for number, (name, select) in enumerate(selections.items(), 1):
            yield name, self.collect(f"table {number} of {len(selections)}", select)

    def traces(self, wanted: Collection[TraceKey]) -> dict[TraceKey, Row]:
        def select() -> DataFrame:
            table = pa.table([*zip(*wanted, strict=True)], schema=WANTED)
            keys = broadcast(self.session.createDataFrame(table))
            is_job = expr("number = of_number AND seed <=> of_seed")
            jobs = self.jobs
            # Filter on the column "job", since Spark applies only that filter before it removes
            # duplicate rows. Otherwise the removal would shuffle every trace of the sweep.
            chosen = jobs.join(keys, is_job, "semi").select("job")
            violations = jobs.join(broadcast(chosen), "job", "semi").selectExpr(
                "job", "number", "seed", "inline(traces)"
            )
            found = violations.join(keys, is_job & expr("property = `of`"), "semi")
            return found.select(*TraceKey._fields, "job", *TRACE_FIELDS)

        rows = self.collect("the shortest traces", select).to_pylist()
        return {TraceKey.of(row): row for row in rows}

    def collect(self, what: str, select: Callable[[], DataFrame]) -> pa.Table:
        try:
            return run_with_progress(
                self.session,
                lambda: select().toArrow(),
                lambda tasks: self.on_progress(f"reading {what}: {tasks}"),
            )
        except SparkJobError as error:
            refuse_damaged_file(str(error))
            raise


def notable(jobs: DataFrame, columns: Collection[str]) -> DataFrame:
    """Return the exhaustive checks, the slowest searches, and the first searches with errors."""
    jobs = jobs.select(*columns)
    searches = jobs.where("seed IS NOT NULL")
    slowest = searches.orderBy(desc("seconds"), "job").limit(MAX_SLOWEST_JOBS)
    failed = searches.where("error IS NOT NULL").orderBy("number", "seed").limit(MAX_ERRORS)
    return jobs.where("seed IS NULL").union(slowest.union(failed).dropDuplicates(["job"]))


def grouped(jobs: DataFrame, query: GroupBy) -> DataFrame:
    """Return the jobs grouped and counted as `query` specifies.

    A list column is exploded only after grouping by whole lists, since many lists are equal.
    """
    keys = [*query.keys]
    if query.fields:
        # Naming the fields lets Spark skip the others in the files, such as the text of a trace.
        fields = ", ".join(f"{query.items}.{name}" for name in query.fields)
        keys.append(f"arrays_zip({fields}) AS items")
    elif query.items:
        keys.append(f"{query.items} AS items")
    totals = ["count(*) AS jobs", "min(seed) AS seed", *(f"sum({n}) AS {n}" for n in query.sums)]
    groups = jobs.selectExpr("*", *DERIVED).groupBy(*map(expr, keys)).agg(*map(expr, totals))
    if query.items is None:
        return groups
    expand = "inline(items)" if query.fields else "explode(items) AS item"
    items = groups.selectExpr(*query.keys, "jobs", "seed", expand)
    return items.groupBy(*query.keys, *query.fields or ["item"]).agg(
        expr("sum(jobs) AS jobs"), expr("min(seed) AS seed")
    )
