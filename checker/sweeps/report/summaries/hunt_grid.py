"""Merges a hunt's results over a grid of workloads, so that its report says each thing once.

Only the table of `wording/hunt_rates.py` and the JSON keep the workloads apart.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from operator import itemgetter

from roamcheck.checker.counterexamples.traces.news import grouped
from roamcheck.checker.sweeps.plans.hunts.bases import original_number
from roamcheck.checker.sweeps.plans.hunts.workloads import varied, workload_words
from roamcheck.checker.sweeps.schema import Row

from .kinds import HuntSummary

BLAME_ORDER = ("own", "undecided", None, "inherited")  # None: there is no base to compare with
SUMS = ("seeds", "violated", "suspected", "errors", "inherited", "cut_short", "shrunk_seeds")
# The lists in which a merged entry keeps only the items that all of its cells have.
SHARED = ("never_judged", "not_violated", "unreached")


def cell_numbers(entries: Sequence[Row]) -> dict[str, list[int]]:
    """Group the indices of the configurations by their label without the workload."""
    numbers: dict[str, list[int]] = {}
    for number, entry in enumerate(entries):
        numbers.setdefault(entry["curve"], []).append(number)
    return numbers


def distinct_cells(summary: HuntSummary) -> dict[str, list[Row]]:
    """Return the cells of each protocol, unless they all repeat earlier cells.

    The repair, for example, makes the same runs under any readings of the papers. The results are
    compared too, since an interrupted sweep may have run more seeds of the repetition.
    """
    hunts = summary.hunts

    def is_repeat(number: int) -> bool:
        original = original_number(summary.asked["configurations"], number)
        return original != number and hunts[original]["rates"] == hunts[number]["rates"]

    return {
        label: [hunts[number] for number in numbers]
        for label, numbers in cell_numbers(hunts).items()
        if not all(map(is_repeat, numbers))
    }


def pooled(summary: HuntSummary) -> HuntSummary:
    """Return the summary with one entry of `hunts` for all the workloads of a protocol.

    Each such entry lists its "cells". A summary that is no grid is returned as it is.
    """
    axes = varied(summary.hunts)
    if not axes:
        return summary
    curves = {hunt["label"]: hunt["curve"] for hunt in summary.hunts}
    hunts = []
    causes = []
    for label, cells in distinct_cells(summary).items():
        numbers = [cell["number"] for cell in cells]
        base = curves.get(cells[0]["base_label"], cells[0]["base"])
        names = {"number": numbers[0], "label": label, "base_label": base}
        hunts.append(merged_cells(cells) | names)
        own = [cause for cause in summary.causes if cause["number"] in numbers]
        groups = grouped(own, itemgetter("cause", "suspected", "blame"))
        for cause in sorted(map(merged_causes, groups), key=cause_order):
            cell = " ".join(workload_words(summary.hunts[cause["number"]], axes))
            causes.append(cause | names | {"cell": cell})
    return HuntSummary(summary, hunts=hunts, causes=causes)


def merged_cells(cells: Sequence[Row]) -> Row:
    """Return the totals of one protocol's cells, with the keys of a cell."""
    # Failure rates and costs are compared only cell by cell. The cells reuse the seeds, so their
    # runs are not independent, as the tests of a difference assume.
    hunt = cells[0] | {"cells": cells, "workload": None, "comparison": None, "cost": None}
    hunt |= {key: sum(cell[key] for cell in cells) for key in (*SUMS, "shrunk")}
    hunt |= {key: shared([cell[key] or [] for cell in cells]) for key in SHARED}
    hunt["notes"] = sorted({text for cell in cells for text in cell["notes"]})
    hunt["untested"] = sum(cell["untested"] or 0 for cell in cells)
    for key in ("judged_runs", "untested_runs"):
        hunt[key] = sum((Counter(cell[key]) for cell in cells), Counter())
    hunt["last_shrunk_seed"] = max(cell["last_shrunk_seed"] or 0 for cell in cells)
    if peaks := [cell["exercised"] for cell in cells if cell["exercised"]]:
        hunt["exercised"] = {name: max(each[name] for each in peaks) for name in peaks[0]}
    if covered := [cell["coverage"] for cell in cells if cell["coverage"]]:
        never = shared([each["never"] for each in covered])
        lines = covered[0]["lines"]
        hunt["coverage"] = {"lines": lines, "passed": lines - len(never), "never": never}
    if timed := [*filter(None, (cell.get("slowest_convergence") for cell in cells))]:
        hunt["slowest_convergence"] = max(timed, key=itemgetter("seconds"))
        sizes = (row for cell in cells for row in cell["convergence"])
        hunt["convergence"] = sorted(sizes, key=itemgetter("nodes"))
    failures = (kind for cell in cells for kind in cell["failures"])
    kinds = grouped(failures, itemgetter("property", "conjunct", "suspected"))
    hunt["failures"] = [added_up(each, "seeds", "leading_seeds") for each in kinds]
    return hunt


def merged_causes(causes: Sequence[Row]) -> Row:
    """Return one cause from its entries in several cells, with the best of their examples."""
    ranked = sorted(causes, key=lambda row: (row["base_outcome"] != "holds", row["steps"]))
    properties = sorted({name for row in causes for name in row["properties"]})
    return added_up(ranked) | {"properties": properties}


def added_up(rows: Sequence[Row], *counts: str) -> Row:
    """Return the first row with the lowest "first_seed", and the sums of "shrunk" and `counts`."""
    totals = {key: sum(row[key] for row in rows) for key in ("shrunk", *counts)}
    return rows[0] | totals | {"first_seed": min(row["first_seed"] for row in rows)}


def shared(lists: Sequence[Sequence[object]]) -> list[object]:
    return [item for item in lists[0] if all(item in others for others in lists)]


def cause_order(cause: Row) -> tuple[int, ...]:
    """Return a sort key: BLAME_ORDER, then the confirmed and frequent causes first."""
    return BLAME_ORDER.index(cause["blame"]), cause["suspected"], -cause["shrunk"]
