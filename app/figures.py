"""Plots of sweep results. Equal data produces identical files."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import cycle
from pathlib import Path
from textwrap import wrap
from typing import TYPE_CHECKING, Any

from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.support.extras import install_hint
from roamcheck.checker.core.support.text import escape_controls
from roamcheck.checker.sweeps.report.kinds import (
    HuntSummary,
    MatrixSummary,
    Summary,
)
from roamcheck.nodes.errors import EngineSetupError

if TYPE_CHECKING:
    from matplotlib.figure import Figure

    from roamcheck.checker.sweeps.report.hunt_overview import Discoveries
    from roamcheck.checker.sweeps.report.matrix import CostPlot
    from roamcheck.checker.sweeps.report.overview import HeatMap

Row = Mapping[str, Any]
FORMATS = ("svg", "png")
MAX_RATE_BARS = 60
MAX_COLUMNS = 100
CELL_COLOURS = {"holds": "#d9edf7", "undecided": "#ffe5a8", "error": "#d9c8ec"}


def draw_sweep_figures(folder: Path, summary: Summary) -> list[Path]:
    """Write a sweep's figures and return their paths. Raises FileError, EngineSetupError."""
    # These need pyarrow, without which a command must still load, to print its install hint.
    from roamcheck.checker.sweeps.report.hunt_overview import discoveries
    from roamcheck.checker.sweeps.report.matrix import cost_plots
    from roamcheck.checker.sweeps.report.overview import heat_map, violation_rates

    if isinstance(summary, MatrixSummary) and (plots := cost_plots(summary["table"])):
        costs = {f"costs-{k}": partial(plot_costs, plot) for k, plot in enumerate(plots, 1)}
        return write_figures(folder, costs)
    if isinstance(summary, HuntSummary):
        return write_figures(folder, {"causes": lambda: plot_discoveries(discoveries(summary))})
    figures = {"verdicts": lambda: plot_verdicts(heat_map(summary))}
    if summary["rates"]:
        figures["rates"] = lambda: plot_rates(violation_rates(summary))
    return write_figures(folder, figures)


def plot_text(text: str) -> str:
    """Escape a user's text, which Matplotlib would otherwise parse as a formula."""
    return escape_controls(text).replace("$", r"\$")


def write_figures(folder: Path, figures: Mapping[str, Callable[[], Figure]]) -> list[Path]:
    """Save each figure as SVG and PNG and return the paths. Raises FileError, EngineSetupError."""
    try:
        import matplotlib
    except ModuleNotFoundError:
        raise EngineSetupError(
            f"matplotlib is not installed: {install_hint('sweeps')}, or leave out --figures"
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


def plot_verdicts(groups: HeatMap) -> Figure:
    """Return a heat map with a row for each property. Each cell states its verdicts in words."""
    from matplotlib import colormaps
    from matplotlib.figure import Figure
    from matplotlib.patches import Rectangle

    columns = [*groups][:MAX_COLUMNS]
    rows = [*groups[columns[0]]] if columns else []
    # In inches. The cells fill the figure, which grows around their labels when it is saved.
    figure = Figure(figsize=(1.25 * max(len(columns), 2), 0.42 * max(len(rows), 1)))
    axes = figure.add_axes((0, 0, 1, 1))
    if not rows:
        axes.set_title("no verdicts to compare")
        return figure
    if len(groups) > len(columns):
        axes.set_title(f"the first {MAX_COLUMNS} of {len(groups):,} columns")
    for x, column in enumerate(columns):
        for y, counts in enumerate(groups[column].values()):
            colour: Any = CELL_COLOURS.get(counts.status, "white")
            if counts.violated:
                # Even one violation among thousands is clearly red.
                colour = colormaps["Reds"](0.25 + 0.55 * counts.share)
            axes.add_patch(Rectangle((x - 0.5, y - 0.5), 1, 1, facecolor=colour, edgecolor="white"))
            ink = "white" if counts.share > 0.6 else "black"  # legible on a dark cell
            text = "\n".join(counts.phrases())
            axes.text(x, y, text, ha="center", va="center", fontsize=6.5, color=ink)
    labels = [
        "\n".join(plot_text(line) for part in column for line in wrap(part, 20))
        for column in columns
    ]
    axes.set_xticks(range(len(columns)), labels)
    axes.set_yticks(range(len(rows)), [*map(plot_text, rows)])
    axes.set_xlim(-0.5, len(columns) - 0.5)
    axes.set_ylim(len(rows) - 0.5, -0.5)
    axes.xaxis.tick_top()
    return figure


def plot_discoveries(hunts: Sequence[Discoveries]) -> Figure:
    """Return a plot of the causes and the kinds of failure that a hunt found, against its seeds."""
    from matplotlib.figure import Figure
    from matplotlib.ticker import MaxNLocator

    figure = Figure(figsize=(6, 3))
    axes = figure.add_subplot(xscale="log", xlabel="seeds", ylabel="found")
    axes.yaxis.set_major_locator(MaxNLocator(integer=True))
    if not hunts:
        axes.set_title("no seed has failed")
        return figure
    for index, found in enumerate(hunts):
        for curve, style, meaning in (
            (found.causes, "-", "causes, in the shrunk seeds"),
            (found.kinds, "--", "kinds of failure, in all seeds"),
        ):
            seeds, counts = zip(*curve.corners(), strict=True)
            label = plot_text(f"{found.label}: {meaning}")
            axes.plot(seeds, counts, style, color=f"C{index}", label=label)
    axes.legend(loc="upper left", bbox_to_anchor=(0, -0.18), frameon=False)
    return figure


def plot_costs(plot: CostPlot) -> Figure:
    from matplotlib.figure import Figure

    figure = Figure(figsize=(5, 3))
    axes = figure.add_subplot(yscale="log", xlabel=plot.unit, ylabel=plot.title)
    axes.set_title("\n".join(map(plot_text, plot.columns)))
    for (model, curve), marker in zip(plot.curves.items(), cycle("os^Dx+")):
        label = plot_text(model)
        axes.plot([*curve], [*curve.values()], marker=marker, fillstyle="none", label=label)
    axes.legend(loc="upper left", bbox_to_anchor=(1, 1), frameon=False)
    return figure


def plot_rates(rates: Sequence[Row]) -> Figure:
    """Return a plot of the non-zero violation rates with their 95% confidence intervals."""
    from matplotlib.figure import Figure

    shown = rates[:MAX_RATE_BARS]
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
        [plot_text(f"{row['property']}: {row['group']} ({row['searches']})") for row in shown],
    )
    axes.invert_yaxis()
    axes.set_xlim(0, 1)
    axes.set_xlabel("violation rate with 95% Wilson interval (number of searches in parentheses)")
    return figure
