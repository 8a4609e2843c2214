"""Verifies that the result rows in a folder belong to the sweep stored there.

A restored cache or a careless copy can bring in another sweep's passing rows. So each row has a
*key*, a hash of its job's inputs. The folder's manifest lists the expected keys. A seed's key is
derived from its configuration's key.

Hashing millions of seeds would be slow. So in a span, only the first and last rows are tested. That
suffices, since rows are copied as whole files.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from operator import itemgetter
from pathlib import Path
from typing import Any, TypedDict

import pyarrow as pa

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.jobs import finding_key, signature
from roamcheck.checker.sweeps.runners.answers import INPUTS, stored_conclusion
from roamcheck.checker.sweeps.spans import Span
from roamcheck.checker.sweeps.stores.store import DELIVERY, DEVIATIONS, HUNT, PLANNED, Store

FINDING_COLUMNS = "number", "shrunk_seed", "failed_property"


class PlannedJobs(TypedDict, total=False):
    """The manifest's entry `planned`. It is empty for a search that lists no jobs in advance."""

    keys: list[str]  # of the exhaustive checks, or of a hunt's configurations
    settings: list[object]  # the options that are hashed into each seed's key
    seeds: int  # how many seeds the latest run has requested for each configuration
    seed_stop: int  # one more than the highest seed that this sweep has ever requested


def require_own_rows(store: Store, manifest: Mapping[str, Any]) -> None:
    """Raise FileError if the store has a row that its sweep has not planned."""
    planned: PlannedJobs | None = manifest.get(PLANNED)
    if planned is None:
        return
    if manifest["kind"] == DEVIATIONS:
        # Test only the row with the final result. Other rows are looked up by keys that depend on
        # the inputs, so another sweep's rows are never read.
        text = stored_conclusion(store)
        if text is not None and json.loads(text).get(INPUTS) != store.inputs_checksum:
            raise foreign_rows_error(store, None)
        return
    if manifest["kind"] in (HUNT, DELIVERY):
        spans = foreign_to_hunt(store, planned, manifest["asked"]["seed"])
    else:
        spans = foreign_to_checks(store, planned)
    for span in spans:
        raise foreign_rows_error(store, span.file)


def foreign_to_checks(store: Store, planned: PlannedJobs) -> Iterator[Span]:
    keys = set(planned["keys"])
    spans = store.spans()
    explored = {span.number: span.job for span in spans if not span.is_search}
    yield from (span for span in spans if not span.is_search and span.job not in keys)
    # Skip a random search whose exhaustive check was lost in a damaged file. The sweep then counts
    # as unfinished.
    searches = (span for span in spans if span.is_search and span.number in explored)
    for span in searches:
        if not derives_from(span, explored[span.number], *planned["settings"]):
            yield span


def foreign_to_hunt(store: Store, planned: PlannedJobs, first_seed: int) -> Iterator[Span]:
    store.expect(shrunk_failures, FINDING_COLUMNS)
    keys = dict(enumerate(planned["keys"]))
    spans = store.spans()
    for span in spans:
        stop = planned.get("seed_stop", span.seeds.stop)
        is_asked = first_seed <= span.seeds.start and span.seeds.stop <= stop
        if span.is_search and not (is_asked and derives_from(span, keys.get(span.number))):
            yield span
    # Skip error rows, which name no property and give no verdict.
    findings = [span for span in spans if not span.is_search and not span.has_failed]
    if findings:
        own = {
            finding_key(keys.get(number, ""), seed, name)
            for part in store.summarize(shrunk_failures, FINDING_COLUMNS)
            for number, seed, name in part
        }
        yield from (span for span in findings if span.job not in own)


def shrunk_failures(tables: Iterable[pa.Table]) -> list[tuple[int, int, str]]:
    findings = (table.filter(table["shrunk_seed"].is_valid()) for table in tables)
    return [itemgetter(*FINDING_COLUMNS)(row) for table in findings for row in table.to_pylist()]


def derives_from(span: Span, *pattern: object) -> bool:
    """Return whether the span's first and last keys are the hashes of `pattern` and their seed."""
    ends = signature(*pattern, span.seeds[0]), signature(*pattern, span.seeds[-1])
    return ends == (span.job, span.last_job)


def foreign_rows_error(store: Store, file: Path | None) -> FileError:
    place = file or f"{store.location}/jobs"
    return FileError(f"{place}: has the rows of another sweep; repeat this one in a new folder")
