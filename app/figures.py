"""Plots of sweep results. Equal data produces identical files."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from math import isnan, nan
from pathlib import Path
from typing import TYPE_CHECKING, Any

from roamcheck.checker.extras import install_hint
from roamcheck.checker.storage.files import FileError
from roamcheck.checker.text import escape_controls
from roamcheck.nodes.errors import EngineSetupError

if TYPE_CHECKING:
    from matplotlib.figure import Figure

Row = Mapping[str, Any]
FORMATS = ("svg", "png")
MAX_RATE_BARS = 60
MAX_COLUMNS = 100


def draw_sweep_figures(folder: Path, summary: Row) -> list[Path]:
    """Write a sweep's figures and return their paths. Raises FileError, EngineSetupError."""
    # The sweep of a Python model is plotted by parameter value, that of scenarios by protocol.
    verdicts = summary.get("parameters", summary["verdicts"])
    rates = summary["rates"]
    figures = {"verdicts": lambda: plot_verdicts(verdicts)}
    if rates:
        figures["rates"] = lambda: plot_rates(rates)
    return write_figures(folder, figures)


def group_label(row: Row) -> str:
    """Return the name of the group of jobs that a row of a summary describes."""
    # A row covers one value of a parameter, one combination of parameters ("label"), or one
    # protocol in a sweep of scenarios.
    if "parameter" in row:
        return plot_text(f"{row['parameter']}={row['value']}")
    names = ("label", "world") if "label" in row else ("protocol", "readings", "radio")
    return plot_text(" ".join(row[name] for name in names if row[name]))


def plot_text(text: str) -> str:
    """Escape a user's text, which Matplotlib would otherwise parse as a formula."""
    return escape_controls(text).replace("$", r"\$")


def natural_order(text: str) -> list[tuple[int, str]]:
    """Return a sort key that puts n=2 before n=10."""
    return [(len(part) if part.isdigit() else 0, part) for part in re.split(r"(\d+)", text)]


def write_figures(folder: Path, figures: Mapping[str, Callable[[], Figure]]) -> list[Path]:
    """Save each figure as SVG and PNG and return the paths. Raises FileError, EngineSetupError."""
    try:
        import matplotlib
    except ModuleNotFoundError:
        raise EngineSetupError(
            f"matplotlib is not installed: {install_hint('spark')}, or leave out --figures"
        ) from None
    matplotlib.use("agg")  # a backend that needs no display
    # A fixed salt, and no date or version in the metadata, make the files reproducible.
    matplotlib.rcParams.update(
        {"svg.hashsalt": "roamcheck", "font.size": 8, "svg.fonttype": "none"}
    )
    written = []
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, make in figures.items():
            figure = make()
            for extension in FORMATS:
                path = folder / f"{name}.{extension}"
                figure.savefig(
                    path,
                    dpi=150,
                    bbox_inches="tight",
                    metadata={"Date": None} if extension == "svg" else {"Software": None},
                )
                written.append(path)
    except OSError as error:
        raise FileError(f"{folder}: cannot write figures: {error.strerror or error}") from None
    return written


def plot_verdicts(verdicts: Sequence[Row]) -> Figure:
    """Return a heat map of the fraction of jobs that violate each property, by configuration.

    Each of `verdicts` has the counts for one property in one group of jobs. Properties are the rows
    of the map, and groups are its columns.
    """
    from matplotlib.figure import Figure

    groups = sorted({*map(group_label, verdicts)}, key=natural_order)
    columns = groups[:MAX_COLUMNS]
    rows = list(dict.fromkeys(row["property"] for row in verdicts))
    violated = Counter[tuple[str, str]]()
    applicable = Counter[tuple[str, str]]()
    for row in verdicts:
        key = row["property"], group_label(row)
        violated[key] += row["violated"]
        # A row for one value of a parameter counts "combinations" instead of "jobs".
        applicable[key] += row.get("combinations", row["jobs"]) - row["not_applicable"]
    table = [
        [violated[row, c] / applicable[row, c] if applicable[row, c] else nan for c in columns]
        for row in rows
    ]
    # In inches: a margin plus a fixed size per cell, with room for at least four cells each way.
    figure = Figure(figsize=(2 + 0.42 * max(len(columns), 4), 1.2 + 0.28 * max(len(rows), 4)))
    axes = figure.add_subplot()
    if not columns:
        axes.set_title("no verdicts to compare")
        return figure
    if groups != columns:
        axes.set_title(f"the first {MAX_COLUMNS} of {len(groups):,} columns")
    image = axes.imshow(table, vmin=0, vmax=1, cmap="Reds", aspect="auto")
    axes.set_xticks(range(len(columns)), columns, rotation=60, ha="right")
    axes.set_yticks(range(len(rows)), [*map(plot_text, rows)])
    for y, fractions in enumerate(table):
        for x, fraction in enumerate(fractions):
            if not isnan(fraction):  # NaN where no job applies
                axes.text(
                    x,
                    y,
                    f"{fraction:.0%}",
                    ha="center",
                    va="center",
                    fontsize=5,
                    color="white" if fraction > 0.6 else "black",  # legible on a dark cell
                )
    figure.colorbar(image, ax=axes, label="fraction of explored jobs that violate the property")
    return figure


def plot_rates(rates: Sequence[Row]) -> Figure:
    """Return a plot of the non-zero violation rates with their 95% confidence intervals."""
    from matplotlib.figure import Figure

    violated = [row for row in rates if row["violated"]]
    shown = sorted(violated, key=lambda row: -row["rate"])[:MAX_RATE_BARS]
    figure = Figure(figsize=(6, 1 + 0.18 * max(len(shown), 4)))
    axes = figure.add_subplot()
    positions = range(len(shown))
    centres = [row["rate"] for row in shown]
    # The distances from each rate to the two ends of its interval. Matplotlib rejects negative
    # ones.
    errors = [
        [max(0.0, row["rate"] - row["low"]) for row in shown],
        [max(0.0, row["high"] - row["rate"]) for row in shown],
    ]
    axes.errorbar(centres, positions, xerr=errors, fmt="o", markersize=3, capsize=2, linewidth=1)
    axes.set_yticks(
        positions,
        [f"{plot_text(row['property'])} {group_label(row)} ({row['searches']})" for row in shown],
    )
    axes.invert_yaxis()
    axes.set_xlim(0, 1)
    axes.set_xlabel("violation rate with 95% Wilson interval (number of searches in parentheses)")
    return figure
