"""Print the results of a hunt for the `sweep` command.

A finding is a failing run that was shrunk to a small example.
"""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import replace
from typing import Any, Final

from roamcheck.app.cli.terminal import report
from roamcheck.checker.stored.sweeps.names import with_shown_names
from roamcheck.checker.support.facts import detail
from roamcheck.checker.sweeps.plans.hunts.results import (
    Tally,
    finding_files,
    stored_threshold,
    trace_file,
)
from roamcheck.checker.sweeps.plans.hunts.verdict import judge_hunts
from roamcheck.checker.sweeps.plans.hunts.workloads import varied
from roamcheck.checker.sweeps.plans.sweep import SweepPlan
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary
from roamcheck.checker.sweeps.report.summary import hunt_summary
from roamcheck.checker.sweeps.report.wording.endings import sweep_ending
from roamcheck.checker.sweeps.schema import JobRow, Row
from roamcheck.checker.sweeps.stores.local_store import FINDINGS
from roamcheck.checker.sweeps.stores.store import Store
from roamcheck.checker.verdicts.ending import Ending
from roamcheck.checker.verdicts.gate import Gate

from .rates import print_rates
from .tables import print_hunt_tables, print_warnings

FINDING_KEYS: Final = (
    *("outcome", "failed_property", "failed_conjunct", "cause_key", "cause_text", "cause_readings"),
    *("cause_functions", "base_outcome", "blame", "brokers", "subscribers", "moves", "steps"),
)


def print_hunt(
    plan: SweepPlan,
    store: Store,
    total: dict[str, Any],
    seconds: float,
    lines: report.JsonLines,
    gate: Gate,
) -> Ending:
    """Print the hunt's stored results, and return the final summary lines.

    `total` has the JSON keys "out", "questions" and "complete".
    """
    verdict = replace(judge_hunts(store, gate), has_ended_early=not total["complete"])
    counts = verdict.counts
    out = total["out"]
    hunts = [
        {"number": number, **entry, **hunt_json(number, counts, store)}
        for number, entry in enumerate(plan.asked["configurations"])
    ]
    for hunt in hunts:
        hunt.update(counts.tested(hunt["number"], hunt))
        hunt["notes"] = counts.notes_on(hunt["number"])
        if "network" in hunt:
            slowest = counts.slowest.get(hunt["number"])
            hunt["slowest_convergence"] = None if slowest is None else slowest._asdict()
    summary = None
    if varied(hunts):  # the JSON of a grid has its table too
        summary = brief_summary(store)
        for hunt, cell in zip(hunts, summary.hunts, strict=True):
            hunt |= {key: cell[key] for key in ("rates", "runs_with_move")}
    lines.add({"hunts": hunts, **verdict.to_json(), **total, "seconds": round(seconds, 3)})
    lines.close()
    if not lines.quiet:
        summary = summary or brief_summary(store)
        print_hunt_tables(summary)
    for hunt in hunts:
        for error in hunt["errors"]:
            report.warn(f"error: {hunt['label']}, seed {error['seed']}: {error['error']}")
    print_warnings(verdict, lines.quiet, is_asked=True)
    details = [detail("steps", f"{counts.steps.total():,}")]
    if any(store.finding_path(name) for row in counts.findings for name in finding_files(row)):
        details.append(detail("files", f"the shrunk failures are in {out.rstrip('/')}/{FINDINGS}"))
    ending = sweep_ending(verdict, summary).adding(*details)
    return ending if lines.quiet else print_rates(summary, ending)


def brief_summary(store: Store) -> HuntSummary:
    with report.status() as set_status:
        summary = hunt_summary(store, set_status, is_brief=True)
    return with_shown_names(summary, summary.asked)


def hunt_json(number: int, counts: Tally, store: Store) -> Row:
    """Return the JSON results of the configuration with index `number`."""
    outcomes = Counter({name: n for (owner, name), n in counts.outcomes.items() if owner == number})
    findings = [row for row in counts.findings if row["number"] == number]
    errors = [(*error,) for (owner, _), error in counts.errors.items() if owner == number]
    errors += [(row["shrunk_seed"], row["error"]) for row in findings if row["error"]]
    failures = [
        {
            "property": kind.property,
            "conjunct": kind.conjunct,
            "suspected": kind.is_suspected,
            "seeds": count,
            "first_seed": counts.first_seeds[kind],
        }
        for kind, count in sorted(counts.failures.items())
        if kind.number == number
    ]
    return {
        "seeds": outcomes.total(),
        "steps": counts.steps[number],
        "outcomes": dict(sorted(outcomes.items())),
        "failures": failures,
        "cut_short": counts.cut_short[number],
        "inherited": counts.inherited[number],
        "findings": [finding_json(row, store) for row in findings],
        "errors": [{"seed": seed, "error": text} for seed, text in sorted(errors)],
    }


def finding_json(row: JobRow, store: Store) -> Row:
    """Return a finding as JSON, with file paths that are relative to the sweep's folder."""
    paths = {name: store.finding_path(name) for name in finding_files(row)}
    traces = {
        entry["property"]: paths.get(trace_file(row, entry["property"])) for entry in row["traces"]
    }
    graph = (
        {} if row["graph"] is None else {"nodes": row["nodes"], "graph": json.loads(row["graph"])}
    )
    return {
        "seed": row["shrunk_seed"],
        **{key: row[key] for key in FINDING_KEYS},
        **graph,
        "burst": stored_threshold(row),
        "scenario": None if graph else next(iter(paths.values()), None),
        "trace": traces.get(row["failed_property"]),
        "traces": traces,
    }
