"""Summarizes the stored results of a sweep of scopes.

There is just one row for each scope and configuration, so all rows are read into memory. A scope
that the manifest plans but that has no row is listed as not run, and no verdict covers it.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from itertools import product
from operator import itemgetter

from roamcheck.checker.core.results.result import display_status
from roamcheck.checker.papers.families.blame import BLAMES
from roamcheck.checker.papers.presenter.scenario import describe_scenario
from roamcheck.checker.sweeps.plans.gating import GateFacts
from roamcheck.checker.sweeps.plans.scopes import file_stem, finding_files, record_of
from roamcheck.checker.sweeps.schema import (
    JobRow,
    Row,
    fails_only_strict,
)
from roamcheck.checker.sweeps.stores.store import SCOPES, Store
from roamcheck.model.papers.scenario.parser import parse_scenario

from .hunts import NAMES, example_network, recorded_variant, trace_variant
from .kinds import ScopeSummary

HOLDS = "holds (bounded)"


def summarize_scopes(store: Store, asked: Row) -> ScopeSummary:
    """Return the summary of a sweep of scopes. Each cause of failure includes its trace's text."""
    rows = {row["number"]: row for row in store.rows()}
    numbered = [*enumerate(product(asked["configurations"], asked["scopes"]))]
    scopes = [scope_entry(n, entry, scope, rows.get(n)) for n, (entry, scope) in numbered]
    causes, traces = [], []
    for entry in asked["configurations"]:
        own = [rows[n] for n, (owner, _) in numbered if owner is entry and n in rows]
        names = {name: entry[name] for name in NAMES} | recorded_variant(own)
        causes += [names | cause for cause in group_by_cause(own)]
        traces += [
            names
            | trace_variant(text)
            | {"property": name, "cause": f"warning-{row['number']}", "trace": text}
            for row in own
            for name, text in dict(row.get("warning_traces") or {}).items()
        ]
    errors = [
        {"label": f"{row['label']}, {row['scope']}", "seed": None, "error": row["error"]}
        for row in scopes
        if row["error"] is not None
    ]
    return ScopeSummary(
        kind=SCOPES, asked=asked, scopes=scopes, causes=causes, warning_traces=traces, errors=errors
    )


def scope_entry(number: int, configuration: Row, scope: str, stored: JobRow | None) -> Row:
    row: JobRow = stored or {}
    record = record_of(row)
    (search,) = record.get("scopes", [{"closed": False, "states": None, "rest_states": None}])
    verdicts = {
        name: verdict_text(prop, is_trusted=row["error"] is None)
        for name, prop in record.get("properties", {}).items()
        if prop["verdict"] != "not-applicable"
    }
    if not row:
        status = "not run"
    elif row["outcome"] in ("violated", "error"):
        status = row["outcome"]
    elif "suspected" in verdicts.values():
        status = "suspected"
    elif GateFacts.of(row).has_lost_pass:
        status = "doubted"
    else:
        status = "closed" if row["outcome"] == "holds" else "not closed"
    return {
        "number": number,
        "label": configuration["label"],
        "scope": scope,
        "status": status,
        **search,
        **{name: row.get(name) for name in ("seconds", "exit_code", "error", "passes_strict")},
        "verdicts": verdicts,
        "notes": record.get("notes", []),
        "unfired_moves": record.get("unfired_moves", []),
        "warnings": row.get("warnings", []),
        **{name: row.get(name) for name in ("warning_codes", "warning_subjects")},
        "holds_not_strict": bool(row) and fails_only_strict(row),
    }


def verdict_text(prop: Row, is_trusted: bool) -> str:
    """Return the verdict for the JSON. "holds" needs `is_trusted`: the job had no error."""
    if prop["verdict"] in ("violated", "comes-about", "never"):
        return display_status(prop["verdict"])
    if prop["verdict"] == "holds" and is_trusted:
        return "holds vacuously" if prop.get("vacuous") else HOLDS
    return "suspected" if "found_length" in prop else "undecided"


# ---- failures ------------------------------------------------------------------------------------


def group_by_cause(rows: Sequence[JobRow]) -> Iterator[Row]:
    """Yield each cause of one configuration with its shortest example, as a hunt's report does."""
    groups: dict[tuple[str, bool, bool], list[Row]] = {}
    for row in rows:
        for finding in record_of(row).get("findings", ()):
            each = example(row, finding)
            key = each["cause"], each["suspected"], each["blame"]
            groups.setdefault(key, []).append(each)
    for examples in groups.values():
        yield min(examples, key=itemgetter("steps")) | {
            "shrunk": len(examples),
            "scopes": [*dict.fromkeys(each["scope"] for each in examples)],
            "properties": sorted({name for each in examples for name in each["properties"]}),
        }


def example(row: JobRow, finding: Row) -> Row:
    name = finding["property"]
    stem = file_stem(row, name)
    is_suspected = finding["verdict"] != "violated"
    return {
        "cause": finding["cause_key"],
        "text": finding["cause"],
        "readings": [f"{key}={value}" for key, value in finding.get("removed_by", {}).items()],
        "suspected": is_suspected,
        "base_holds": finding.get("base") == "holds",
        "base_outcome": finding.get("base"),
        "blame": BLAMES.get(finding.get("base", "")),
        "scope": row["scenario"],
        "property": name,
        "properties": [name, *finding["also_violates"]],
        "conjunct": None if is_suspected else finding["breach"]["conjunct"],
        "moves": finding["moves"],
        "steps": finding["length"] or finding.get("found_length", 0),
        "scenario": stem,
        **example_start(row, finding, stem),
        "scenario_text": finding.get("toml"),
        "trace": None if is_suspected else finding_files(row).get(f"{stem}.jsonl"),
    }


def example_start(row: JobRow, finding: Row, stem: str) -> Row:
    if "graph" in finding:
        graph: JobRow = {"graph": json.dumps(finding["graph"]), "links": finding["links"]}
        return example_network(row | graph) | {"network": row["network"], "params": row["params"]}
    description = describe_scenario(parse_scenario(finding["toml"], where=stem))
    return {"brokers": finding["brokers"], "description": description}
