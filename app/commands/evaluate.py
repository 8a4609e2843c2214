"""`roamcheck evaluate`: the papers' whole evaluation, run again and drawn beside theirs."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from statistics import quantiles
from typing import Any

import click

from roamcheck.app import report
from roamcheck.app.figures import saved
from roamcheck.app.options import SEED, everywhere, pairs, refuse, warn_unused
from roamcheck.checker.sweeps import grid
from roamcheck.checker.sweeps.grid import RUNS
from roamcheck.checker.verdict import ExitCode
from roamcheck.model import formats
from roamcheck.simulator.parameters import CONFIGURATIONS
from roamcheck.spec.errors import (
    RoamcheckError,
    UsageError,
)

from .radio_simulation import SAID, Asked, known, middle, once, published_of, row
from .sweep import need_parquet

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
    help="Each with its readings as printed, or with a set of them behind its name.",
)
@click.option(
    "--seeds",
    "--runs",
    type=click.IntRange(min=1),
    default=10,
    show_default=True,
    metavar="N",
    help="Runs of each.",
)
@SEED
@click.option("--set", "given", multiple=True, metavar="NAME=VALUE", help="As in `simulate`.")
@click.option("--reading", multiple=True, metavar="NAME=VALUE", help="As in `simulate`.")
@click.option(
    "--master",
    metavar="MASTER",
    help="The Spark master (default: this machine); none: one process, without Spark.",
)
@click.option("--out", required=True, metavar="DIR", help="Where the runs are kept.")
@click.option("--resume", is_flag=True, help="Go on with what is in DIR.")
@click.option("--figures", metavar="DIR", help="Draw the papers' figures 5 to 9 into DIR.")
@everywhere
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
    """Run the papers' evaluation again: C2 to C32, each at all speeds, with all protocols.

    The runs are Parquet in DIR; beside the medians stands what was published.

    Exit code: 0 all was run, 2 bad input, 130 interrupted; what is finished is kept.
    """
    need_parquet()
    lines, folder = report.JsonLines(json_to), Path(out)
    try:
        points = wanted(
            names or tuple(CONFIGURATIONS), speeds, protocols, range(seed, seed + seeds)
        )
        also = pairs(given, "--set"), pairs(reading, "--reading")
        if "speed" in also[0]:
            raise UsageError("--set speed would override the speed of every row; use --speeds")
        if all(point["protocol"] == "aodv" for point in points):
            warn_unused(["reading"], "on aodv, which has no readings")
        for point in points:
            asked(point, *also)
        found = there(folder, points, also, resume)
        complete = fill(folder, points, also, found, master)
        keep(folder, found)
        drawn = draw(Path(figures), found) if figures is not None else []
    except RoamcheckError as error:
        lines.add({"error": str(error)})
        sys.exit(refuse(error))
    for record in found:
        lines.add(record)
    lines.close()
    if not lines.quiet:
        tell(found)
        report.say(f"{len(found):,} runs in {folder / RUNS}")
        for path in drawn:
            report.say(str(path))
    if not complete:
        report.warn("interrupted; what is finished is kept, and --resume goes on from there")
        sys.exit(ExitCode.INTERRUPTED)


def wanted(
    names: Sequence[str], speeds: str, protocols: str, seeds: Sequence[int]
) -> list[grid.Point]:
    """Every run.  Those of one cell are far apart, so that an interrupt leaves some of each."""
    axes = {
        "seed": ",".join(map(str, seeds)),
        "configuration": ",".join(names),
        "speed": speeds,
        "protocol": protocols,
    }
    return grid.grid(axes)


def asked(point: grid.Point, given: Mapping[str, str], reading: Mapping[str, str]) -> Asked:
    """What is to be run.  Raises UsageError."""
    protocol, _, readings = point["protocol"].partition(" ")
    own = {} if protocol == "aodv" else reading
    return known(point["configuration"], point["speed"], protocol, readings, own, given)


def run(given: Mapping[str, str], reading: Mapping[str, str], point: grid.Point) -> dict[str, Any]:
    """One run; on an executor, perhaps."""
    found = once(asked(point, given, reading), int(point["seed"]))
    return {"set": point, "also": [given, reading], **found}


def there(
    folder: Path, points: list[grid.Point], also: tuple[Any, Any], resume: bool
) -> list[dict[str, Any]]:
    """What is in the folder already.  Raises FileError."""
    inputs = {"--set": also[0], "--reading": also[1]}
    kept = grid.open_folder(folder, formats.EVALUATION, inputs, kind="evaluation", resume=resume)
    return [record for record in kept if record["set"] in points]


def fill(
    folder: Path,
    points: list[grid.Point],
    also: tuple[Any, Any],
    found: list[dict[str, Any]],
    master: str | None,
) -> bool:
    """Do the runs that are not there yet; whether all are done."""
    have = [record["set"] for record in found]
    left = [point for point in points if point not in have]
    try:
        with report.counting("runs", len(left)) as count:
            answers = grid.answers(partial(run, *also), left, folder, master, master != "none")
            for number, record in enumerate(answers if left else (), 1):
                found.append(record)
                count(number)
    except KeyboardInterrupt:
        return False
    finally:
        found.sort(key=lambda record: points.index(record["set"]))
    return True


def keep(folder: Path, found: list[dict[str, Any]]) -> None:
    """The runs as one table."""
    import pyarrow as pa
    import pyarrow.parquet as pq

    besides = ("set", "also", "world", "seed")
    rows = [
        {**record["set"], **{key: of for key, of in record.items() if key not in besides}}
        for record in found
    ]
    if rows:
        pq.write_table(
            pa.Table.from_pylist(rows, metadata={"format": formats.EVALUATION}), folder / RUNS
        )


# ---- told ----------------------------------------------------------------------------------------


def cells(found: Sequence[Mapping[str, Any]]) -> dict[Cell, list[Mapping[str, Any]]]:
    """The runs of each configuration, speed and protocol."""
    together: dict[Cell, list[Mapping[str, Any]]] = {}
    for record in found:
        of = record["set"]
        together.setdefault((of["configuration"], of["speed"], of["protocol"]), []).append(record)
    return together


def tell(found: Sequence[Mapping[str, Any]]) -> None:
    """The medians, and what was published."""
    rows, before = [], None
    places = list(CONFIGURATIONS)
    together = sorted(
        cells(found).items(), key=lambda of: (places.index(of[0][0]), float(of[0][1]))
    )
    for (name, speed, protocol), runs in together:
        where = f"{name}, {speed} m/s"
        rows.append((where if where != before else "", protocol, *row(middle(runs))))
        before = where
        if protocol in ("mft-pubsub", "aodv") and (of := published_of(name, speed, protocol)):
            rows.append(("", "  published", *row(of)))
    report.table(("", "medians of", *(said for _, said, _ in SAID)), rows)


FIGURES = (  # by the papers' number: what is drawn, its name, and whether by its logarithm
    ("figure-5-delivery-rate", "rate", "delivered, of what was to be received", False),
    ("figure-6-delivered", "received", "events that a subscriber got", False),
    ("figure-7-delay", "delay", "seconds from publisher to subscriber", True),
    ("figure-8-hops", "hops", "hops from publisher to subscriber", False),
    ("figure-9-messages", "sent", "frames that a node sent", True),
)


def draw(folder: Path, found: Sequence[Mapping[str, Any]]) -> list[Path]:
    """The papers' figures 5 to 9, at each speed.  Raises FileError, EngineSetupError."""
    made = {
        name: partial(figure, found, key, label, logarithmic)
        for name, key, label, logarithmic in FIGURES
    }
    return saved(folder, made if found else {})


def figure(found: Sequence[Mapping[str, Any]], key: str, label: str, logarithmic: bool) -> Any:
    """A field for each speed: over the configurations, medians with the quartiles, and dashed what
    was published.
    """
    from matplotlib.figure import Figure

    together = cells(found)
    names = [name for name in CONFIGURATIONS if any(name == of[0] for of in together)]
    speeds = sorted({of[1] for of in together}, key=float)
    protocols = list(dict.fromkeys(of[2] for of in together))
    whole = Figure(figsize=(2.4 * len(speeds) + 1, 3))
    fields = whole.subplots(1, len(speeds), sharey=True, squeeze=False)[0]
    for axes, speed in zip(fields, speeds, strict=True):
        for number, protocol in enumerate(protocols):
            there = [
                (x, together[name, speed, protocol])
                for x, name in enumerate(names)
                if (name, speed, protocol) in together
            ]
            spread = [quartiles([run[key] for run in runs]) for _, runs in there]
            places = [x + 0.08 * (number - (len(protocols) - 1) / 2) for x, _ in there]
            errors = [[of[1] - of[0] for of in spread], [of[2] - of[1] for of in spread]]
            axes.errorbar(
                places,
                [of[1] for of in spread],
                yerr=errors,
                color=f"C{number}",
                marker="o",
                markersize=3,
                capsize=2,
                linewidth=1,
                label=protocol,
            )
            theirs = [(x, published_of(name, speed, protocol)) for x, name in enumerate(names)]
            if protocol in ("mft-pubsub", "aodv") and all(of for _, of in theirs):
                axes.plot(
                    [x for x, _ in theirs],
                    [of[key] for _, of in theirs if of],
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
    fields[0].set_ylabel(label)
    fields[-1].legend(loc="upper left", bbox_to_anchor=(1.02, 1), frameon=False)
    return whole


def quartiles(values: Sequence[float]) -> tuple[float, float, float]:
    """Lower, median, upper."""
    if len(values) < 2:
        return values[0], values[0], values[0]
    low, mid, high = quantiles(values, n=4, method="inclusive")
    return low, mid, high
