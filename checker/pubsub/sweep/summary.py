"""What the rows of a sweep come to, by SQL over its Parquet files: nothing here holds more than the
answers.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from math import sqrt
from pathlib import Path
from typing import TYPE_CHECKING, Any

from roamcheck.checker.files import FileError
from roamcheck.checker.pubsub.coverage.line_coverage import printed_lines

from .folder import Folder
from .sql import WITHIN, InSqlite, OnSpark
from .worker import Row

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

Z = 1.959964  # standard deviations that 95 % of a normal distribution are within
SLOWEST = 10
ERRORS = 100  # of jobs that failed, in the answer

TOTALS = """
    SELECT seed IS NOT NULL AS searched, outcome, count(*) AS jobs,
           sum(coalesce(states, 0)) AS states,
           sum(coalesce(runs, 0)) AS runs, sum(seconds) AS seconds
    FROM jobs GROUP BY seed IS NOT NULL, outcome ORDER BY searched, outcome"""
VERDICTS = f"""
    SELECT {WITHIN}, property, count(*) AS jobs,
           count(*) FILTER (WHERE verdict = 'violated') AS violated,
           count(*) FILTER (WHERE verdict = 'holds') AS holds,
           count(*) FILTER (WHERE verdict IN ('holds-within', 'unknown')) AS undecided,
           count(*) FILTER (WHERE verdict = 'not-applicable') AS not_applicable,
           min(length) AS shortest
    FROM verdicts WHERE seed IS NULL
    GROUP BY {WITHIN}, property ORDER BY {WITHIN}, property"""
RATES = f"""
    SELECT engine, {WITHIN}, property, count(*) AS searches,
           count(*) FILTER (WHERE verdict = 'violated') AS violated, min(length) AS shortest
    FROM verdicts WHERE seed IS NOT NULL AND verdict <> 'not-applicable'
    GROUP BY engine, {WITHIN}, property ORDER BY engine, {WITHIN}, property"""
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
SLOW = f"""
    SELECT job, scenario, protocol, readings, radio, engine, seed, states, seconds
    FROM jobs ORDER BY seconds DESC, job LIMIT {SLOWEST}"""
PASSED = "SELECT DISTINCT protocol, line FROM passed"
FAILED = f"""
    SELECT place, scenario, protocol, readings, radio, seed, job, error
    FROM jobs WHERE error IS NOT NULL ORDER BY number, seed LIMIT {ERRORS}"""


class Summary:
    """Of the folder of a sweep, finished or not."""

    def __init__(self, session: SparkSession | None, folder: Folder) -> None:
        """Asks Spark, or where there is no session SQLite.

        Raises FileError for a folder that is none of a sweep.
        """
        manifest = folder.manifest()
        if manifest is None:
            raise FileError(
                f"{folder.path}: holds no sweep (it has no sweep.json); name the folder that was"
                " given to sweep as --out"
            )
        self.manifest = manifest
        self.tables = InSqlite(folder) if session is None else OnSpark(session, folder)

    def all(self) -> dict[str, Any]:
        """Everything but the causes.

        Raises FileError, EngineSetupError, SparkFailed, KeyboardInterrupt.
        """
        ask = self.tables.rows
        totals = ask(TOTALS)
        return {
            "questions": self.manifest["questions"],
            "explored": sum(row["jobs"] for row in totals if not row["searched"]),
            "asked": self.manifest["asked"],
            "totals": totals,
            "verdicts": ask(VERDICTS),
            "rates": [with_rate(row) for row in ask(RATES)],
            "slowest": ask(SLOW),
            "coverage": coverage(ask(PASSED)),
            "errors": ask(FAILED),
        }

    def causes(self) -> Iterator[Row]:
        """One after the other, those of the properties that the papers promise first, and of these
        the commonest; each with its smallest trace.

        Raises FileError, EngineSetupError, SparkFailed, KeyboardInterrupt.
        """
        return self.tables.each(CAUSES)


def with_rate(row: Row) -> Row:
    """The part of the searches that violates the property, and its 95 % interval (Wilson)."""
    searches = row["searches"]
    rate = row["violated"] / searches
    centre = rate + Z * Z / 2 / searches
    half = Z * sqrt(rate * (1 - rate) / searches + Z * Z / 4 / searches**2)
    scale = 1 + Z * Z / searches
    low, high = max(0.0, (centre - half) / scale), min(1.0, (centre + half) / scale)
    return {**row, "rate": rate, "low": low, "high": high}


def coverage(passed: list[Row]) -> list[Row]:
    """By protocol: how many of its printed lines some job has passed, and which none has."""
    by_protocol: dict[str, set[str]] = {}
    for row in passed:
        by_protocol.setdefault(row["protocol"], set()).add(row["line"])
    found = []
    for protocol, lines in sorted(by_protocol.items()):
        printed = printed_lines(protocol)
        found.append(
            {
                "protocol": protocol,
                "lines": len(printed),
                "passed": len(lines),
                "never": [line for line in printed if line not in lines],
            }
        )
    return found


def trace_path(folder: Path, cause: Mapping[str, Any]) -> Path:
    """Where the smallest trace of a cause goes."""
    return folder / f"{cause['protocol']}.{cause['property']}.{cause['cause']}.jsonl"
