"""Render the HTML report that compares several models: their verdicts, costs and traces."""

from __future__ import annotations

from collections.abc import Iterator
from math import ceil, floor, log2

from roamcheck.app.pages.probability_plot import coordinates
from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.hunts.workloads import varied
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary, MatrixSummary
from roamcheck.checker.sweeps.report.wording import hunt_overview, matrix
from roamcheck.checker.sweeps.report.wording.overview import Row
from roamcheck.checker.sweeps.schema import shown_warnings

from .causes import MAX_DRAWN_CAUSES, Traces, cause_box, failure_text, replay_hint
from .hunt import BOTTOM, LEFT, RIGHT, TOP, figure, grid, rates_by_cell
from .page import combinations, document, errors, note, text_table

# Okabe and Ito's colours. Curves often coincide, so each also has dashes of its own.
COLOURS = ("#0072b2", "#d55e00", "#009e73", "#e69f00", "#cc79a7", "#56b4e9", "#999999")
DASHES = ("none", "10 3", "5 3", "none", "7 7", "2 5")


def render_matrix(location: str, summary: MatrixSummary, traces: Traces) -> str:
    table = summary.table
    plots = "".join(cost_plot(plot, table["models"]) for plot in matrix.cost_plots(table))
    bounds = hunt_overview.bounds(summary) if isinstance(summary, HuntSummary) else ()
    warnings = {
        (cell["network"], text): None
        for cell in table["cells"]
        for text in (*shown_warnings(cell), *cell["notes"])
    }
    sections = {
        "Table": cell_grid(table) + "".join(map(note, matrix.notes(table))),
        "Errors": errors(summary),
        "Costs": plots and f'<div class="plots">{plots}</div>{note(matrix.COST_NOTE)}',
        "Warnings": text_table(["model", "warning"], warnings) if warnings else "",
        "Traces": "".join(trace_items(table, traces)),
        "Assumptions": combinations(summary) + "".join(map(note, bounds)),
    }
    work = plural(len(table["cells"]), "configuration")
    rates = ""
    if isinstance(summary, HuntSummary) and varied(summary.hunts):
        rates = rates_by_cell(summary)
    return document(location, work, summary.result, rates, sections)


def cell_grid(table: Row) -> str:
    anchors = {(row["number"], row["property"]): k for k, row in enumerate(table["traces"])}
    heads = "".join(f'<th class="group">{escape(name)}</th>' for name in table["columns"])
    rows = [f"<tr><th></th>{heads}</tr>"]
    for model, cells in matrix.rows_of(table):
        items = "".join(cell_item(cell, anchors) for cell in cells)
        rows.append(f'<tr><th scope="row">{escape(model)}</th>{items}</tr>')
    return f'<div class="scroll"><table class="heat matrix">{"".join(rows)}</table></div>'


def cell_item(cell: Row | None, anchors: dict[tuple[int, str], int]) -> str:
    if cell is None:
        return '<td class="undecided">not run</td>'
    words = []
    for name, word in matrix.failures(cell).items():
        anchor = anchors.get((cell["number"], name))
        words.append(escape(word) if anchor is None else f'<a href="#t{anchor}">{escape(word)}</a>')
    if words:
        style = "violated"
    elif cell["method"] == "error":
        style = "error"
    else:
        statuses = {each["status"] for each in cell["properties"].values()}
        style = "holds" if statuses == {"holds"} else "undecided"
    remarks = "".join(f"<small>{escape(text)}</small>" for text in matrix.remarks(cell))
    # Never break a line after "not": a line that began with "lost" would say the opposite.
    remarks = remarks.replace("not seen ", "not seen&nbsp;").replace("not ", "not&nbsp;")
    return f'<td class="{style}">{", ".join(words)}{remarks}</td>'


def trace_items(table: Row, traces: Traces) -> Iterator[str]:
    """Yield a folded `<details>` element for each trace.

    The anchor for links is inside the element, so that a browser unfolds it when a link is
    followed.
    """
    for anchor, row in enumerate(table["traces"]):
        sentence = failure_text(row)
        body = replay_hint(row)
        if traces.drawn < MAX_DRAWN_CAUSES:
            sentence, body = traces.draw(row)
        heading = f"<b>{escape(matrix.trace_title(row))}</b><small>{prose(sentence)}</small>"
        yield cause_box(heading, f'<div class="linked" id="t{anchor}">{body}</div>')


def cost_plot(plot: matrix.CostPlot, models: list[str]) -> str:
    """Return an SVG plot of each model's mean number of messages against the network's size.

    The messages are on a log scale, or one protocol that floods would flatten all other curves.
    """
    points = [point for curve in plot.curves.values() for point in curve.items()]
    measured = sorted({size for size, _ in points})
    powers = [log2(mean) for _, mean in points if mean] or [0.0]
    low, high = ceil(min(powers)) - 1, floor(max(powers)) + 1

    def x(size: int) -> float:
        return LEFT + (RIGHT - LEFT) * size / measured[-1]

    def y(mean: float) -> float:
        return BOTTOM - (BOTTOM - TOP) * (log2(mean) - low) / (high - low)

    levels = {y(2**power): f"{2**power:g}" for power in range(low, high + 1)}
    parts = [*grid(plot.unit, {x(size): str(size) for size in measured}, levels)]
    keys = []
    for model, curve in plot.curves.items():
        index = models.index(model)
        colour = f'style="color:{COLOURS[index % len(COLOURS)]}"'
        dashes = f'stroke-dasharray="{DASHES[index % len(DASHES)]}"'
        shown = {size: mean for size, mean in curve.items() if mean}
        line = coordinates((x(size), y(mean)) for size, mean in shown.items())
        parts.append(f'<polyline {colour} {dashes} points="{line}"/>')
        parts += (
            f'<circle {colour} cx="{x(size):.1f}" cy="{y(mean):.1f}" r="2.5">'
            f"<title>{escape(model)}: {mean:.1f}</title></circle>"
            for size, mean in shown.items()
        )
        keys.append(f"<span {colour}>{escape(model)} ({curve[max(curve)]:.1f})</span>")
    caption = f"{plot.title}, on a log scale (at {measured[-1]} {plot.unit})"
    heading = f"<b>{escape('; '.join(plot.columns))}</b><br>{escape(caption)}"
    return figure(f"{heading}<br>{' '.join(keys)}", plot.title, parts)
