"""Render the HTML report of a hunt.

The page draws each cause, and plots when each was found.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import ceil, floor, log10

from roamcheck.app.pages.chart import Box, draw_text
from roamcheck.app.pages.grid_figures import reading_sentences, titled_rates
from roamcheck.app.pages.probability_plot import LogAxis, coordinates
from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.hunts.verdict import HuntsVerdict
from roamcheck.checker.sweeps.plans.hunts.workloads import varied
from roamcheck.checker.sweeps.report.summaries.hunt_grid import pooled
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary
from roamcheck.checker.sweeps.report.summaries.rates import ANY
from roamcheck.checker.sweeps.report.wording import hunt_overview
from roamcheck.checker.sweeps.report.wording.endings import sweep_ending
from roamcheck.checker.sweeps.report.wording.hunt_overview import (
    CauseGroup,
    Discoveries,
    Outcome,
    WarningOutcome,
    failure_table,
    size_table,
)
from roamcheck.checker.sweeps.report.wording.overview import Row
from roamcheck.spec.readings import READINGS

from .causes import MAX_DRAWN_CAUSES, Traces, cause_box, failure_text
from .costs import cost_section
from .headline import with_headline
from .other_seeds import OtherSeeds
from .page import document, errors, note, paragraphs, table, text_table

WIDTH, HEIGHT = 500, 230  # of a plot, in pixels
LEFT, RIGHT, TOP, BOTTOM = 34, 466, 10, 186  # the edges of the area within a plot's axes
MAX_COUNT_TICKS = 6
CONVERGENCE_NOTE = (
    "A run's time is the least converges_within that it meets."
    " Runs that failed, were suspected or were not judged are left out."
)


def render_hunt(location: str, by_cell: HuntSummary, verdict: HuntsVerdict, traces: Traces) -> str:
    """Return the page of the hunt at `location`."""
    summary = pooled(by_cell)
    groups = [
        group
        for hunt, causes in hunt_overview.causes_by_hunt(summary)
        for group in hunt_overview.cause_groups(hunt, causes)
    ]
    broken = [group for group in groups if group.blame in ("own", "undecided")]
    others = [group for group in groups if group not in broken]
    seeds = OtherSeeds(location, by_cell.hunts, verdict.counts.findings)
    sections = {
        "Errors": errors(summary),
        "What broke": "".join(cause_lists(broken, traces, seeds, opens_first=True)),
        "Costs": "".join(cost_section(by_cell)),
        "Other causes" if broken else "Causes": "".join(
            cause_lists(others, traces, seeds, opens_first=not broken)
        ),
        "What was tested": paragraphs(each for each in summary.result if is_detail(each)),
        "Convergence": convergence_section(summary),
        "When to stop": when_to_stop(summary),
    }
    is_grid = bool(varied(by_cell.hunts))
    tables = [] if is_grid else [failure_table(summary), size_table(summary)]
    for title, columns, rows, remark in (*tables, hunt_overview.coverage_table(summary)):
        if rows:
            sections[title.capitalize()] = text_table(columns, rows) + note(remark)
    sections["Bounds"] = paragraphs(hunt_overview.bounds(by_cell))
    runs = plural(sum(hunt["seeds"] - hunt["errors"] for hunt in by_cell.hunts), "run")
    steps = plural(sum(hunt["steps"] for hunt in by_cell.hunts), "step")
    ending = sweep_ending(verdict, by_cell)
    headline, *remarks = with_headline(ending, summary.result, summary)
    remarks = [each for each in remarks if not is_detail(each)] + reading_sentences(summary.asked)
    overview = rates_by_cell(by_cell) if is_grid else failure_rates(summary)
    overview += paragraphs(remarks)
    return document(location, f"{runs} · {steps}", [headline], overview, sections)


def is_detail(sentence: str) -> bool:
    """Return whether a result sentence concerns one configuration, and is no warning."""
    return isinstance(sentence, Outcome) and not isinstance(sentence, WarningOutcome)


def rates_by_cell(summary: HuntSummary) -> str:
    """Return the table of the shares of failing runs by workload."""
    title, columns, rows, remark = titled_rates(summary)
    cells = [[*map(escape, row)] for row in rows]
    return f"<h3>{escape(title)}</h3>{table(columns, cells, is_whole=True)}{note(remark)}"


def failure_rates(summary: HuntSummary) -> str:
    """Return a bar for each configuration: the fraction of failing seeds, with a 95% interval."""
    rows = []
    for hunt in hunt_overview.failures_first(summary):
        if rate := hunt["rates"].get(ANY):
            style = ";".join(f"--{name}:{rate[name]:.1%}" for name in ("low", "rate", "high"))
            digits = max(0, -floor(log10(100 * rate["high"])))  # "0%–0%" would claim a proof
            rows.append(
                f'<b>{escape(hunt["label"])}</b><div class="share" style="{style}"></div>'
                f"<span>{hunt['cut_short']:,} of {plural(rate['searches'], 'seed')} fail"
                f" (95% interval: {rate['low']:.{digits}%}–{rate['high']:.{digits}%})"
                f"{hunt_overview.untested_suffix(hunt['untested'])}</span>"
            )
    return f'<div class="shares">{"".join(rows)}</div>'


def cause_lists(
    groups: list[CauseGroup], traces: Traces, seeds: OtherSeeds, opens_first: bool
) -> Iterator[str]:
    """Yield the HTML of each group of causes. Causes shared with the base protocol are folded."""
    for blame, title, causes in groups:
        first = groups[0].causes[0] if opens_first and blame != "inherited" else None
        items = "".join(
            cause_item(cause, hunt_overview.cause_extent(cause), traces, cause is first, seeds)
            for cause in causes
        )
        if blame == "inherited":
            yield f'<details class="other"><summary>{escape(title)}</summary>{items}</details>'
        else:
            yield f"<h3>{escape(title)}</h3>{items}"


def cause_item(
    cause: Row, extent: str, traces: Traces, is_open: bool, seeds: OtherSeeds | None = None
) -> str:
    has_room = traces.drawn < MAX_DRAWN_CAUSES
    links, listings = seeds.render(cause, traces) if seeds and has_room else ("", "")
    title = prose(hunt_overview.cause_title(cause))
    css_class = ' class="broken"' if cause["blame"] == "own" else ""
    heading = f"<b{css_class}>{title}</b><small>{prose(extent)}{links}</small>"
    return cause_box(heading, "".join(example(cause, traces)) + listings, is_open)


def example(cause: Row, traces: Traces) -> Iterator[str]:
    """Yield HTML that describes a cause and draws its example trace, or says why it cannot.

    If the cause depends on how an ambiguous paper is read, a note on the ambiguity comes first.
    """
    names = [setting.partition("=")[0] for setting in cause["readings"]]
    for reading in READINGS:
        if reading.name in names:
            yield note(f"{reading.name} ({reading.source}): {reading.question}")
    yield note(cause["description"])
    if cause["suspected"] and "network" in cause:
        yield "<p>The run did not settle, but no fair cycle shows that it never would.</p>"
    elif cause["suspected"]:
        yield "<p>The network did not come to rest, but no fair cycle was found.</p>"
    elif cause["mutant"]:
        yield f"<p>{escape(failure_text(cause))}. A mutant's trace is not stored.</p>"
    elif traces.drawn >= MAX_DRAWN_CAUSES:
        yield "<p>The page has no room to draw it.</p>"
    else:
        sentence, body = traces.draw(cause)
        yield f"<p><b>{prose(sentence)}</b></p>{body}"
        return
    if cause["scenario_file"]:
        yield f"<code>{escape(hunt_overview.cause_command(cause))}</code>"


def when_to_stop(summary: HuntSummary) -> str:
    plots = "".join(map(plot, hunt_overview.discoveries(summary)))
    if not plots:
        return ""
    evidence = paragraphs(hunt_overview.stopping_sentences(summary))
    return f'{evidence}<div class="plots">{plots}</div>{note(hunt_overview.SHRUNK_NOTE)}'


def plot(hunt: Discoveries) -> str:
    """Return an SVG plot of the numbers of causes and kinds of failure found, against the seeds.

    The axis of the seeds is logarithmic.
    """
    x = LogAxis([1, max(hunt.kinds.seeds, 10)], LEFT, RIGHT)
    most = max(len(hunt.causes.found), len(hunt.kinds.found))
    stride = ceil(most / MAX_COUNT_TICKS)
    counts = range(0, most + stride + 1, stride)

    def y(count: int) -> float:
        return BOTTOM - (BOTTOM - TOP) * count / counts[-1]

    columns = {position: f"{float(label):,.0f}" for position, label in x.ticks()}
    parts = [*grid("seeds", columns, {y(count): str(count) for count in counts})]
    for name, curve in (("causes", hunt.causes), ("kinds", hunt.kinds)):
        points = coordinates((x(seeds), y(count)) for seeds, count in curve.corners())
        parts.append(f'<polyline class="{name}" points="{points}"/>')
    caption = f'<b>{escape(hunt.label)}</b><br><span class="causes">causes, in the shrunk seeds'
    caption += '</span> <span class="kinds">kinds of failure, in all seeds</span>'
    return figure(caption, "causes found against seeds", parts)


def figure(caption: str, label: str, parts: list[str]) -> str:
    """Return a plot of the SVG `parts`. `caption` is HTML, and `label` is for screen readers."""
    svg = f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img" aria-label="{escape(label)}">'
    return f"<figure><figcaption>{caption}</figcaption>{svg}{''.join(parts)}</svg></figure>"


def grid(unit: str, columns: dict[float, str], rows: dict[float, str]) -> Iterator[str]:
    """Yield a plot's grid lines and labels. `columns` and `rows` map coordinates to labels."""
    yield draw_text(unit, Box((LEFT + RIGHT) / 2, BOTTOM + 34, 0, 0))
    for x, label in columns.items():
        yield f'<path d="M{x:.1f} {TOP}V{BOTTOM}"/>'
        yield draw_text(label, Box(x, BOTTOM + 14, 0, 0))
    for y, label in rows.items():
        yield f'<path d="M{LEFT} {y:.1f}H{RIGHT}"/>'
        yield draw_text(label, Box(LEFT - 16, y, 0, 0))


def convergence_section(summary: HuntSummary) -> str:
    hunts = hunt_overview.failures_first(summary)
    plots = "".join(convergence_plot(hunt) for hunt in hunts if hunt.get("convergence"))
    return plots and f'<div class="plots">{plots}</div>{note(CONVERGENCE_NOTE)}'


def round_ticks(highest: float) -> list[float]:
    """Return round numbers from 0 to at least `highest`: 23 gives 0, 5, …, 25."""
    least = highest / MAX_COUNT_TICKS
    power = 10.0 ** floor(log10(least))
    stride = next(factor * power for factor in (1, 2, 5, 10) if factor * power >= least)
    return [count * stride for count in range(ceil(highest / stride) + 1)]


def convergence_plot(hunt: Row) -> str:
    """Return a plot of the slowest and the median convergence time against the number of nodes."""
    rows = hunt["convergence"]
    sizes = round_ticks(max(rows[-1]["nodes"], MAX_COUNT_TICKS))  # keeps the ticks integral
    times = round_ticks(hunt["slowest_convergence"]["seconds"] or 1)

    def x(nodes: float) -> float:
        return LEFT + (RIGHT - LEFT) * nodes / sizes[-1]

    def y(seconds: float) -> float:
        return BOTTOM - (BOTTOM - TOP) * seconds / times[-1]

    parts = [*grid("nodes", {x(n): f"{n:g}" for n in sizes}, {y(t): f"{t:g}" for t in times})]
    for name in ("median", "slowest"):
        points = [(x(row["nodes"]), y(row[name])) for row in rows]
        parts.append(f'<polyline class="{name}" points="{coordinates(points)}"/>')
        for row, (left, top) in zip(rows, points, strict=True):
            title = (
                f"{plural(row['nodes'], 'node')}, {plural(row['seeds'], 'run')}: median"
                f" {row['median']:g} s, slowest {row['slowest']:g} s (seed {row['seed']})"
            )
            dot = f'class="{name}" cx="{left:.1f}" cy="{top:.1f}" r="3.5"'
            parts.append(f"<circle {dot}><title>{title}</title></circle>")
    legend = '<span class="slowest">slowest</span> <span class="median">median</span>'
    caption = f"<b>{escape(hunt['label'])}</b><br>seconds to converge: {legend}"
    return figure(caption, "convergence against nodes", parts)
