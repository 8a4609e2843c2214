"""Builds the summary of a hunt from its stored rows.

The report counts all seeds, by network size and by failure. Only a few failing seeds are shrunk to
findings, and only those are grouped by cause. The report must keep counts and causes apart, since
the seeds that were not shrunk may have other causes.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from operator import itemgetter
from typing import cast

import pyarrow as pa

from roamcheck.checker.counterexamples.traces.news import grouped
from roamcheck.checker.papers import trace_format
from roamcheck.checker.papers.coverage.line_coverage import printed_lines
from roamcheck.checker.papers.families.blame import BLAMES
from roamcheck.checker.papers.families.confirmation import BaseOutcome, base_outcome
from roamcheck.checker.papers.hunts.costs import summarize_costs
from roamcheck.checker.papers.hunts.pairs import Pair
from roamcheck.checker.papers.presenter.scenario import describe_scenario
from roamcheck.checker.papers.variants.parameters import params_to_json
from roamcheck.checker.sweeps.plans.hunts.bases import base_number
from roamcheck.checker.sweeps.plans.hunts.results import stored_threshold, tally
from roamcheck.checker.sweeps.report.engines.sql import load, select, temporary_database
from roamcheck.checker.sweeps.report.engines.tables import MADE
from roamcheck.checker.sweeps.schema import JobRow, Row, choice_field
from roamcheck.checker.sweeps.stores.store import HUNT, Store
from roamcheck.checker.verdicts.gate import warnings_json
from roamcheck.model.papers.scenario.parser import parse_scenario
from roamcheck.nodes.errors import RoamcheckError
lazy from roamcheck.checker.families.networks.settings import link_list

from . import queries
from .hunt_grid import cause_order
from .kinds import HuntSummary
from .rates import compare_failures, failure_rates

NAMES = ("label", "protocol", "base", "mutant")


def summarize_hunt(
    store: Store,
    tables: Iterable[tuple[str, pa.Table]],
    asked: Row,
    on_progress: Callable[[str], None],
    is_brief: bool,
) -> HuntSummary:
    """Return the hunt's summary.

    `is_brief` skips the slow parts: line coverage, convergence times by size, and running the
    findings without a `base_outcome` on the unchanged protocol.
    """
    unit = size_column(asked)
    with temporary_database() as database:
        load(database, tables)
        sizes = select(database, queries.HUNT_SIZES.format(size=unit))
        failures = select(database, queries.HUNT_FAILURES)
        with_verdicts = select(database, queries.HUNTS_WITH_VERDICTS)
        findings = select(database, queries.HUNT_FINDINGS)
        errors = select(database, queries.HUNT_ERRORS)
        pairs = select(database, queries.HUNT_PAIRS)
        moves = select(database, queries.HUNT_MOVES)
        convergence = select(database, queries.HUNT_CONVERGENCE)
        lines = [] if is_brief else select(database, queries.HUNT_LINES)
    for kind in failures:  # SQLite has no Booleans
        kind["suspected"] = bool(kind["suspected"])
    counts = tally(store)
    hunts = []
    causes = []
    for number, entry in enumerate(asked["configurations"]):
        hunt = {"number": number, **{name: entry[name] for name in NAMES}}
        own = cast(list[JobRow], rows_of(findings, number))
        hunt |= recorded_variant(() if "network" in entry else own)
        if "network" in entry:
            hunt["network"] = entry["network"]
            hunt["own_network"] = entry.get("own_network", False)
        if not is_brief and (entry["mutant"] or entry["protocol"] != entry["base"]):
            for done, finding in enumerate(own):
                if finding["base_outcome"] is None:
                    on_progress(f"checking {entry['base']} in scenario {done + 1} of {len(own)}")
                    outcome = finding["base_outcome"] = check_base(finding)
                    finding["blame"] = BLAMES[outcome]
        causes += [hunt | cause for cause in group_by_cause(own)]
        hunt |= seed_counts(rows_of(sizes, number), unit)
        hunt["failures"] = rows_of(failures, number)
        hunt["cut_short"] = hunt["violated"] + hunt["suspected"]
        hunt["curve"] = entry["curve"]  # the label without the workload
        hunt["workload"] = entry.get("workload")
        hunt["rates"] = failure_rates(hunt, entry["properties"])
        hunt["runs_with_move"] = runs_with_move(rows_of(moves, number))
        failed = {row["property"] for row in hunt["failures"]}
        failed.update(each["property"] for row in own for each in row["traces"])
        # A seed without verdicts names only its first failure, so others may have failed too.
        is_known = not failed or rows_of(with_verdicts, number)
        never = hunt["never_judged"] = sorted(counts.totals[number].never_judged())
        hunt |= warnings_json(counts.warnings(number, entry))
        hunt |= counts.tested(number, entry)
        for row in hunt["sizes"]:
            row["untested"] = hunt["untested"] and counts.untested_runs([number], row[unit])[""]
        hunt["notes"] = counts.notes_on(number)
        if "network" in entry:
            hunt["convergence"] = rows_of(convergence, number)
            slowest = counts.slowest.get(number)
            hunt["slowest_convergence"] = None if slowest is None else slowest._asdict()
        others = [name for name in entry["properties"] if name not in (*failed, *never)]
        hunt["not_violated"] = others if is_known else None
        hunt["shrunk"] = len(own)  # a seed can be shrunk for several properties
        hunt["shrunk_seeds"] = len({row["shrunk_seed"] for row in own})
        hunt["last_shrunk_seed"] = own[-1]["shrunk_seed"] if own else None
        hunt["coverage"] = coverage(entry["base"], rows_of(lines, number))
        paired = [Pair(**row["pair"]) for row in rows_of(pairs, number)]
        hunt["cost"] = summarize_costs(paired) if paired else None
        hunts.append(hunt)
    for hunt in hunts:
        base = None if "network" in hunt else base_number(asked["configurations"], hunt["number"])
        hunt["base_label"] = hunt["base"] if base is None else hunts[base]["label"]
        hunt["comparison"] = None if base is None else compare_failures(hunt, hunts[base])
    return HuntSummary(kind=HUNT, asked=asked, hunts=hunts, causes=causes, errors=errors)


def size_column(asked: Row) -> str:
    return "nodes" if "nodes" in asked else "brokers"


def runs_with_move(groups: Sequence[Row]) -> dict[str, int]:
    """Return how many runs made each move.

    Each of the `groups` counts the runs that made the same set of moves.
    """
    runs = {move: sum(row["jobs"] for row in groups if row[name]) for move, name in MADE.items()}
    return runs if groups else {}


def rows_of(rows: Sequence[Row], number: int) -> list[Row]:
    """Return the rows of one configuration, without its number."""
    own = (row for row in rows if row["number"] == number)
    return [{name: value for name, value in row.items() if name != "number"} for row in own]


def recorded_variant(findings: Sequence[JobRow]) -> Row:
    """Return `trace_variant` for a configuration, since only its traces record the file."""
    texts = (violation["trace"] for row in findings for violation in row["traces"])
    return trace_variant(next(texts, None))


def trace_variant(text: str | None) -> Row:
    """Return the file of a trace's variant as "variant", and its values as "variant_params"."""
    variant = None
    if text:
        with suppress(RoamcheckError):  # the page says that the trace is damaged
            variant = trace_format.loads(text, "the trace").header.variant
    if variant is None:
        return {"variant": None}
    return {"variant": variant.file, "variant_params": params_to_json(variant.params)}


def seed_counts(sizes: Sequence[Row], unit: str) -> Row:
    names = ("seeds", "violated", "suspected", "errors", "inherited", "steps")
    return {
        **{name: sum(row[name] for row in sizes) for name in names},
        # A seed that ended in an error has no size.
        "sizes": [row for row in sizes if row[unit] is not None],
    }


def coverage(protocol: str, reached: Sequence[Row]) -> Row | None:
    """Return the pseudocode lines that no seed reached, or None if no seed recorded any."""
    if not reached:
        return None
    printed = printed_lines(protocol)
    passed = {row["line"] for row in reached}
    never = [line for line in printed if line not in passed]
    return {"lines": len(printed), "passed": len(printed) - len(never), "never": never}


def check_base(finding: JobRow) -> BaseOutcome:
    if not finding["traces"]:
        return "undecided"
    try:
        scenario = parse_scenario(finding["scenario_text"], where=finding["scenario"])
    except RoamcheckError:
        return "undecided"
    return base_outcome(scenario, finding["failed_property"])


def group_by_cause(findings: Sequence[JobRow]) -> list[Row]:
    """Return one configuration's causes, the most urgent first."""
    groups = grouped(findings, itemgetter("cause_key", "outcome", "blame"))
    return sorted(map(cause_row, groups), key=cause_order)


def cause_row(findings: Sequence[JobRow]) -> Row:
    """Return the summary of a cause, with the smallest of its findings as the example.

    Findings in which the base protocol holds are preferred.
    """
    outcomes = Counter(row["base_outcome"] for row in findings)
    broken = [row for row in findings if row["base_outcome"] == "holds"]
    example = min(broken or findings, key=example_order)
    violation = next(iter(example["traces"]), None)  # a suspected failure has no trace
    violated = {entry["property"] for row in findings for entry in row["traces"]}
    return {
        "cause": example["cause_key"],
        "text": example["cause_text"],
        "readings": example["cause_readings"],
        "suspected": not violation,
        "why": None if violation else suspicion(example),
        "properties": sorted(violated | {row["failed_property"] for row in findings}),
        "shrunk": len(findings),
        "first_seed": min(row["shrunk_seed"] for row in findings),
        "other_seeds": sorted({row["shrunk_seed"] for row in findings} - {example["shrunk_seed"]}),
        "blame": example["blame"],
        "functions": example["cause_functions"],
        "base_outcome": example["base_outcome"],
        "base_holds": outcomes["holds"] if example["blame"] else None,
        "base_fails": outcomes["fails"] if example["blame"] else None,
        "seed": example["shrunk_seed"],
        "property": example["failed_property"],
        "conjunct": violation["conjunct"] if violation else example["failed_conjunct"],
        **example_network(example),
        **choice_field(violation and violation["values"]),
        "moves": example["moves"],
        "burst": stored_threshold(example),
        "steps": violation["length"] if violation else example["steps"],
        "scenario": example["scenario"],
        "scenario_text": example["scenario_text"],
        "trace": violation["trace"] if violation else None,
    }


def suspicion(finding: JobRow) -> str | None:
    """Return why an unconfirmed finding is suspected to be a failure."""
    properties = json.loads(finding.get("result") or "{}").get("properties", {})
    return cast(str | None, properties.get(finding["failed_property"], {}).get("why"))


def example_order(row: JobRow) -> tuple[int, ...]:
    """Return a sort key: the smallest graph, or the scenario with the shortest run."""
    return row["nodes"] or 0, row["steps"], row["brokers"] or 0, row["shrunk_seed"]


def example_network(row: JobRow) -> Row:
    if row["graph"] is not None:
        graph = json.loads(row["graph"])
        description = f"Links at the start: {row.get('links') or link_list(graph)}."
        return {
            "nodes": len(graph),
            "graph": graph,
            "place": row["place"],
            "description": description,
        }
    description = describe_scenario(parse_scenario(row["scenario_text"], where=row["scenario"]))
    return {
        "brokers": row["brokers"],
        "subscribers": row["subscribers"],
        "description": description,
    }
