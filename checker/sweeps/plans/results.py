"""Builds the final output of a sweep of checks: each configuration's JSON result, and the totals.

A configuration has one exploration, and a random search for each seed. A small sweep lists every
random search. That would take gigabytes in a large sweep, which counts them and lists only the
notable ones: first errors and shortest traces, for example. The folders `jobs/` and `violations/`
are complete either way.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from tempfile import TemporaryFile
from typing import Any, Final, NamedTuple

import pyarrow as pa
lazy import pyarrow.compute as pc

from roamcheck.checker.sweeps.jobs import Job, JobList
from roamcheck.checker.sweeps.schema import JobRow, Row, fails_only_strict, given_loss
from roamcheck.checker.sweeps.stores.parquet import table_rows
from roamcheck.checker.sweeps.stores.store import MODELS, Store
from roamcheck.checker.verdicts.exit_code import ExitCode, worst

# A sweep is large if it has more random searches than both of these.
MAX_LISTED = 5_000
MAX_LISTED_PER_CONFIGURATION = 10
MAX_ERRORS_PER_CONFIGURATION = 10  # the most errors that a large sweep lists
MAX_UNMERGED_TABLES = 64
# If a job that computes probabilities has no result, these columns identify it, together with its
# parameters, link assumptions and loss.
UNSOLVED_NAMES: Final = ("place", "protocol", "readings", "radio")
WARNING_COLUMNS: Final = ("warnings", "warning_codes", "warning_subjects")
# Maps a list column to the field that groups its items. For each group, the results list the search
# with the shortest trace. Reached goals are only in `verdicts`, not in `traces`.
KINDS = {"traces": "cause", "verdicts": "property"}


class Outcome(NamedTuple):
    """The columns by which random searches are counted."""

    number: int
    outcome: str
    exit_code: int
    passes_strict: bool | None


def is_large(store: Store) -> bool:
    stored = store.stored()
    configurations = sum(span.is_search for span in stored.firsts.values())
    return stored.searches > max(MAX_LISTED, MAX_LISTED_PER_CONFIGURATION * configurations)


def listed_rows(store: Store, columns: Sequence[str]) -> tuple[Iterable[JobRow], Counter[Outcome]]:
    """Return the rows that the results list, and how many random searches they omit."""
    if not is_large(store):
        return store.rows(columns), Counter()
    needed = dict.fromkeys([*columns, *Outcome._fields, "seed", "error", *KINDS])
    parts = store.summarize(abridge, tuple(needed))
    listed = notable_rows(pa.concat_tables(table for tables, _ in parts for table in tables))
    searches = sum((counts for _, counts in parts), Counter[Outcome]())
    return table_rows(listed.select(columns)), searches - count_searches(listed)


def abridge(tables: Iterable[pa.Table]) -> tuple[list[pa.Table], Counter[Outcome]]:
    """Return the notable rows of some tables, and the counts of all their random searches."""
    kept: list[pa.Table] = []
    counts = Counter[Outcome]()
    for table in tables:
        counts += count_searches(table)
        kept.append(notable_rows(table))
        if len(kept) > MAX_UNMERGED_TABLES:
            kept = [notable_rows(pa.concat_tables(kept))]
    return kept, counts


def count_searches(table: pa.Table) -> Counter[Outcome]:
    searches = table.select(Outcome._fields).filter(table["seed"].is_valid())
    counts = Counter(zip(*searches.to_pydict().values(), strict=True))
    return Counter({Outcome(*values): count for values, count in counts.items()})


def notable_rows(table: pa.Table) -> pa.Table:
    """Return the rows of all exhaustive checks, and of each configuration's notable searches.

    These searches are notable: the first few with errors, the first with each exit code, and the
    one with the shortest trace for each cause or property. The lowest seed wins a tie, so the
    choice does not depend on how the rows are split.
    """
    numbers, seeds, codes, errors = (
        table[name].to_pylist() for name in ("number", "seed", "exit_code", "error")
    )
    chosen = {position for position, seed in enumerate(seeds) if seed is None}
    # Maps (configuration, reason to list a search) to the candidates' (length, seed, position).
    candidates: dict[tuple[object, ...], list[tuple[int, int, int]]] = defaultdict(list)
    for position, seed in enumerate(seeds):
        if seed is not None:
            candidates[numbers[position], "exit_code", codes[position]].append((0, seed, position))
            if errors[position] is not None:
                candidates[numbers[position], "error"].append((0, seed, position))
    for column, name in KINDS.items():
        # Drop the other fields, above all the text of a trace.
        fields = [item for item in table[column].type.value_type if item.name in (name, "length")]
        lists = table[column].cast(pa.list_(pa.struct(fields)))
        table = table.drop_columns(column).append_column(column, lists)
        items = pc.list_flatten(lists)
        lengths = pc.struct_field(items, "length")
        found = pa.table(
            [pc.list_parent_indices(lists), pc.struct_field(items, name), lengths],
            names=["position", "kind", "length"],
        ).filter(lengths.is_valid())
        for position, kind, length in zip(*found.to_pydict().values(), strict=True):
            if (seed := seeds[position]) is not None:
                candidates[numbers[position], column, kind].append((length, seed, position))
    for (_, reason, *_), ranks in candidates.items():
        limit = MAX_ERRORS_PER_CONFIGURATION if reason == "error" else 1
        chosen.update(position for *_, position in sorted(ranks)[:limit])
    return table.take(pa.array(sorted(chosen), pa.int64()))


def json_results(
    store: Store, jobs: JobList[Job] | None = None, judge: Callable[[int], Row] = lambda number: {}
) -> Iterator[Row]:
    """Yield the JSON result of each of `jobs` (default: all) in order, with its "searches".

    A result gets the worst exit code of its exhaustive check and its random searches. It is then
    updated with `judge(number)`, the entries that depend on other jobs. A temporary file holds the
    results while they are sorted, to save memory.
    """
    columns = [
        *("job", "number", "seed", "params", "world", "result", "error", "exit_code", "seconds"),
        *UNSOLVED_NAMES,
        *("loss", "keyed_loss", "outcome", "network", *WARNING_COLUMNS),
    ]
    names_model = MODELS in (store.manifest() or {}).get("asked", ())
    rows, unlisted = listed_rows(store, columns)
    omitted: dict[int, Counter[str]] = defaultdict(Counter)  # outcomes, by configuration number
    for item, count in unlisted.items():
        omitted[item.number][item.outcome] += count
    offsets: dict[int, list[tuple[int, int]]] = {}  # (order, offset), by configuration number
    numbers: dict[str, int] = {}  # by the key of the exploration
    with TemporaryFile() as spool:

        def read(offset: int) -> Any:
            spool.seek(offset)
            return json.loads(spool.readline())

        for row in rows:
            if row["seed"] is None:
                numbers[row["job"]] = row["number"]
            order = -1 if row["seed"] is None else row["seed"]  # the exploration comes first
            offsets.setdefault(row["number"], []).append((order, spool.tell()))
            model = {"model": row["network"]} if names_model else {}
            spool.write(json.dumps(json_result(row) | model).encode() + b"\n")
        keys = sorted(numbers, key=numbers.__getitem__) if jobs is None else (j.key for j in jobs)
        for number in (numbers[key] for key in keys if key in numbers):
            results = [read(offset) for _, offset in sorted(offsets[number])]
            exploration, *searches = results
            code = worst([result["exit_code"] for result in results])
            record = {**exploration, "exit_code": int(code), "searches": searches}
            if number in omitted:
                record["searches_omitted"] = dict(sorted(omitted[number].items()))
            yield record | judge(number)


def json_result(row: JobRow) -> Row:
    """Return a job's row as a record of `grid.jsonl`."""
    if row["error"] is not None or row["result"] is None:
        record: Row = {key: row[key] for key in ("world", "error", "exit_code")}
        if (loss := given_loss(row)) is not None:
            record["loss"] = loss
            record |= {key: row[key] for key in (*UNSOLVED_NAMES, "outcome", *WARNING_COLUMNS)}
        return {"set": row["params"], **record}
    seconds = round(row["seconds"], 3)
    return {**json.loads(row["result"]), "seconds": seconds, "exit_code": row["exit_code"]}


@dataclass(slots=True)
class Outcomes:
    """The number of jobs per outcome in each phase, and the errors."""

    explored: Counter[str] = field(default_factory=Counter)
    searched: Counter[str] = field(default_factory=Counter)
    rejected: list[tuple[str, str]] = field(default_factory=list)  # (invalid input, error)
    failed: list[tuple[str, str]] = field(default_factory=list)  # (job, error)
    failed_omitted: int = 0  # the errors of a large sweep that are in neither list
    holds_not_strict: int = 0

    def to_json(self) -> Mapping[str, object]:
        """Return the outcome keys of the `--json` output."""
        return {
            "explored": dict(sorted(self.explored.items())),
            "searched": dict(sorted(self.searched.items())),
            "holds_not_strict": self.holds_not_strict,
            "refused": [{"file": origin, "error": error} for origin, error in self.rejected],
            "failed": [{"job": name, "error": error} for name, error in self.failed],
            **({"failed_omitted": self.failed_omitted} if self.failed_omitted else {}),
        }


def count_outcomes(store: Store) -> Outcomes:
    """Count the stored jobs by outcome, and collect their errors."""
    counts = Outcomes()
    columns = ["number", "outcome", "exit_code", "seed", "error", "place", "job", "passes_strict"]
    rows, omitted = listed_rows(store, columns)
    for item, count in omitted.items():
        counts.searched[item.outcome] += count
        counts.holds_not_strict += count * fails_only_strict(item._asdict())
        counts.failed_omitted += count * (item.outcome == "error")
    for row in rows:
        phase = counts.explored if row["seed"] is None else counts.searched
        phase[row["outcome"]] += 1
        counts.holds_not_strict += fails_only_strict(row)
        # Invalid input is listed apart from other errors. "place" is the model's file or origin.
        if row["exit_code"] == ExitCode.USAGE:
            counts.rejected.append((row["place"], row["error"] or ""))
        elif row["error"] is not None:
            counts.failed.append((f"{row['place']} (job {row['job']})", row["error"]))
    counts.rejected.sort()
    counts.failed.sort()
    return counts
