"""Bring the rows of a sweep into today's form while they are read, so that no file is copied.

Arrow and Spark both read through a `RowUpgrade`. The columns that a file lacks become null.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import pyarrow as pa
lazy import pyarrow.compute as pc

from roamcheck.nodes.warning_codes import Code

from . import NEWEST, version_of
from .manifests import Record, parsed_facts

TEXT_LOSS = range(2, 12)  # the versions in which `loss` is text, and includes `keyed_loss`
LAST_UNGATED = 7  # a later sweep's manifest lists its jobs, so it cannot have rows without codes
SQL_OF_TEXT_LOSS = {
    "loss": "try_cast(loss AS DOUBLE) AS loss",
    "keyed_loss": "CASE WHEN contains(loss, '=') THEN loss END AS keyed_loss",
}
# What `_gate_columns` writes, and what else it reads.
GATE_COLUMNS = ("exit_code", "gate_facts", "warning_codes", "warning_subjects")
GATE_INPUTS = ("outcome", "seed", "error", "warnings", "unjudged", "supported", "refuted")
EXIT_CODES = {"holds": 0, "violated": 1}
UNDECIDED = 3
UNCODED = "an older release stored this without the codes of warnings; repeat the sweep"
# How the warnings begin that count if only one run of a hunt supports them.
SHORTFALLS = (
    "no node ever handles a message or a timer",
    "no node of the graph's largest group ever got a message",
    "no run had the steps to wait for time_limit before a move",
    "no run had the steps to wait for time_limit at its end",
    "no run had the steps to let its first flood of messages end before a move",
)


@dataclass(frozen=True)
class RowUpgrade:
    """What the rows of one sweep need. It is sent to Spark's executors."""

    version: int = NEWEST
    kind: str = ""
    is_table: bool = False  # whether the sweep compares several models

    @classmethod
    def of(cls, stored: Mapping[str, Any]) -> RowUpgrade:
        """Return the upgrade for a sweep, given its manifest as it is stored."""
        return cls(version_of(stored), stored.get("kind", ""), "models" in stored["asked"])

    @property
    def rewritten(self) -> tuple[str, ...]:
        """The columns whose values `changes` may replace."""
        if self.kind == "deviations":
            return ("result",) if self.version < NEWEST else ()
        return GATE_COLUMNS if self.version <= LAST_UNGATED else ()

    @property
    def inputs(self) -> tuple[str, ...]:
        """The columns that `changes` reads."""
        return ("job", "result") if self.kind == "deviations" else (*GATE_COLUMNS, *GATE_INPUTS)

    def changes(self, row: Record) -> Record:
        if self.kind != "deviations":
            return self._gate_columns(row)
        if row["job"] == "conclusion":
            # Leave a damaged conclusion as it is, since its reader has the better message.
            with suppress(LookupError, TypeError, ValueError, AttributeError):
                return {"result": json.dumps(_upgraded_conclusion(json.loads(row["result"])))}
        return {}

    def _gate_columns(self, row: Record) -> Record:
        """Return what a gate needs of a row from before version 7. Such a row never passes."""
        if row["warning_codes"] is not None:
            return {}
        if self.kind == "hunt":
            facts = {} if row["seed"] is None else {"gate_facts": _run_facts(row)}
            return facts | _as_doubts(row["warnings"] or ())
        # The texts mix warnings with notes, so one doubt stands for them all. But a table of models
        # shows only the warnings that have codes.
        codes = _as_doubts(row["warnings"] or ()) if self.is_table else {}
        return codes | _uncoded_check(row["outcome"], row["exit_code"])

    # ---- on Arrow --------------------------------------------------------------------------------

    def stored_columns(self, columns: Collection[str]) -> list[str]:
        """Return the columns to read from a file, so that `on_arrow` can make `columns`."""
        needed = [*columns]
        if self.version in TEXT_LOSS and "keyed_loss" in columns:
            needed.append("loss")
        if any(name in columns for name in self.rewritten):
            needed += self.inputs
        return [*dict.fromkeys(needed)]

    def on_arrow(self, stored: pa.Table, fields: Iterable[pa.Field]) -> pa.Table:
        """Return the columns `fields` of these rows. A column that is kept is not cast."""
        types = {field.name: field.type for field in fields}
        columns = dict(zip(stored.column_names, stored.columns, strict=True))
        if "loss" in columns and pa.types.is_string(columns["loss"].type):
            columns |= _numeric_loss(columns["loss"])
        if rewritten := [name for name in self.rewritten if name in types]:
            absent = dict.fromkeys(self.inputs)
            inputs = stored.select([name for name in self.inputs if name in columns])
            rows = [absent | row for row in inputs.to_pylist()]
            rows = [row | self.changes(row) for row in rows]
            columns |= {n: pa.array([row[n] for row in rows], types[n]) for n in rewritten}
        for name in types.keys() - columns.keys():
            columns[name] = pa.nulls(len(stored), types[name])
        return pa.table({name: columns[name] for name in types})

    # ---- on Spark --------------------------------------------------------------------------------

    def stored_schema(self, schema: pa.Schema) -> pa.Schema:
        """Return the schema with which Spark reads the files, so that `on_spark` gives `schema`."""
        if self.version not in TEXT_LOSS or "loss" not in schema.names:
            return schema
        return schema.set(schema.get_field_index("loss"), pa.field("loss", pa.string()))

    def on_spark(self, frame: Any) -> Any:
        """Return a DataFrame of the table `jobs` in today's form."""
        # Use SQL for the loss. Spark reads every column for `mapInArrow`, even for a narrow query.
        if self.version in TEXT_LOSS and "loss" in frame.columns:
            frame = frame.selectExpr(*(SQL_OF_TEXT_LOSS.get(n, f"`{n}`") for n in frame.columns))
        return frame.mapInArrow(self._on_batches, frame.schema) if self.rewritten else frame

    def _on_batches(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            yield from self.on_arrow(pa.Table.from_batches([batch]), batch.schema).to_batches()


def _numeric_loss(texts: pa.ChunkedArray) -> dict[str, pa.ChunkedArray]:
    has_keys = pc.match_substring(texts, "=")
    rates = pc.if_else(has_keys, None, texts).cast(pa.float64())
    return {"loss": rates, "keyed_loss": pc.if_else(has_keys, texts, None)}


def _as_doubts(warnings: Collection[str]) -> Record:
    """Return the codes of warnings that had none. Any of them may be a doubt."""
    count = len(warnings)
    return {"warning_codes": [Code.OLD_RESULT.value] * count, "warning_subjects": [None] * count}


def _uncoded_check(outcome: str, exit_code: int | None) -> Record:
    """Return the `gate_facts` of a check without codes, and its exit code, which may be missing."""
    if exit_code is None:
        exit_code = EXIT_CODES.get(outcome, UNDECIDED)
    facts = {"unlisted": [[Code.OLD_RESULT.value, UNCODED]]}
    return {"exit_code": exit_code, "gate_facts": json.dumps(facts)}


def _run_facts(row: Record) -> str:
    """Return the text of the `RunFacts` that can be recovered from a seed of a hunt."""

    def warning(text: str) -> Record:
        return {"": [Code.OLD_RESULT.value, text]}

    supported = row["supported"] or ()
    facts = {
        "warnings": {text: warning(text) for text in row["warnings"] or ()},
        "supported": [*map(warning, supported)],
        "shortfalls": [warning(text) for text in supported if text.startswith(SHORTFALLS)],
        "refuted": row["refuted"] or (),
        "unjudged": {name: warning(f"{name} was never judged") for name in row["unjudged"] or ()},
        "is_partial": True,
    }
    return json.dumps(facts)


def _upgraded_conclusion(conclusion: Record) -> Record:
    """Return what a sweep of deviations has found, with the keys "facts" and "row"."""
    if "facts" not in conclusion:
        conclusion["facts"] = [*parsed_facts(conclusion["heading"][1:], default="assumes")]
    if "row" not in conclusion:
        properties = conclusion["result"]["properties"].values()
        verdicts = {each["verdict"] for each in properties if each["required"]}
        outcome = "violated" if verdicts & {"violated", "never"} else "undecided"
        warnings = conclusion["warnings"]
        row = {"outcome": outcome, "warnings": warnings, **_as_doubts(warnings)}
        conclusion["row"] = row | _uncoded_check(outcome, None)
    return conclusion
