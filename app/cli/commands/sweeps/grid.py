"""Print the results of a sweep over a model's parameters or loss rates."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.results.result import display_status
from roamcheck.checker.stored.sweeps.names import with_shown_names
from roamcheck.checker.sweeps.plans.assumptions import stated_phrases
from roamcheck.checker.sweeps.plans.results import json_results
from roamcheck.checker.sweeps.plans.sweep import SweepPlan
from roamcheck.checker.sweeps.report.summaries import matrix
from roamcheck.checker.sweeps.report.summaries.probabilities import configurations
from roamcheck.checker.sweeps.report.summaries.verdict import SweepVerdict
from roamcheck.checker.sweeps.report.wording import probabilities
from roamcheck.checker.sweeps.stores.store import Store

from .tables import print_fault_models, print_matrix, print_probabilities, print_text


def print_grid(
    target: str, plan: SweepPlan, store: Store, verdict: SweepVerdict, lines: report.JsonLines
) -> None:
    """Print a table with a row per checked combination of parameters, and a column per property.

    `target` names the Python model. `store` holds the results, and `lines` receives them as JSON.
    """
    # A job's payload is its parameter values and its world (network assumptions), if one was
    # chosen. All jobs have the same parameters, so the first one supplies the column names.
    first_combination, world, _ = next(iter(plan.jobs)).payload
    axes = [*first_combination, *(["world"] if world else [])]
    rows = []
    fault_models = []
    searches = 0
    for record in json_results(store, plan.jobs, verdict.configuration_json):
        lines.add(record)
        searches += len(record["searches"]) + sum(record.get("searches_omitted", {}).values())
        values = [record["set"][name] for name in first_combination]
        if world:
            values.append(record["world"])
        label = " ".join(map("{}={}".format, axes, values)) or target
        warn_problems(label, record)
        fault_models.append({"label": label, "fault_model": stated_phrases(record)})
        states = "error" if "error" in record else f"{record['states']:,}"
        rows.append(((*values, states), verdict_cells(with_shown_names(record, plan.asked))))
    lines.close()
    if not lines.quiet:
        names = dict.fromkeys(name for _, cells in rows for name in cells)
        table = [(*start, *(cells.get(name, "") for name in names)) for start, cells in rows]
        report.table((*axes, "states", *names), table)
        if searches:
            report.say(f"random searches after incomplete explorations: {searches:,}")
        if report.is_verbose():
            print_fault_models(fault_models, ["label"])


def print_models(
    plan: SweepPlan, store: Store, verdict: SweepVerdict, lines: report.JsonLines
) -> None:
    """Print the results of a sweep of several Python models, as tables that compare the models."""
    for record in json_results(store, plan.jobs, verdict.configuration_json):
        lines.add(record)
        label = " ".join([record["model"], *(f"{k}={v}" for k, v in record["set"].items())])
        warn_problems(label, record)
    lines.close()
    if not lines.quiet:
        print_matrix(with_shown_names(matrix.summarize_matrix(store, plan.asked), plan.asked))


def print_losses(
    plan: SweepPlan, store: Store, verdict: SweepVerdict, lines: report.JsonLines
) -> None:
    """Print the finished jobs of a plan that computes probabilities."""
    for record in json_results(store, plan.jobs, verdict.configuration_json):
        lines.add(record)
    lines.close()
    rows = configurations(store, {job.key for job in plan.jobs})
    if not lines.quiet:
        print_text(probabilities.result_sentence(rows))
        print_probabilities(rows)
    names = probabilities.varied_settings(rows)
    for row in rows:
        if row["error"] is not None:
            report.warn(f"error: {probabilities.job_name(row, names)}: {row['error']}")


def warn_problems(where: str, record: Mapping[str, Any]) -> None:
    """Print the first error and the first exception of a combination's jobs.

    `record` is the JSON result of one combination of parameters, with those of its random
    "searches". `where` names the combination.
    """
    for key, severity in (("error", "error"), ("exception", "note")):
        if problems := [job[key] for job in (record, *record["searches"]) if job.get(key)]:
            report.warn(f"{severity}: {where}: {problems[0]}")


def verdict_cells(record: Mapping[str, Any]) -> dict[str, str]:
    """Return the text of each property's verdict, for one row of the table.

    `record` is the JSON result of one combination of parameters. It holds an exhaustive exploration
    and any later random "searches". The verdict with the strongest `evidence` is shown, with the
    "length" of its trace.
    """
    results = dict(record.get("properties", {}))
    for search in record["searches"]:
        for name, result in search.get("properties", {}).items():
            if evidence(result) > evidence(results.get(name, {})):
                results[name] = {**result, "seed": search["seed"]}
    cells = {}
    for name, result in results.items():
        cells[name] = f"{display_status(result['verdict'])} {result['length'] or ''}".rstrip()
        if "suspicion" in result:
            cells[name] = "suspected"
        if result["bounded"]:
            cells[name] += " (bounded)"
        if "seed" in result:
            cells[name] += f" (seed {result['seed']})"
    return cells


def evidence(result: Mapping[str, Any]) -> tuple[bool, bool]:
    """Return a sort key. A conclusive trace ranks highest, then a suspicion, then no trace."""
    has_trace = result.get("length") is not None
    return has_trace and "suspicion" not in result, has_trace
