"""Tabulates the share of failing runs in each cell of a hunt that varies its workload.

The terminal, the page and the figures share the table.
"""

from __future__ import annotations

from collections import Counter
from itertools import chain
from math import ceil, floor, log10

from roamcheck.checker.counterexamples.traces.news import grouped
from roamcheck.checker.papers.enumeration.space import protocol_move
from roamcheck.checker.sweeps.plans.hunts.workloads import varied
from roamcheck.checker.sweeps.report.summaries.hunt_grid import cell_numbers, distinct_cells
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary
from roamcheck.checker.sweeps.report.summaries.rates import ANY, seeds_by_property
from roamcheck.checker.sweeps.schema import Row

from .delivery import run_counts
from .hunt_overview import UNTESTED_NOTE, Table, untested_rows

WITH_MOVE = "runs with the move"
HIDING = "A run ends at its first failure, which may fill several rows or hide another."


def failed_properties(summary: HuntSummary) -> list[str]:
    """Return ANY, and then each property that fails in some run, the most frequent first."""
    totals = sum(map(seeds_by_property, summary.hunts), Counter[str]())
    return [ANY, *(name for name, _ in totals.most_common())]


def rate_table(summary: HuntSummary, by_property: bool = True, subject: str = "") -> Table:
    """Return the percentages of failing runs, with a column for each value of the longest axis.

    Each protocol and value of the other axes has a group of rows: one for ANY, one for each
    property that fails in the group, one for any untested runs, and one for the moves if the kinds
    of move vary. `subject` replaces "Failing runs" in the title.
    """
    # If only a variant's parameter varies, the table has one column, for the first size.
    size, value = next(iter(summary.hunts[0]["workload"].items()))
    axes = varied(summary.hunts) or {size: [value]}
    across = max(axes, key=lambda name: len(axes[name]))
    others = [name for name in axes if name != across]
    shown = distinct_cells(summary)
    names = failed_properties(summary) if by_property else [ANY]

    def row_keys(cell: Row) -> tuple[str, ...]:
        return cell["curve"], *(cell["workload"][name] for name in others)

    rows = []
    # Each group has its cells in the order of the columns.
    for cells in grouped(chain.from_iterable(shown.values()), row_keys):
        keys = row_keys(cells[0])
        for name in names:
            if name == ANY or any(seeds_by_property(cell)[name] for cell in cells):
                rows.append([*keys, name, *(rate_text(cell, name) for cell in cells)])
        rows += untested_rows(cells, *keys)
        if "kinds" in axes:
            rows.append([*keys, WITH_MOVE, *map(moves_cell, cells)])
    runs = run_counts([{"runs": hunt["seeds"] - hunt["errors"]} for hunt in summary.hunts])
    has_suspects = any(hunt["suspected"] for hunt in summary.hunts)
    subject = subject or ("Failing or suspected runs" if has_suspects else "Failing runs")
    title = f"{subject} by {across}, in % of {runs} (95% Wilson interval)"
    note = f"{HIDING} {UNTESTED_NOTE}" if untested_rows(summary.hunts) else HIDING
    if repeats := [label for label in cell_numbers(summary.hunts) if label not in shown]:
        note += f" Left out, since the readings change no run: {'; '.join(repeats)}."
    return Table(title, ["protocol", *others, "property", *axes[across]], rows, note)


def runs_by_kind(hunt: Row) -> dict[str, int]:
    """Return how many runs made each kind of move that the cell was given with `--kinds`.

    A share says little without this, since a run may never get the chance: a merge needs two trees.
    The rows name moves as a scenario does. So both kinds of crash are a "crash", and the move of a
    subscriber or a publisher begins with a "detach".
    """
    kinds = hunt["workload"]["kinds"].split(",") if "kinds" in hunt["workload"] else []
    moves = {kind: "detach" if kind == "publisher-move" else protocol_move(kind) for kind in kinds}
    return {kind: hunt["runs_with_move"].get(move, 0) for kind, move in moves.items()}


def moves_text(hunt: Row) -> str:
    """Return the numbers of `runs_by_kind`, such as "30, 11"."""
    return ", ".join(map(str, runs_by_kind(hunt).values()))


def moves_cell(hunt: Row) -> str:
    """Return `moves_text` for a table of percentages, such as "30, 11 of 40"."""
    return f"{moves_text(hunt)} of {hunt['seeds'] - hunt['errors']:,}"


def rate_text(hunt: Row, name: str) -> str:
    """Return a percentage with its interval, such as "25 (7–60)", or why there is none."""
    if not hunt["rates"]:
        return "no runs"
    if name not in hunt["rates"]:
        return "not checked"
    if name in hunt["never_judged"]:
        return "not judged"
    rate = hunt["rates"][name]
    # Show enough digits that a rare failure, or a rare pass, is not rounded away. With no such
    # run, the interval sets the digits, since "0 (0–0)" would claim a proof.
    rarer = min(rate["violated"], rate["searches"] - rate["violated"])
    rarest = rarer / rate["searches"] or rate["high"] - rate["low"]
    digits = max(0, -floor(log10(100 * rarest)))
    scale = 10**digits
    # Round the ends outwards, after removing the error of floating point from 0 and 100.
    low = floor(round(100 * scale * rate["low"], 6)) / scale
    high = ceil(round(100 * scale * rate["high"], 6)) / scale
    return f"{round(100 * rate['rate'], digits):g} ({low:g}–{high:g})"
