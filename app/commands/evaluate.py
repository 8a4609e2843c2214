"""`roamcheck evaluate`: reproduce the papers' evaluation and compare it with their results."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from statistics import quantiles
from typing import Any

import click

from roamcheck.app import report
from roamcheck.app.figures import write_figures
from roamcheck.app.options import SEED, common_options, parse_assignments, refuse, warn_unused
from roamcheck.checker.sweeps import grid
from roamcheck.checker.sweeps.grid import RUNS
from roamcheck.checker.verdict import ExitCode
from roamcheck.model import formats
from roamcheck.simulator.parameters import CONFIGURATIONS
from roamcheck.spec.errors import (
    RoamcheckError,
    UsageError,
)

from .radio_simulation import (
    COLUMNS,
    ExperimentConfig,
    format_row,
    medians,
    parse_config,
    published_metrics,
    run_record,
)
from .sweep import require_pyarrow

PROTOCOLS = ("mft-pubsub", "mft-pubsub amended", "mft-pubsub-r", "aodv")
Cell = tuple[str, str, str]  # configuration, speed, protocol


@click.command(
    epilog="Example: roamcheck evaluate C2 C4 --speeds 2,10 --out evaluation.d --figures figures"
)
@click.argument("names", nargs=-1, metavar="[C2|C4|C8|C16|C32]...")
@click.option("--speeds", default="2,4,6,8,10", show_default=True, help="In m/s.")
@click.option(
    "--protocols",
    default=",".join(PROTOCOLS),
    show_default=True,
    help="Protocols, each optionally followed by a space and a set of readings.",
)
@click.option(
    "--seeds",
    "--runs",
    type=click.IntRange(min=1),
    default=10,
    show_default=True,
    metavar="N",
    help="Runs per configuration, speed and protocol.",
)
@SEED
@click.option("--set", "given", multiple=True, metavar="NAME=VALUE", help="As in `simulate`.")
@click.option("--reading", multiple=True, metavar="NAME=VALUE", help="As in `simulate`.")
@click.option(
    "--master",
    metavar="MASTER",
    help="The Spark master (default: this machine); none: one process, without Spark.",
)
@click.option("--out", required=True, metavar="DIR", help="The output folder.")
@click.option("--resume", is_flag=True, help="Continue the evaluation in DIR.")
@click.option("--figures", metavar="DIR", help="Draw the papers' figures 5 to 9 into DIR.")
@common_options
def evaluate(
    names: tuple[str, ...],
    speeds: str,
    protocols: str,
    seeds: int,
    seed: int,
    given: tuple[str, ...],
    reading: tuple[str, ...],
    master: str | None,
    out: str,
    resume: bool,
    figures: str | None,
    json_to: str | None,
) -> None:
    """Reproduce the papers' evaluation: C2 to C32, at every speed, with every protocol.

    The runs are stored in DIR as Parquet. Their medians are printed with the published values.

    Exit code: 0 finished, 2 bad input, 130 interrupted (finished runs are kept).
    """
    require_pyarrow()
    lines, folder = report.JsonLines(json_to), Path(out)
    try:
        points = grid_points(
            names or tuple(CONFIGURATIONS), speeds, protocols, range(seed, seed + seeds)
        )
        overrides = parse_assignments(given, "--set"), parse_assignments(reading, "--reading")
        if "speed" in overrides[0]:
            raise UsageError("--set speed would override the speed of every row; use --speeds")
        if all(point["protocol"] == "aodv" for point in points):
            warn_unused(["reading"], "on aodv, which has no readings")
        for point in points:
            config_at(point, *overrides)
        records = load_finished(folder, points, overrides, resume)
        complete = run_missing(folder, points, overrides, records, master)
        write_parquet(folder, records)
        figure_paths = save_figures(Path(figures), records) if figures is not None else []
    except RoamcheckError as error:
        lines.add({"error": str(error)})
        sys.exit(refuse(error))
    for record in records:
        lines.add(record)
    lines.close()
    if not lines.quiet:
        print_medians(records)
        report.say(f"{len(records):,} runs in {folder / RUNS}")
        for path in figure_paths:
            report.say(str(path))
    if not complete:
        report.warn("interrupted; finished runs are kept, and --resume continues")
        sys.exit(ExitCode.INTERRUPTED)


def grid_points(
    names: Sequence[str], speeds: str, protocols: str, seeds: Sequence[int]
) -> list[grid.Point]:
    """Return all runs, ordered by seed so that an interrupt leaves some results in every cell."""
    axes = {
        "seed": ",".join(map(str, seeds)),
        "configuration": ",".join(names),
        "speed": speeds,
        "protocol": protocols,
    }
    return grid.expand_grid(axes)


def config_at(
    point: grid.Point, params: Mapping[str, str], reading: Mapping[str, str]
) -> ExperimentConfig:
    """Return the configuration of one grid point. Raises UsageError."""
    protocol, _, readings = point["protocol"].partition(" ")
    overrides = {} if protocol == "aodv" else reading
    return parse_config(
        point["configuration"], point["speed"], protocol, readings, overrides, params
    )


def run_point(
    params: Mapping[str, str], reading: Mapping[str, str], point: grid.Point
) -> dict[str, Any]:
    """Simulate one grid point and return its record. This may run on a Spark executor."""
    record = run_record(config_at(point, params, reading), int(point["seed"]))
    return {"set": point, "also": [params, reading], **record}


def load_finished(
    folder: Path, points: list[grid.Point], overrides: tuple[Any, Any], resume: bool
) -> list[dict[str, Any]]:
    """Open the output folder, and return its records for `points`. Raises FileError."""
    inputs = {"--set": overrides[0], "--reading": overrides[1]}
    records = grid.open_folder(folder, formats.EVALUATION, inputs, kind="evaluation", resume=resume)
    return [record for record in records if record["set"] in points]


def run_missing(
    folder: Path,
    points: list[grid.Point],
    overrides: tuple[Any, Any],
    records: list[dict[str, Any]],
    master: str | None,
) -> bool:
    """Append the missing runs to `records`. Return False if interrupted."""
    finished = [record["set"] for record in records]
    missing = [point for point in points if point not in finished]
    try:
        with report.counting("runs", len(missing)) as count:
            results = grid.evaluate_points(
                partial(run_point, *overrides), missing, folder, master, master != "none"
            )
            for number, record in enumerate(results if missing else (), 1):
                records.append(record)
                count(number)
    except KeyboardInterrupt:
        return False
    finally:
        records.sort(key=lambda record: points.index(record["set"]))
    return True


def write_parquet(folder: Path, records: list[dict[str, Any]]) -> None:
    import pyarrow as pa
    import pyarrow.parquet as pq

    omitted = ("set", "also", "world", "seed")
    rows = [
        {**record["set"], **{key: value for key, value in record.items() if key not in omitted}}
        for record in records
    ]
    if rows:
        pq.write_table(
            pa.Table.from_pylist(rows, metadata={"format": formats.EVALUATION}), folder / RUNS
        )


# ---- Output --------------------------------------------------------------------------------------


def group_by_cell(records: Sequence[Mapping[str, Any]]) -> dict[Cell, list[Mapping[str, Any]]]:
    """Group the records by configuration, speed and protocol."""
    groups: dict[Cell, list[Mapping[str, Any]]] = {}
    for record in records:
        point = record["set"]
        groups.setdefault((point["configuration"], point["speed"], point["protocol"]), []).append(
            record
        )
    return groups


def print_medians(records: Sequence[Mapping[str, Any]]) -> None:
    """Print each cell's medians above the published values."""
    rows, previous = [], None
    order = list(CONFIGURATIONS)
    groups = sorted(
        group_by_cell(records).items(),
        key=lambda entry: (order.index(entry[0][0]), float(entry[0][1])),
    )
    for (name, speed, protocol), runs in groups:
        label = f"{name}, {speed} m/s"
        rows.append((label if label != previous else "", protocol, *format_row(medians(runs))))
        previous = label
        if protocol in ("mft-pubsub", "aodv") and (
            entry := published_metrics(name, speed, protocol)
        ):
            rows.append(("", "  published", *format_row(entry)))
    report.table(("", "medians of", *(title for _, title, _ in COLUMNS)), rows)


FIGURES = (  # file name, metric, axis label, and whether the axis is logarithmic
    ("figure-5-delivery-rate", "rate", "fraction of expected events delivered", False),
    ("figure-6-delivered", "received", "events received per subscriber", False),
    ("figure-7-delay", "delay", "seconds from publisher to subscriber", True),
    ("figure-8-hops", "hops", "hops from publisher to subscriber", False),
    ("figure-9-messages", "sent", "frames sent per node", True),
)


def save_figures(folder: Path, records: Sequence[Mapping[str, Any]]) -> list[Path]:
    """Draw the papers' figures 5 to 9 and return their paths. Raises FileError,
    EngineSetupError.
    """
    builders = {
        name: partial(plot_metric, records, key, label, logarithmic)
        for name, key, label, logarithmic in FIGURES
    }
    return write_figures(folder, builders if records else {})


def plot_metric(
    records: Sequence[Mapping[str, Any]], key: str, label: str, logarithmic: bool
) -> Any:
    """Plot a metric's medians and quartiles, one panel per speed. Published values are dashed."""
    from matplotlib.figure import Figure

    groups = group_by_cell(records)
    names = [name for name in CONFIGURATIONS if any(name == entry[0] for entry in groups)]
    speeds = sorted({entry[1] for entry in groups}, key=float)
    protocols = list(dict.fromkeys(entry[2] for entry in groups))
    plot = Figure(figsize=(2.4 * len(speeds) + 1, 3))
    panels = plot.subplots(1, len(speeds), sharey=True, squeeze=False)[0]
    for axes, speed in zip(panels, speeds, strict=True):
        for number, protocol in enumerate(protocols):
            series = [
                (x, groups[name, speed, protocol])
                for x, name in enumerate(names)
                if (name, speed, protocol) in groups
            ]
            spread = [quartiles([run[key] for run in runs]) for _, runs in series]
            positions = [x + 0.08 * (number - (len(protocols) - 1) / 2) for x, _ in series]
            errors = [
                [entry[1] - entry[0] for entry in spread],
                [entry[2] - entry[1] for entry in spread],
            ]
            axes.errorbar(
                positions,
                [entry[1] for entry in spread],
                yerr=errors,
                color=f"C{number}",
                marker="o",
                markersize=3,
                capsize=2,
                linewidth=1,
                label=protocol,
            )
            published = [
                (x, published_metrics(name, speed, protocol)) for x, name in enumerate(names)
            ]
            if protocol in ("mft-pubsub", "aodv") and all(entry for _, entry in published):
                axes.plot(
                    [x for x, _ in published],
                    [entry[key] for _, entry in published if entry],
                    color=f"C{number}",
                    linestyle="--",
                    linewidth=1,
                    label=f"{protocol}, published",
                )
        axes.set_title(f"{speed} m/s")
        axes.set_xticks(range(len(names)), names)
        if logarithmic:
            axes.set_yscale("log")
        elif key == "rate":
            axes.set_ylim(0, 1.05)
    panels[0].set_ylabel(label)
    panels[-1].legend(loc="upper left", bbox_to_anchor=(1.02, 1), frameon=False)
    return plot


def quartiles(values: Sequence[float]) -> tuple[float, float, float]:
    """Return the lower quartile, the median and the upper quartile."""
    if len(values) < 2:
        return values[0], values[0], values[0]
    low, mid, high = quantiles(values, n=4, method="inclusive")
    return low, mid, high
