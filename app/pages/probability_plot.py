"""Plot the probability of each violation against the loss rate, as log-log SVG.

A logarithmic axis has no place for 0, so zeros get a row or column of their own, beyond a gap.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import ceil, floor, log10
from pathlib import Path
from textwrap import wrap
from typing import NamedTuple

from roamcheck.checker.probability.rates import Loss, rates_by_label
from roamcheck.checker.probability.result import ProbabilityResult, ProbabilityTable
from roamcheck.checker.support.storage.outputs import PLOT, claim_file
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable

from .chart import Box, Point, draw_text

WIDTH = 640
LEFT, RIGHT = 72, 610  # of the plot area, in pixels
PLOT_HEIGHT = 300
LINE_HEIGHT = 16
LINE_LENGTH = 84  # characters
ZERO_GAP = 36  # pixels between 0 and the first power of ten
MAX_TICKS = 10
# Okabe and Ito's palette, which colour-blind readers can tell apart.
COLOURS = ("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000")
STYLE = "".join(
    f".probability {rule}"  # without this prefix, they would style a whole notebook
    for rule in (
        "text{font:11px 'DejaVu Sans',sans-serif;text-anchor:middle;fill:#222}",
        ".start{text-anchor:start}",
        ".end{text-anchor:end}",
        ".title{font-weight:bold;text-anchor:start}",
        ".grid{stroke:#ddd}",
        "polyline{fill:none;stroke-width:1.6}",
        "polygon{stroke:none;opacity:.13}",
        ".min{stroke-dasharray:4 3}",
        ".bound{fill:#fff}",
    )
)


class Band(NamedTuple):
    """The least and the greatest probability of a violation at one loss rate.

    The probability depends on the order of the steps; the range covers all fair schedulers.
    """

    min: float
    max: float
    is_exact: bool


class LogAxis:
    """A logarithmic axis from pixel `start` to pixel `end`. Calling it maps a value to a pixel."""

    def __init__(self, values: Sequence[float], start: float, end: float) -> None:
        # Round, so that a float error as in 0.01 ± 1e-17 does not extend the axis by a decade.
        powers = [round(log10(value), 5) for value in values if value > 0] or [0]
        self.highest = ceil(max(powers))
        self.lowest = min(floor(min(powers)), self.highest - 1)
        self.zero = start if 0 in values else None
        gap = 0 if self.zero is None else ZERO_GAP
        self.start = start + gap if start < end else start - gap
        self.end = end

    def __call__(self, value: float) -> float:
        if value == 0 and self.zero is not None:
            return self.zero
        return self.position(log10(value))

    def position(self, power: float) -> float:
        share = (power - self.lowest) / (self.highest - self.lowest)
        return self.start + share * (self.end - self.start)

    def ticks(self) -> Iterator[tuple[float, str]]:
        """Yield the position and label of each grid line."""
        if self.zero is not None:
            yield self.zero, "0"
        stride = ceil((self.highest - self.lowest) / MAX_TICKS)
        for power in range(self.highest, self.lowest - 1, -stride):
            yield self.position(power), f"{10.0**power:g}" if power > -4 else f"1e{power}"


def require_plottable(path: Path, losses: Sequence[Loss]) -> None:
    """Raise UsageError unless a plot over `losses` can be written to `path`."""
    if path.suffix.lower() != ".svg":
        raise UsageError(f"{printable(str(path))}: a plot is SVG; name a file that ends in .svg")
    claim_file(path, PLOT)
    if varying_key(losses) is None:
        raise UsageError("a plot needs two or more loss rates, of one key: --loss 0.1,0.01,0.001")


def varying_key(losses: Sequence[Loss]) -> str | None:
    """Return which loss rate can be the plot's x axis, or None.

    The rate must differ between all `losses`. The result is the name of its node or channel, or ""
    for the general rate.
    """
    rows = [*map(rates_by_label, losses)]
    for key in (key for row in rows for key in row):
        if len({row.get(key, 0) for row in rows}) == len(rows) > 1:
            return key
    return None


def draw_plot(results: Sequence[ProbabilityResult]) -> str:
    """Return the plot as SVG. The results' loss rates must differ, as `varying_key` tests."""
    key = varying_key([result.loss for result in results])
    assert key is not None
    by_rate = {rates_by_label(result.loss).get(key, 0): result for result in results}
    rates = sorted(by_rate)
    curves = group_curves([by_rate[rate] for rate in rates])
    zeros = curves.pop((Band(0, 0, True),) * len(rates), [])
    bands = [band for curve in curves for band in curve]

    heading = ProbabilityTable(results).heading()
    title = text_lines(heading[:1], 16, 18, "title")
    subtitle = text_lines(heading[1:], 16, 18 + LINE_HEIGHT * len(title))
    top = 26 + LINE_HEIGHT * (len(title) + len(subtitle))
    bottom = top + PLOT_HEIGHT
    x = LogAxis(rates, LEFT, RIGHT)
    y = LogAxis([value for band in bands for value in (band.min, band.max)] or [0], bottom, top)
    parts = [*title, *subtitle, *draw_axes(x, y, bottom, f"loss rate of {key}" if key else "")]

    row = bottom + 60  # the y position of the legend's next line
    for index, (curve, names) in enumerate(curves.items()):
        colour = COLOURS[index % len(COLOURS)]
        # Each curve has smaller dots than the one before, so that close curves all stay visible.
        radius = 3 + min(1.5, 5 / len(curves)) * (len(curves) - 1 - index)
        swatch = f'<rect x="16" y="{row - 2}" width="18" height="4"/>'
        marks = "".join(draw_curve([*map(x, rates)], y, curve, radius))
        parts.append(f'<g stroke="{colour}" fill="{colour}">{marks}{swatch}</g>')
        label = text_lines([", ".join(names)], 42, row)
        parts += label
        row += LINE_HEIGHT * len(label)
    notes = [f"0 at every rate: {', '.join(zeros)}"] if zeros else []
    if bands:
        notes.append("solid: max over fair schedulers; dashed: min")
    if not all(band.is_exact for band in bands):
        notes.append("hollow: only a bound, from above for max and from below for min")
    footer = text_lines(notes, 16, row + 4)
    height = row + LINE_HEIGHT * len(footer) + 4
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="probability" width="{WIDTH}"'
        f' height="{height}" viewBox="0 0 {WIDTH} {height}"><style>{STYLE}</style>'
        f'<rect width="100%" height="100%" fill="#fff"/>{"".join([*parts, *footer])}</svg>\n'
    )


def group_curves(results: Sequence[ProbabilityResult]) -> dict[tuple[Band, ...], list[str]]:
    """Return each distinct curve with the names of the properties that share it.

    Drawn separately, equal curves would hide each other.
    """
    curves: dict[tuple[Band, ...], list[str]] = {}
    for name in results[0].properties:
        curve = tuple(
            Band(float(f"{prop.min:.6g}"), float(f"{prop.max:.6g}"), prop.is_exact)
            for prop in (result[name] for result in results)
        )
        curves.setdefault(curve, []).append(results[0].system.label(name))
    return curves


def text_lines(texts: Iterable[str], x: float, y: float, css_class: str = "start") -> list[str]:
    """Return an element for each line of the wrapped texts, from `y` downwards."""
    lines = (line for text in texts for line in wrap(text, LINE_LENGTH, break_on_hyphens=False))
    return [
        draw_text(line, Box(x, y + LINE_HEIGHT * number, 0, 0), css_class)
        for number, line in enumerate(lines)
    ]


def draw_axes(x: LogAxis, y: LogAxis, bottom: float, x_label: str) -> Iterator[str]:
    # The grid lines stop at the gap before 0, which shows that the scale is broken there.
    for position, label in x.ticks():
        yield f'<path class="grid" d="M{position:.1f} {y.start:.1f}V{y.end:.1f}"/>'
        yield draw_text(label, Box(position, bottom + 14, 0, 0))
    for position, label in y.ticks():
        yield f'<path class="grid" d="M{x.start:.1f} {position:.1f}H{x.end:.1f}"/>'
        yield draw_text(label, Box(LEFT - 8, position, 0, 0), "end")
    yield draw_text(x_label or "loss rate", Box((LEFT + RIGHT) / 2, bottom + 34, 0, 0))
    label = draw_text("probability of a violation", Box(PLOT_HEIGHT / 2 - bottom, 16, 0, 0))
    yield f'<g transform="rotate(-90)">{label}</g>'


def draw_curve(
    xs: Sequence[float], y: LogAxis, curve: Sequence[Band], radius: float
) -> Iterator[str]:
    """Yield the band between min and max, its two edges, and a dot for each computed value."""
    upper = [(x, y(band.max)) for x, band in zip(xs, curve, strict=True)]
    lower = [(x, y(band.min)) for x, band in zip(xs, curve, strict=True)]
    yield f'<polygon points="{coordinates([*upper, *reversed(lower)])}"/>'
    for name, points in (("min", lower), ("max", upper)):
        yield f'<polyline class="{name}" points="{coordinates(points)}"/>'
        for (cx, cy), band in zip(points, curve, strict=True):
            css_class = "" if band.is_exact else ' class="bound"'
            yield f'<circle{css_class} cx="{cx:.1f}" cy="{cy:.1f}" r="{radius:.1f}"/>'


def coordinates(points: Iterable[Point]) -> str:
    return " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
