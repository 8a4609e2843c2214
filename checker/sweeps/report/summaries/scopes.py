"""Summarizes and words the stored results of checking a protocol on all small networks.

A *scope* is all networks of one size. There is just one row for each scope and configuration, so
all rows are read into memory. A scope that the manifest plans but that has no row is listed as not
run, and no verdict covers it.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Container, Iterator, Sequence
from itertools import product
from operator import itemgetter

from roamcheck.checker.core.results.result import display_status
from roamcheck.checker.papers.hunts.blame import BLAMES
from roamcheck.checker.papers.presenter.scenario import describe_scenario
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.scopes import file_stem, finding_files, record_of
from roamcheck.checker.sweeps.report.wording.hunt_overview import regressions
from roamcheck.checker.sweeps.schema import (
    JobRow,
    Row,
    as_judged,
    fails_only_strict,
    shown_warnings,
)
from roamcheck.checker.sweeps.stores.store import SCOPES, Store
from roamcheck.checker.verdicts.gate import NOT_STRICT
from roamcheck.model.papers.scenario.parser import parse_scenario

from .hunts import NAMES, example_network, recorded_variant_file
from .kinds import ScopeSummary

COLUMNS = ("scope", "result", "states", "idle", "seconds")
LEGEND = (
    "A scope such as b3-s1-f2-e1 has every network of 3 brokers, 1 subscriber, 2 filters and 1"
    " event in play at a time, under any number of moves. concurrentK allows K moves between two"
    " idle states, and pendingK a move while fewer than K messages or detections are pending."
)
GRAPH_LEGEND = (
    "A scope such as n3-concurrent2 has every graph of 3 nodes, under any number of moves, at most"
    " 2 of them between two idle states. One that is called limited has only as many moves as"
    " its model allows, and n3-moves2 has at most 2 moves in all."
)
HOLDS = "holds (bounded)"
SHOWN_STATUSES = {"closed": "fully explored", "not closed": "not fully explored"}
# STATUSES and VERDICTS are in the report's order, the worst first.
STATUSES = {
    "violated": "violates a property in",
    "error": "ends in an error in",
    "suspected": "may never become idle in",
    "not closed": "is undecided in",
    "not run": "has not been checked in",
    "closed": HOLDS + " in",
}
VERDICTS = (
    "violated",
    "unreachable",
    "suspected",
    "undecided",
    HOLDS,
    "holds vacuously",
    "reachable",
)


def summarize_scopes(store: Store, asked: Row, passing: Container[int] = ()) -> ScopeSummary:
    """Return the summary of a sweep of scopes. Each cause of failure includes its trace's text."""
    rows = {row["number"]: as_judged(row, passing) for row in store.rows()}
    numbered = [*enumerate(product(asked["configurations"], asked["scopes"]))]
    scopes = [scope_entry(n, entry, scope, rows.get(n)) for n, (entry, scope) in numbered]
    causes = []
    for entry in asked["configurations"]:
        own = [rows[n] for n, (owner, _) in numbered if owner is entry and n in rows]
        names = {name: entry[name] for name in NAMES} | {"variant": recorded_variant_file(own)}
        causes += [names | cause for cause in group_by_cause(own)]
    errors = [
        {"label": f"{row['label']}, {row['scope']}", "seed": None, "error": row["error"]}
        for row in scopes
        if row["error"] is not None
    ]
    summary = ScopeSummary(kind=SCOPES, asked=asked, scopes=scopes)
    result = [result_sentence(entry["label"], own) for entry, own in by_configuration(summary)]
    return ScopeSummary(summary, causes=causes, errors=errors, result=result)


def legend(summary: ScopeSummary) -> str:
    return GRAPH_LEGEND if "nodes" in summary.asked else LEGEND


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
    """Return one of VERDICTS. "holds" needs `is_trusted`, which means the job had no error."""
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


def cause_extent(cause: Row) -> str:
    unit = "node" if "nodes" in cause else "broker"
    size = ", ".join(plural(cause[f"{noun}s"], noun) for noun in (unit, "move", "step"))
    where = f"{', '.join(cause['properties'])} in {', '.join(cause['scopes'])}"
    text = f"{where}. The example has {size}."
    if not regressions([cause]):
        return text
    order = "any order" if cause["base_holds"] else "this order"
    return f"{text} There, {cause['base']} does not violate it in {order} of steps."


# ---- words and cells -----------------------------------------------------------------------------


def by_configuration(summary: ScopeSummary) -> Iterator[tuple[Row, list[Row]]]:
    """Yield each configuration's entry in the manifest, with its scopes."""
    for entry in summary.asked["configurations"]:
        yield entry, [row for row in summary.scopes if row["label"] == entry["label"]]


def result_sentence(label: str, scopes: Sequence[Row]) -> str:
    counts = Counter(row["status"] for row in scopes)
    parts = [f"{phrase} {counts[status]}" for status, phrase in STATUSES.items() if counts[status]]
    parts[0] += f" of {plural(len(scopes), 'scope')}"
    if doubtful := sum(row["holds_not_strict"] for row in scopes):
        parts[-1] += f", but {doubtful} of those {NOT_STRICT}"
    *others, last = parts
    return f"{label} {', '.join(others)}{' and ' if others else ''}{last}."


def cells(scope: Row) -> list[str]:
    counts = (
        "" if scope.get(key) is None else f"{scope[key]:,}" for key in ("states", "rest_states")
    )
    seconds = "" if scope["seconds"] is None else f"{scope['seconds']:,.1f}"
    status = SHOWN_STATUSES.get(scope["status"]) or scope["status"]
    if status in ("violated", "suspected") and not scope["closed"]:
        status += ", not fully explored"
    return [scope["scope"], status, *counts, seconds]


def remarks(scopes: Sequence[Row]) -> Iterator[str]:
    """Yield each distinct note or warning, prefixed with the scopes that have it."""
    places: dict[str, list[str]] = {}
    for row in scopes:
        texts = [*row["notes"], *(f"warning: {text}" for text in shown_warnings(row))]
        if row["unfired_moves"]:
            texts.append(f"moves that never fired: {', '.join(row['unfired_moves'])}")
        for text in texts:
            places.setdefault(text, []).append(row["scope"])
    return (f"{', '.join(names)}: {text}" for text, names in places.items())


def verdict_groups(scopes: Sequence[Row]) -> Iterator[tuple[str, str, str]]:
    """Yield (verdict, scopes, properties) as texts, one triple for each group of properties.

    The properties in a group have that verdict in exactly the same scopes.
    """
    names = dict.fromkeys(name for row in scopes for name in row["verdicts"])
    for verdict in VERDICTS:
        groups: dict[str, list[str]] = {}
        for name in names:
            if places := [row["scope"] for row in scopes if row["verdicts"].get(name) == verdict]:
                groups.setdefault(", ".join(places), []).append(name)
        for where, properties in groups.items():
            yield verdict, where, ", ".join(properties)
