"""Tracks which jobs of a sweep have stored results, without keeping an entry for each seed.

Seeds run in order, so a result file is described by a few spans. The spans show which jobs remain,
and which rows a retry has superseded. In a large sweep, Spark reads the rows and sends only the
spans to the driver.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import pyarrow as pa

from .jobs import PROVISIONAL, Batch
from .schema import BOOKKEEPING
from .seeds import RangeSet

SPAN_COLUMNS = (*BOOKKEEPING.names, "complete")
ONE_JOB = range(1)  # stands in for the seeds of a job that is not a random search
Owner = int | str  # a random search's configuration number, or any other job's key


class Span(NamedTuple):
    """One row, or adjacent rows of random searches that differ only in their seeds and results."""

    job: str  # the key of the first row
    last_job: str
    number: int
    is_search: bool
    seeds: range
    attempt: int
    has_failed: bool
    seconds: float  # of the first row
    is_complete: bool
    position: int  # of the first row in its table
    file: Path | None = None  # unknown if Spark has read the table

    @property
    def owner(self) -> Owner:
        return self.number if self.is_search else self.job

    def positions(self, seeds: range) -> range:
        """Return where the rows of some of the span's seeds are in its table."""
        shift = self.position - self.seeds.start
        return range(seeds.start + shift, seeds.stop + shift)


def find_spans(tables: Iterable[pa.Table], has_searches: bool) -> list[Span]:
    """Return the spans of tables with SPAN_COLUMNS.

    If `has_searches` is false, as for `roamcheck evaluate`, rows with seeds are ordinary jobs, each
    with its own span.
    """
    spans = []
    for table in tables:
        starts = [*span_starts(table)] if has_searches else [*range(len(table))]
        firsts = table.take(starts).to_pylist() if starts else []
        for row, start, stop in zip(firsts, starts, [*starts[1:], len(table)], strict=False):
            is_search = has_searches and row["seed"] is not None
            span = Span(
                job=row["job"],
                last_job=table["job"][stop - 1].as_py(),
                number=row["number"],
                is_search=is_search,
                seeds=range(row["seed"], row["seed"] + stop - start) if is_search else ONE_JOB,
                attempt=row["attempt"],
                has_failed=row["error"] is not None,
                seconds=row["seconds"],
                is_complete=bool(row.get("complete")),
                position=start,
            )
            spans.append(span)
    return spans


def span_starts(table: pa.Table) -> Iterator[int]:
    """Yield the position of each row that does not continue the span of the row before it."""
    columns = (table["seed"], table["number"], table["attempt"], table["error"].is_valid())
    seeds = table["seed"].to_pylist()
    # Most files are one span, which can be seen without a loop over their rows.
    if (
        seeds
        and seeds[0] is not None
        and seeds == [*range(seeds[0], seeds[0] + len(seeds))]
        and all(column[1:].equals(column[:-1]) for column in columns[1:])
    ):
        yield 0
        return
    previous = None
    rows = zip(*(column.to_pylist() for column in columns), strict=True)
    for position, (seed, *rest) in enumerate(rows):
        shared = None if seed is None else (seed - position, rest)
        if shared is None or shared != previous:
            yield position
        previous = shared


class StoredJobs:
    """An index of the jobs that have a row. If a job has several, `PRECEDENCE_SQL` picks one."""

    def __init__(self, spans: Iterable[Span]) -> None:
        self.seeds: dict[Owner, RangeSet] = {}
        self.firsts: dict[Owner, Span] = {}  # each owner's span with the highest precedence
        self.failed: dict[Owner, list[tuple[range, int]]] = {}  # seeds, and their last attempt
        self.superseded: list[tuple[Span, range]] = []  # seeds whose rows in a span do not count
        self.searches = 0
        for span in sorted(spans, key=lambda span: (span.has_failed, -span.attempt, span.seconds)):
            self.add(span)

    def add(self, span: Span) -> None:
        """Add a span. Spans must be added in order of precedence, the highest first."""
        self.firsts.setdefault(span.owner, span)
        known = self.seeds.setdefault(span.owner, RangeSet())
        new = known.missing(span.seeds)
        known.add(span.seeds)
        self.superseded += [(span, seeds) for seeds in RangeSet(new).missing(span.seeds)]
        if span.has_failed or span.attempt == PROVISIONAL:
            self.failed.setdefault(span.owner, []).extend((seeds, span.attempt) for seeds in new)
        if span.is_search:
            self.searches += sum(map(len, new))

    @property
    def explorations(self) -> int:
        return sum(not span.is_search for span in self.firsts.values())

    def missing_searches(self, planned: int) -> int:
        """Return how many random searches lack a row.

        Each incomplete exploration should be followed by `planned` searches.
        """
        explorations = (span for span in self.firsts.values() if not span.is_search)
        searched = sum(not span.is_complete and not span.has_failed for span in explorations)
        return max(0, planned * searched - self.searches)

    def missing(self, batch: Batch) -> Iterator[Batch]:
        """Yield the parts of a batch that have no row."""
        known = self.seeds.get(owner_of(batch), RangeSet())
        for seeds in known.missing(batch.seeds or ONE_JOB):
            yield replace(batch, seeds=seeds) if batch.seeds else batch

    def pending(self, batch: Batch) -> Iterator[Batch]:
        """Yield the parts of a batch that have no final result, with their next attempt."""
        yield from self.missing(batch)
        wanted = batch.seeds or ONE_JOB
        for failed, attempt in self.failed.get(owner_of(batch), ()):
            if seeds := range(max(failed.start, wanted.start), min(failed.stop, wanted.stop)):
                job = replace(batch.job, attempt=attempt + 1)
                yield replace(batch, job=job, seeds=seeds if batch.seeds else None)


def owner_of(batch: Batch) -> Owner:
    return batch.job.number if batch.seeds else batch.job.key
