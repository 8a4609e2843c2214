"""Builds a table that compares models: a row for each, and a column for each set of assumptions.

A cell lists the properties that fail. The other properties need not hold, so the cell also says how
each fared: it passed an exhaustive check, passed only random runs, or was never tested.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

import pyarrow as pa

from roamcheck.checker.sweeps.plans.hunts.results import tally
from roamcheck.checker.sweeps.plans.hunts.workloads import varied, workload_words
from roamcheck.checker.sweeps.schema import (
    FAILING,
    JobRow,
    Row,
    ViolationEntry,
    stored_warnings,
)
from roamcheck.checker.sweeps.stores.parquet import table_rows
from roamcheck.checker.sweeps.stores.store import MODELS, Store
from roamcheck.checker.verdicts.gate import warnings_json
from roamcheck.nodes.warning_codes import CodedWarning, distinct

COLUMNS = (
    *("number", "network", "place", "params", "world", "seed", "shrunk_seed", "nodes", "error"),
    *("complete", "bounded", "runs", "verdicts", "traces", "unjudged", "rubric", "warnings"),
    *("warning_codes", "warning_subjects"),
)


@dataclass
class ConfigurationTotals:
    """The combined results of one configuration's jobs, independent of their order."""

    names: JobRow = field(default_factory=lambda: JobRow())
    rubric: Row | None = None
    verdicts: set[tuple[str, str]] = field(default_factory=set)  # (property, verdict)
    proof: str | None = None  # the method's label, if the exhaustive check was complete
    has_error: bool = False
    runs: int = 0
    whole_runs: int = 0  # the random runs of a hunt that ended without a failure
    # By property, how many of the `whole_runs` did not test it.
    unjudged: Counter[str] = field(default_factory=Counter)
    traces: dict[str, tuple[tuple[int, ...], ViolationEntry]] = field(default_factory=dict)
    warnings: set[CodedWarning] = field(default_factory=set)  # empty for a hunt

    def add(self, row: JobRow) -> None:
        self.names = row
        if row["error"] is not None:
            self.has_error = True
            return
        if row["rubric"]:
            self.rubric = json.loads(row["rubric"])
        self.runs += row["runs"] or 0
        is_hunt = row["nodes"] is not None
        if not is_hunt:
            self.warnings.update(stored_warnings(row))
        for entry in row["verdicts"]:
            verdict = entry["verdict"]
            if verdict == "unknown" and (is_hunt or entry["length"] is not None):
                verdict = "suspected"
            if verdict == "holds-within" and row["runs"]:
                verdict = "sampled"
            self.verdicts.add((entry["property"], verdict))
        if is_hunt and row["seed"] is not None and not row["verdicts"]:
            self.whole_runs += 1
            self.unjudged.update(row["unjudged"])
        if not is_hunt and row["seed"] is None and row["complete"]:
            self.proof = "checked within the model's bounds" if row["bounded"] else "checked"
        seed = row["shrunk_seed"] if is_hunt else row["seed"]
        for trace in row["traces"]:
            self.keep((row["nodes"] or 0, trace["length"], -1 if seed is None else seed), trace)

    def keep(self, rank: tuple[int, ...], trace: ViolationEntry) -> None:
        known = self.traces.get(trace["property"], (rank, trace))
        self.traces[trace["property"]] = min(
            known, (rank, trace), key=lambda each: (each[0], each[1]["trace"])
        )

    def merge(self, other: ConfigurationTotals) -> None:
        self.names = other.names
        self.rubric = self.rubric or other.rubric
        self.verdicts |= other.verdicts
        self.proof = self.proof or other.proof
        self.has_error |= other.has_error
        self.runs += other.runs
        self.whole_runs += other.whole_runs
        self.unjudged.update(other.unjudged)
        self.warnings |= other.warnings
        for rank, trace in other.traces.values():
            self.keep(rank, trace)

    def failure(self, name: str) -> str | None:
        return next((v for v in (*FAILING, "suspected") if (name, v) in self.verdicts), None)

    def status(self, name: str) -> str:
        if failure := self.failure(name):
            return failure
        rubric = self.rubric
        if self.has_error or rubric is None or name in rubric["untested"]:
            return "not judged"
        if any(map(self.failure, rubric["premises"])):
            return "not judged"
        if self.whole_runs > self.unjudged[name]:
            return "sampled"
        goal = rubric["criteria"][name]["goal"]
        if goal is not None and (goal, "comes-about") not in self.verdicts:
            return "not judged"
        return next((v for v in ("holds", "sampled") if (name, v) in self.verdicts), "not judged")


def gather(tables: Iterable[pa.Table]) -> dict[int, ConfigurationTotals]:
    found: dict[int, ConfigurationTotals] = defaultdict(ConfigurationTotals)
    for table in tables:
        for row in table_rows(table):
            found[row["number"]].add(row)
    return found


def merge_gathered(
    parts: Iterable[dict[int, ConfigurationTotals]],
) -> dict[int, ConfigurationTotals]:
    found: dict[int, ConfigurationTotals] = defaultdict(ConfigurationTotals)
    for part in parts:
        for number, totals in part.items():
            found[number].merge(totals)
    return found


def summarize_matrix(store: Store, asked: Mapping[str, Any]) -> Row:
    """Return the table of models. Its "traces" have the keys needed to save and draw them."""
    found = merge_gathered(store.summarize(gather, COLUMNS))
    settings = {number: settings_of(found[number].names, asked) for number in sorted(found)}
    counts = Counter(text for own in settings.values() for text in own)
    shared = [text for text, count in counts.items() if count == len(found)]
    hunts = tally(store) if "configurations" in asked else None
    cells = []
    traces = []
    for number, own in settings.items():
        totals = found[number]
        differing = [text for text in own if text not in shared]
        column = " ".join(differing or own) or "the default parameters"
        where = {"number": number, "network": totals.names["network"], "column": column}
        where["place"] = totals.names["place"]
        warnings = distinct(sorted(totals.warnings))
        limits = []
        if hunts is not None:
            warnings = hunts.warnings(number, asked["configurations"][number])
            limits = hunts.notes_on(number)
        cells.append(where | cell_of(totals) | warnings_json(warnings) | {"notes": limits})
        origin = {**where, "cause": f"cell-{number}"}
        traces += [{**trace, **origin} for _, (_, trace) in sorted(totals.traces.items())]
    columns = [*dict.fromkeys(cell["column"] for cell in cells)]
    return {
        "models": asked[MODELS],
        "columns": columns,
        "shared": shared if len(columns) > 1 else [],
        "cells": cells,
        "traces": traces,
    }


def settings_of(names: JobRow, asked: Mapping[str, Any]) -> list[str]:
    params = sorted(names["params"].items())  # Spark does not keep the order of a map
    world = [f"world={names['world']}"] if asked["--world"] else []
    entries = asked.get("configurations", ())  # only a hunt has them
    axes = varied(entries)
    sizes = workload_words(entries[names["number"]], axes) if axes else []
    return [*(f"{name}={value}" for name, value in params), *world, *sizes]


def cell_of(totals: ConfigurationTotals) -> dict[str, object]:
    rubric = totals.rubric or {"criteria": {}, "cost": None}
    words = {name: each["word"] for name, each in rubric["criteria"].items()}
    failed = sorted(name for name, _ in totals.verdicts if totals.failure(name))
    for name, each in rubric["criteria"].items():
        weaker, word = each.get("milder") or (None, None)
        is_proved = totals.proof and (weaker, "holds") in totals.verdicts
        # An execution that raises or never ends could hide a violation of the weaker property.
        if is_proved and name in failed and not any(map(totals.failure, rubric["premises"])):
            words[name] = word
        if weaker in failed and name in failed:  # the word for `name` already says it
            failed.remove(weaker)
    properties = {
        name: {"word": words.get(name), "status": totals.status(name)} for name in (*words, *failed)
    }
    method = totals.proof or ("sampled" if totals.runs else "checked in part")
    sampled = [name for name, each in properties.items() if each["status"] == "sampled"]
    judging = [totals.whole_runs - totals.unjudged[name] for name in sampled]
    return {
        "properties": properties,
        "method": "error" if totals.has_error else method,
        "runs": totals.runs,
        "judging_runs": min(judging) if judging and totals.whole_runs else None,
        "cost": rubric["cost"],
    }
