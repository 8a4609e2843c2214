"""Applies a gate to the row of one check: an unaccepted doubt makes its passes undecided.

The row keeps what the gate has withdrawn. So `report` and `--resume` can apply another gate without
repeating the check.
"""

from __future__ import annotations

import json
from collections.abc import Container, Mapping, Sequence
from typing import NamedTuple

from roamcheck.checker.core.results.result import PropertyResult, doubt_text
from roamcheck.checker.sweeps.schema import JobRow, Row, VerdictEntry, stored_warnings
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.checker.verdicts.verdict import Unknown
from roamcheck.nodes.warning_codes import CodedWarning

PASSING = ("holds", "comes-about")  # the verdicts that a doubt can undo


class GateFacts(NamedTuple):
    """The column `gate_facts` of a check: what any gate needs, besides the warnings."""

    doubts: Sequence[str] = ()  # the labels of the warnings that undo a pass, unless accepted
    unlisted: Sequence[tuple[str, str]] = ()  # (label, text) of `notices` that are not `warnings`
    tested: Sequence[str] = ()  # the properties that hold, and not vacuously
    accepted: Sequence[str] = ()  # the labels of the warnings that the scenario's file accepts
    almost_sure: Sequence[str] = ()  # the properties that hold only with probability 1
    # The last three fields record what `gated_row` has done.
    refused: Sequence[str] | None = (
        None  # the `doubts` that counted; None: no gate may change the row
    )
    withdrawn: Mapping[str, Row] = {}  # the former JSON of each property that became unknown
    has_lost_pass: bool = False  # whether the row's outcome was "holds"

    @classmethod
    def of(cls, row: JobRow) -> GateFacts:
        return cls(**json.loads(row.get("gate_facts") or "{}"))

    def to_text(self) -> str:
        facts = self._asdict()
        if not self.almost_sure:  # the rows of other models stay as earlier releases wrote them
            del facts["almost_sure"]
        return json.dumps(facts)

    def notices(self, row: JobRow) -> list[CodedWarning]:
        """Return what `Result.notices` was for the row that has these facts."""
        unlisted = (CodedWarning.stored(label, text) for label, text in self.unlisted)
        return [*stored_warnings(row), *unlisted]


def gated_row(row: JobRow, gate: Gate, refuted: Container[CodedWarning] = ()) -> JobRow:
    """Return the row as `gate` judges it, whichever gate has judged it before.

    `refuted` are warnings that other rows disprove. The row may lack its `result` and `verdicts`.
    """
    facts = GateFacts.of(row)
    if not facts.doubts:
        return row
    notices = [each for each in facts.notices(row) if each not in refuted]
    doubts = [each for each in notices if each.label in facts.doubts]
    holds = facts.has_lost_pass or row.get("outcome") == "holds"
    row = row | {"passes_strict": holds and not gate.strictly().objections(doubts)}
    if facts.refused is None:
        return row
    refused = [each.label for each in gate.objections(doubts)]
    if holds:
        code = gate.exit_code(ExitCode.HOLDS, doubts)
        row |= {"outcome": "undecided" if refused else "holds", "exit_code": int(code)}
    if text := row.get("result"):
        record = json.loads(text)
        properties = record["properties"] | facts.withdrawn
        unknown = doubted_properties(properties, gate, doubts)
        record["properties"] = properties | unknown
        record["passes_strict"] = row["passes_strict"]
        record["accepted"] = [*dict.fromkeys([*facts.accepted, *gate.accepted(notices)])]
        row["result"] = json.dumps(record)
        if row.get("verdicts"):  # a row of probabilities has none
            row["verdicts"] = [verdict_entry(*item) for item in record["properties"].items()]
        facts = facts._replace(withdrawn={name: properties[name] for name in unknown})
    facts = facts._replace(refused=refused, has_lost_pass=holds and bool(refused))
    return row | {"gate_facts": facts.to_text()}


def doubted_properties(
    properties: Mapping[str, Row], gate: Gate, doubts: Sequence[CodedWarning]
) -> dict[str, Row]:
    """Return the new JSON of each property whose pass an unaccepted doubt undoes."""
    unknown = {}
    for name, record in properties.items():
        objections = gate.objections_to(name, doubts, properties)
        if objections and record["verdict"] in PASSING:
            verdict = Unknown(doubt_text(objections[0]))
            unknown[name] = PropertyResult(verdict, required=record["required"]).to_json()
    return unknown


def verdict_entry(name: str, record: Row) -> VerdictEntry:
    """Return a property's item in the column `verdicts`, given its JSON."""
    return {
        "property": name,
        "verdict": record["verdict"],
        "length": record["length"],
        "shortest": record["shortest"],
        "why": None if record["verdict"] == "violated" else record["why"],
    }
