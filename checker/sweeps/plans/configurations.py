"""Gathers the stored rows of a sweep of checks by configuration, and judges them again."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pyarrow as pa
lazy import pyarrow.compute as pc

from roamcheck.checker.sweeps.jobs import PROVISIONAL
from roamcheck.checker.sweeps.schema import FAILING, JOBS, SETTINGS, JobRow, Row
from roamcheck.checker.sweeps.stores.parquet import table_rows, to_table
from roamcheck.checker.sweeps.stores.store import SCOPES, Store
from roamcheck.checker.verdicts.exit_code import ExitCode, worst
from roamcheck.checker.verdicts.gate import Exercised, Gate
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .gating import GateFacts, gated_row
from .rows import OUTCOMES

COLUMNS = (
    *("number", "network", "label", "scenario", "outcome", "exit_code"),
    *("warnings", "warning_codes", "warning_subjects", "gate_facts", "passes_strict"),
    *("seed", "place", "protocol", "loss", "keyed_loss", "reading_values", *SETTINGS),
    *("fault_model", "complete", "bounded", "reductions", "states", "verdicts"),
)
# Random searches that agree in these columns are judged only once.
SEARCH_KEYS = ("number", "outcome", "exit_code", "gate_facts", "warnings", "warning_codes")


class Failure(NamedTuple):
    """A property that has failed in a configuration. An unreachable goal has no trace."""

    number: int
    name: str
    length: int | None


@dataclass
class Configuration:
    """What the jobs of one configuration, or of one scope, have found."""

    name: str = ""
    code: ExitCode = ExitCode.HOLDS  # apart from doubts
    has_error: bool = False
    has_violation: bool = False  # `code` may be an error's, which outranks a violation
    exploration: JobRow = field(default_factory=JobRow)
    notices: list[CodedWarning] = field(default_factory=list)
    doubted: set[str] = field(default_factory=set)  # labels of the warnings that undo a pass
    tested: set[str] = field(default_factory=set)
    accepted: set[str] = field(default_factory=set)  # labels that the scenario's file accepts
    refuted: list[CodedWarning] = field(default_factory=list)  # by another scope or scenario
    rows: list[JobRow] = field(default_factory=list)  # the distinct ones

    def add(self, row: JobRow) -> None:
        # Drop repeated words, since some labels begin with the model's name.
        words = f"{row.get('network') or ''} {row.get('label') or ''} {row.get('scenario') or ''}"
        self.name = " ".join(dict.fromkeys(words.split()))
        self.rows.append(row)
        facts = GateFacts.of(row)
        code = ExitCode.HOLDS if facts.has_lost_pass else row["exit_code"]
        self.code = worst([self.code, ExitCode(code)])
        self.has_error |= row.get("outcome") == "error"
        self.has_violation |= code == ExitCode.VIOLATED
        if row.get("seed") is None:
            self.exploration = row
        self.notices = [*dict.fromkeys([*self.notices, *facts.notices(row)])]
        self.accepted.update(facts.accepted)
        self.doubted.update(facts.doubts, [Code.OLD_RESULT.value])  # its code is unknown
        self.tested.update(facts.tested)

    def refute(self, is_refuted: Callable[[CodedWarning], bool]) -> None:
        self.refuted = [*filter(is_refuted, self.notices)]
        self.notices = [each for each in self.notices if each not in self.refuted]

    @property
    def outcome(self) -> str:
        """The outcome of the configuration's worst job, apart from doubts."""
        if self.has_violation:
            return "violated"
        if self.has_error:
            return "error"
        if self.exploration.get("outcome") == "not-applicable":
            return "not-applicable"
        return OUTCOMES.get(self.code, "error")

    @property
    def doubts(self) -> list[CodedWarning]:
        return [each for each in self.notices if each.label in self.doubted]


def stored_configurations(store: Store) -> tuple[dict[int, Configuration], list[Failure]]:
    """Return the sweep's configurations by number, and the properties that fail in them."""
    parts = store.summarize(distinct_rows, COLUMNS)
    texts = {text for own, _ in parts for text in own}
    configurations = by_number(map(json.loads, sorted(texts)))
    manifest = store.manifest() or {}
    if manifest.get("kind") == SCOPES:
        count = len(manifest["asked"]["scopes"])
        for index in range(len(manifest["asked"]["configurations"])):
            drop_refuted([each for n, each in configurations.items() if n // count == index])
    else:
        drop_exercised(configurations.values(), manifest.get("asked", {}))
    return configurations, [each for _, own in parts for each in own]


def judge_rows(store: Store, gate: Gate, scratch: Path | None = None) -> None:
    """Supersede the stored rows that `gate` judges otherwise.

    With the temporary folder `scratch`, the sweep's own files stay as they are.
    """
    configurations, _ = stored_configurations(store)
    stale = {
        number: each.refuted
        for number, each in configurations.items()
        if any(gated_row(row, gate, each.refuted) != row for row in each.rows)
    }
    if stale:
        parts = store.scan(partial(judged_again, gate, stale), JOBS.names)
        store.supersede(to_table([row for part in parts for row in part], JOBS), scratch)


def judged_again(
    gate: Gate, refuted: Mapping[int, Collection[CodedWarning]], tables: Iterable[pa.Table]
) -> list[JobRow]:
    """Return the next attempt of each row that `gate` changes, among some configurations.

    `refuted` has the numbers of these configurations, each with its refuted warnings.
    """
    numbers = pa.array(refuted, pa.int64())
    changed = []
    for table in tables:
        for row in table_rows(table.filter(pc.is_in(table["number"], numbers))):
            judged = gated_row(row, gate, refuted[row["number"]])
            if judged != row and row["attempt"] != PROVISIONAL:  # `--resume` must still repeat it
                changed.append(judged | {"attempt": row["attempt"] + 1})
    return changed


def distinct_rows(tables: Iterable[pa.Table]) -> tuple[set[str], set[Failure]]:
    """Return the distinct rows as JSON texts, and the properties that failed.

    The texts are few, since the rows of one configuration's seeds hardly differ.
    """
    texts = set[str]()
    failures = set[Failure]()
    for table in tables:
        failures.update(shortest_failures(table))
        for row in table_rows(without_repeats(table.drop_columns("verdicts"))):
            if row["seed"] is not None:
                row |= {"seed": 0, "states": 0}  # so that searches in different tables match
            texts.add(json.dumps(row))
    return texts, failures


def without_repeats(table: pa.Table) -> pa.Table:
    """Drop the rows that repeat another's SEARCH_KEYS, since Python reads millions too slowly."""
    keys = {"is_search": table["seed"].is_valid()}
    for name in SEARCH_KEYS:
        column = table[name]
        keys[name] = pc.binary_join(column, "\0") if pa.types.is_list(column.type) else column
    numbered = pa.table(keys | {"row": pa.array(range(len(table)), pa.int64())})
    firsts = numbered.group_by([*keys], use_threads=False).aggregate([("row", "min")])
    return table.take(firsts["row_min"])


def shortest_failures(table: pa.Table) -> list[Failure]:
    failed = table.select(["number", "verdicts"]).filter(pc.equal(table["outcome"], "violated"))
    lists = failed["verdicts"].combine_chunks()
    entries = pa.Table.from_struct_array(lists.flatten())
    entries = entries.append_column("number", failed["number"].take(lists.value_parent_indices()))
    entries = entries.filter(pc.is_in(entries["verdict"], pa.array(FAILING)))
    groups = entries.group_by(["number", "property"], use_threads=False)
    rows = groups.aggregate([("length", "min")]).to_pylist()
    return [Failure(row["number"], row["property"], row["length_min"]) for row in rows]


def by_number(rows: Iterable[JobRow]) -> dict[int, Configuration]:
    configurations: dict[int, Configuration] = defaultdict(Configuration)
    for row in rows:
        configurations[row["number"]].add(row)
    return dict(sorted(configurations.items()))


def drop_refuted(scopes: Sequence[Configuration]) -> None:
    """Drop the warnings that another network size (scope) disproves, as the `check` command does.

    For example, a small scope may warn that a move never happens. That warning is dropped if the
    move happens in a larger scope that passes.
    """
    closed = [each for each in scopes if each.code is ExitCode.HOLDS]

    def is_refuted(warning: CodedWarning) -> bool:
        if warning.code is Code.VACUOUS:
            return any(warning.subject in each.tested for each in closed)
        refutable = Code.UNUSED_MOVE, Code.UNUSED_FUNCTION, Code.NO_HOP, Code.IDLE_NETWORK
        return warning.code in refutable and any(warning not in e.notices for e in closed)

    for scope in scopes:
        scope.refute(is_refuted)


def drop_exercised(configurations: Collection[Configuration], asked: Row) -> None:
    """Drop the doubts that another scenario refutes, with the same values on the sweep's axes.

    A row that no gate has judged keeps its doubts, and with them its outcome.
    """
    axes = ["protocol", *(name for name, key in SETTINGS.items() if asked.get(key, ())[1:])]
    axes += ["readings", "loss", "keyed_loss"]  # one value of `readings` may stand for all
    batches = defaultdict[tuple[object, ...], Exercised](Exercised)
    members = [(each, batches[tuple(map(each.exploration.get, axes))]) for each in configurations]
    for each, batch in members:
        row = each.exploration
        if row.get("states") and (row.get("complete") or each.outcome == "holds"):
            batch.add(each.tested, each.notices)
    for each, batch in members:
        row = each.exploration
        if row.get("scenario") and GateFacts.of(row).refused is not None:
            each.refute(batch.refutes)
