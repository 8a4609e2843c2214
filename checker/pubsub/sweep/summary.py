"""Aggregates a sweep's results with SQL, keeping only the aggregates in memory."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from math import sqrt
from pathlib import Path
from typing import TYPE_CHECKING, Any

from roamcheck.checker.files import FileError
from roamcheck.checker.pubsub.coverage.line_coverage import printed_lines

from .folder import SweepFolder
from .sql import GROUP_COLUMNS, SparkBackend, SqliteBackend
from .worker import Row

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

Z_95 = 1.959964  # z-score of a two-sided 95% confidence interval
MAX_SLOWEST_JOBS = 10
MAX_ERRORS = 100

TOTALS = """
    SELECT seed IS NOT NULL AS searched, outcome, count(*) AS jobs,
           sum(coalesce(states, 0)) AS states,
           sum(coalesce(runs, 0)) AS runs, sum(seconds) AS seconds
    FROM jobs GROUP BY seed IS NOT NULL, outcome ORDER BY searched, outcome"""
VERDICTS = f"""
    SELECT {GROUP_COLUMNS}, property, count(*) AS jobs,
           count(*) FILTER (WHERE verdict = 'violated') AS violated,
           count(*) FILTER (WHERE verdict = 'holds') AS holds,
           count(*) FILTER (WHERE verdict IN ('holds-within', 'unknown')) AS undecided,
           count(*) FILTER (WHERE verdict = 'not-applicable') AS not_applicable,
           min(length) AS shortest
    FROM verdicts WHERE seed IS NULL
    GROUP BY {GROUP_COLUMNS}, property ORDER BY {GROUP_COLUMNS}, property"""
RATES = f"""
    SELECT engine, {GROUP_COLUMNS}, property, count(*) AS searches,
           count(*) FILTER (WHERE verdict = 'violated') AS violated, min(length) AS shortest
    FROM verdicts WHERE seed IS NOT NULL AND verdict <> 'not-applicable'
    GROUP BY engine, {GROUP_COLUMNS}, property ORDER BY engine, {GROUP_COLUMNS}, property"""
CAUSES = """
    SELECT found.*, scenario, readings, radio, job, cause_lines, trace
    FROM (SELECT cause, property, protocol, promised, conjunct, count(*) AS violations,
                 count(DISTINCT number) AS questions, min(length) AS length
          FROM violations GROUP BY cause, property, protocol, promised, conjunct) AS found
    JOIN (SELECT cause AS same, scenario, readings, radio, job, cause_lines, trace,
                 row_number() OVER (PARTITION BY cause
                                    ORDER BY length, number, coalesce(seed, -1)) AS place
          FROM violations) AS smallest
    ON same = cause AND place = 1
    ORDER BY promised DESC, questions DESC, length, cause"""
SLOWEST_JOBS = f"""
    SELECT job, scenario, protocol, readings, radio, engine, seed, states, seconds
    FROM jobs ORDER BY seconds DESC, job LIMIT {MAX_SLOWEST_JOBS}"""
COVERED_LINES = "SELECT DISTINCT protocol, line FROM passed"
FAILED_JOBS = f"""
    SELECT place, scenario, protocol, readings, radio, seed, job, error
    FROM jobs WHERE error IS NOT NULL ORDER BY number, seed LIMIT {MAX_ERRORS}"""


class Summary:
    """The report queries over a finished or partial sweep."""

    def __init__(self, session: SparkSession | None, folder: SweepFolder) -> None:
        """Use Spark, or SQLite without a session. Raises FileError if there is no sweep."""
        manifest = folder.manifest()
        if manifest is None:
            raise FileError(
                f"{folder.path}: not a sweep folder (it has no sweep.json); pass the --out folder"
                " of `roamcheck sweep`"
            )
        self.manifest = manifest
        self.backend = SqliteBackend(folder) if session is None else SparkBackend(session, folder)

    def aggregate(self) -> dict[str, Any]:
        """Return every section of the report except the causes.

        Raises FileError, EngineSetupError, SparkJobError, KeyboardInterrupt.
        """
        query = self.backend.rows
        totals = query(TOTALS)
        return {
            "questions": self.manifest["questions"],
            "explored": sum(row["jobs"] for row in totals if not row["searched"]),
            "asked": self.manifest["asked"],
            "totals": totals,
            "verdicts": query(VERDICTS),
            "rates": [with_rate(row) for row in query(RATES)],
            "slowest": query(SLOWEST_JOBS),
            "coverage": coverage(query(COVERED_LINES)),
            "errors": query(FAILED_JOBS),
        }

    def causes(self) -> Iterator[Row]:
        """Yield each distinct cause of a violation with its shortest trace.

        Properties that the papers claim come first, then the most frequent causes. Raises
        FileError, EngineSetupError, SparkJobError, KeyboardInterrupt.
        """
        return self.backend.iter_rows(CAUSES)


def with_rate(row: Row) -> Row:
    """Return `row` with its violation rate and the 95% Wilson confidence interval."""
    searches = row["searches"]
    rate = row["violated"] / searches
    centre = rate + Z_95 * Z_95 / 2 / searches
    half = Z_95 * sqrt(rate * (1 - rate) / searches + Z_95 * Z_95 / 4 / searches**2)
    scale = 1 + Z_95 * Z_95 / searches
    low, high = max(0.0, (centre - half) / scale), min(1.0, (centre + half) / scale)
    return {**row, "rate": rate, "low": low, "high": high}


def coverage(covered: list[Row]) -> list[Row]:
    """Return, per protocol, how many pseudocode lines were covered and which were not."""
    by_protocol: dict[str, set[str]] = {}
    for row in covered:
        by_protocol.setdefault(row["protocol"], set()).add(row["line"])
    result = []
    for protocol, lines in sorted(by_protocol.items()):
        printed = printed_lines(protocol)
        result.append(
            {
                "protocol": protocol,
                "lines": len(printed),
                "passed": len(lines),
                "never": [line for line in printed if line not in lines],
            }
        )
    return result


def trace_path(folder: Path, cause: Mapping[str, Any]) -> Path:
    """Return the path for the shortest trace of a cause."""
    return folder / f"{cause['protocol']}.{cause['property']}.{cause['cause']}.jsonl"
