"""Render the part of an HTML report that compares two protocols' costs on the same seeds.

Messages and bytes each get a table, with the confidence intervals drawn.
"""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.checker.papers.hunts import cost_wording
from roamcheck.checker.papers.hunts.cost_wording import CostRow, Record
from roamcheck.checker.papers.hunts.costs import UNITS
from roamcheck.checker.support.html import escape
from roamcheck.checker.sweeps.report.wording.overview import Row

from .page import note


def cost_section(summary: Row) -> Iterator[str]:
    compared = [hunt for hunt in summary["hunts"] if hunt["cost"]]
    for hunt in compared:
        costs = hunt["cost"]
        yield f"<h3>{escape(hunt['label'])} against {escape(hunt['base_label'])}</h3>"
        if costs["pairs"]:
            yield f'<div class="costs">{"".join(cost_table(costs, unit) for unit in UNITS)}</div>'
        yield f"<p>{escape(cost_wording.dropout_sentence(costs))}</p>"
    if compared:
        yield note(cost_wording.METHOD)


def cost_table(costs: Record, unit: str) -> str:
    rows = [*cost_wording.cost_rows(costs, unit)]
    reach = max((abs(end) for row in rows for end in interval(row)), default=0)
    columns = (f"{unit} per run", *cost_wording.COLUMNS, "")
    lines = ["".join(f"<th>{name}</th>" for name in columns)]
    for row in rows:
        cells = "".join(f"<td>{escape(cell)}</td>" for cell in row.cells())
        lines.append(f"{cells}<td>{whisker(row, reach)}</td>")
    head, *body = (f"<tr>{line}</tr>" for line in lines)
    kinds = len(body) - len(costs["kinds"])
    groups = (body[:1], body[1:kinds], body[kinds:])
    bodies = "".join(f"<tbody>{''.join(group)}</tbody>" for group in groups if group)
    return f'<div class="scroll"><table><thead>{head}</thead>{bodies}</table></div>'


def interval(row: CostRow) -> tuple[float, ...]:
    """Return the low end, the estimate and the high end of a relative change, if it has them."""
    if row.estimate is None or row.estimate["change_margin"] is None:
        return ()
    change, margin = row.estimate["change"], row.estimate["change_margin"]
    return change - margin, change, change + margin


def whisker(row: CostRow, reach: float) -> str:
    """Draw a row's interval on an axis from -`reach` to `reach`, whose middle is no change."""
    if not any(interval(row)):
        return ""
    low, middle, high = (40 + 36 * value / reach for value in interval(row))
    return (
        '<svg width="80" height="18" aria-hidden="true"><path class="zero" d="M40 0V18"/>'
        f'<path d="M{low:.1f} 9H{high:.1f}"/><circle cx="{middle:.1f}" cy="9" r="2.5"/></svg>'
    )
