"""Write the report files of `roamcheck compare`, which compares two protocols.

The files are an HTML page, and a table and a figure that can be put into a paper.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from pathlib import Path
from textwrap import wrap

lazy from matplotlib.figure import Figure

from roamcheck.app.pages.exhibits import Exhibit, Table, inline_svg, plot_text, write_exhibits
from roamcheck.checker.papers.hunts.cost_wording import with_margin
from roamcheck.checker.support.storage.generated import write_generated
from roamcheck.checker.sweeps.comparison.result import Comparison
from roamcheck.nodes.errors import EngineSetupError

lazy from .comparison import render_comparison

COLUMNS = ("measure", "unit", "pairs", "base", "variant", "difference", "margin")
COLOURS = ("0.72", "#0b5394")  # of the base and the variant, which differ in grey print too


def write_files(result: Comparison, folder: Path) -> list[Path]:
    """Write the page, tables, caption and PDF, and return their paths. Raises FileError."""
    numbers: Table = [
        (*COLUMNS, "base_name", "variant_name"),
        *(
            (m.title, m.unit, m.pairs, m.base, m.variant, m.difference, m.margin, *names(result))
            for m in result.measures
        ),
    ]
    plot = partial(plot_measures, result)
    table = shown_table(result)
    paths = write_exhibits(
        folder, {"compare": Exhibit(numbers, caption(result), plot, table, keys=1)}, ["pdf"]
    )
    svg = ""
    with suppress(EngineSetupError):  # `write_exhibits` has said why there is no figure
        svg = inline_svg(plot) if result.measures else ""
    write_generated(folder / "compare.html", render_comparison(result, table, svg, folder))
    return [folder / "compare.html", *paths]


def names(result: Comparison) -> tuple[str, str]:
    return result.base, result.protocol


def shown_table(result: Comparison) -> list[list[str]]:
    rows = [["", "pairs", *names(result), "difference"]]
    for each in result.measures:
        title = f"{each.title} (%)" if each.unit == "%" else each.title
        difference = with_margin(each.difference, each.margin, "f").replace("-", "\u2212")
        means = (f"{mean:,.1f}" for mean in (each.base, each.variant))
        rows.append([title, f"{each.pairs:,}", *means, difference])
    return rows


def caption(result: Comparison) -> str:
    sentences = [
        f"{result.protocol} against {result.base}, in pairs of runs with the same seed.",
        f"A difference is {result.protocol} minus {result.base}, with its 95% interval.",
        f"{result.headline}.",
    ]
    if result.shared_breaks:
        sentences.append(f"{result.shared_breaks}.")
    sentences.append(result.first_to_fail)
    if result.assumptions:
        sentences.append(f"Assumptions: {'; '.join(result.assumptions)}.")
    if result.unfinished:
        sentences.append("The comparison is unfinished.")
    return " ".join(sentences)


def plot_measures(result: Comparison) -> Figure:
    """Return a figure of both protocols' means and their differences, to fit a paper's column.

    Only the differences have confidence intervals. Both protocols run on the same seeds, so a
    difference can be significant even if intervals on the two means would overlap.
    """
    units = [*dict.fromkeys(each.unit for each in result.measures)]
    groups = [[each for each in result.measures if each.unit == unit] for unit in units]
    height = 0.42 * len(result.measures) + 0.45 * len(groups)  # in inches
    figure = Figure(figsize=(3.3, max(height, 0.5)), layout="constrained")
    if not groups:
        figure.text(0.5, 0.5, "nothing was measured", ha="center")
        return figure
    grid = figure.subplots(
        len(groups), 2, sharey="row", squeeze=False, height_ratios=[*map(len, groups)]
    )
    for (means, differences), unit, rows in zip(grid, units, groups, strict=True):
        places = range(len(rows))
        bars = [
            means.barh([y + shift for y in places], values, 0.36, color=colour)
            for values, shift, colour in (
                ([row.base for row in rows], -0.18, COLOURS[0]),
                ([row.variant for row in rows], 0.18, COLOURS[1]),
            )
        ]
        means.set_yticks(places, [wrapped(f"{row.title} (n={row.pairs:,})", 18) for row in rows])
        means.set(xlabel=unit, xlim=(0, 100 if unit == "%" else None), ylim=(len(rows) - 0.5, -0.5))
        centres = [row.difference for row in rows]
        margins = [row.margin for row in rows]
        differences.axvline(0, color="0.6", linewidth=0.6)
        differences.errorbar(centres, places, xerr=margins, fmt="o", color=COLOURS[1], ms=3, lw=1)
        differences.set_xlabel("difference (points)" if unit == "%" else "difference")
        differences.tick_params(left=False)
        differences.spines[["top", "right", "left"]].set_visible(False)
        means.spines[["top", "right"]].set_visible(False)
    phrases = ["n counts pairs of runs", "lines are 95% intervals", *result.assumptions]
    if result.unfinished:
        phrases.append("unfinished")
    labels = [wrapped(name, 22) for name in names(result)]
    figure.legend(bars, labels, loc="lower center", bbox_to_anchor=(0.5, 1), ncols=2, frameon=False)
    figure.text(0.01, -0.02, wrapped("; ".join(phrases), 64), va="top", fontsize=6.5)
    return figure


def wrapped(text: str, width: int) -> str:
    return "\n".join(map(plot_text, wrap(text, width, break_on_hyphens=False)))
