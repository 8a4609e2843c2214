"""`roamcheck report DIR`: summarize the results of a sweep."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from roamcheck.app.options import (
    common_options,
    parse_assignments,
    refuse,
    warn_unused,
)
from roamcheck.checker.files import FileError, require_writable_folder, write_text
from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.pubsub.coverage.line_tags import Lines, describe
from roamcheck.checker.verdict import ExitCode
from roamcheck.spec.errors import RoamcheckError
from roamcheck.spec.properties import PROPERTIES

from .sweep import NONE, SPARK_OPTIONS, add_options, require_pyarrow

if TYPE_CHECKING:
    from roamcheck.checker.spark.session import SparkSession

MAX_PRINTED_ROWS = 20  # the JSON output and the trace files are complete
HEADING_PREFIXES = {  # by column, for the heading of a verdict table
    "protocol": "protocol ",
    "readings": "readings ",
    "radio": "radio=",
    "world": "world ",
    "client_links": "client-links=",
}


@click.command("report", epilog="Example: roamcheck report sweep.d --figures figures")
@click.argument("folder", metavar="DIR")
@add_options(SPARK_OPTIONS)
@click.option(
    "--traces",
    metavar="DIR",
    help="Write the shortest trace of each cause to DIR (default: traces in the sweep's folder).",
)
@click.option("--figures", metavar="DIR", help="Draw figures into DIR, as SVG and PNG.")
@common_options
def sweep_report(
    folder: str,
    traces: str | None,
    figures: str | None,
    json_to: str | None,
    master: str | None,
    conf: tuple[str, ...],
) -> None:
    """Summarize the sweep in DIR.

    Prints verdicts, violation rates of the random searches, distinct causes with their shortest
    traces, the slowest jobs and pseudocode coverage.

    Exit code: 0 success, 2 bad input, 3 Spark failed, 130 interrupted.
    """
    from roamcheck.app import report

    require_pyarrow()
    lines = report.JsonLines(json_to)
    try:
        results, causes, figure_paths = build_report(
            Path(folder), traces, figures, lines.quiet, master, conf
        )
        lines.add({**results, "causes": causes, "figures": figure_paths})
        lines.close()
    except RoamcheckError as error:
        sys.exit(refuse(error))
    except RuntimeError as error:  # SparkJobError
        report.warn(f"error: {error}")
        sys.exit(ExitCode.UNDECIDED)
    if not lines.quiet:
        print_report(folder, results, causes, figure_paths)
    for row in results["errors"]:
        report.warn(f"error: {row['place']}: {row['error'].removeprefix(row['place'] + ': ')}")
    sys.exit(ExitCode.HOLDS)


def build_report(
    folder: Path,
    traces: str | None,
    figures: str | None,
    quiet: bool,
    master: str | None,
    conf: tuple[str, ...],
) -> tuple[dict[str, Any], list[dict[str, Any]], list[str]]:
    """Return the summary, the causes of violations, and the figures."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.sweep.folder import SweepFolder
    from roamcheck.checker.pubsub.sweep.summary import Summary, trace_path
    from roamcheck.checker.sweeps.grid import RESULTS

    sweep_folder = SweepFolder(folder.absolute())
    if sweep_folder.manifest() is None:
        if (folder / RESULTS).is_file():
            raise FileError(
                f"{folder}: report applies only to sweeps of TOML scenarios; these results are in"
                f" {folder / RESULTS}, and repeating their command with --resume prints them"
            )
        raise FileError(
            f"{folder}: not a sweep folder (it has no sweep.json); pass the --out folder of"
            " `roamcheck sweep`"
        )
    trace_folder = Path(traces) if traces is not None else None if quiet else folder / "traces"
    for output in filter(None, (trace_folder, None if figures is None else Path(figures))):
        require_writable_folder(output)
    with report.status() as set_status:
        set_status("reading the files" if master == NONE else "starting Spark")
        with defer_interrupts(), optional_session(master, conf) as session:
            set_status("running queries")
            summary = Summary(session, sweep_folder)
            results, causes = summary.aggregate(), []
            for number, row in enumerate(summary.causes(), 1):
                set_status(f"{number:,} causes")
                path = None if trace_folder is None else trace_path(trace_folder, row)
                if path is not None:
                    write_text(path, row["trace"])
                causes.append({**row, "trace": None if path is None else str(path)})
        figure_paths = []
        if figures is not None:
            from roamcheck.app.figures import draw_sweep_figures

            figure_paths = [
                str(path)
                for path in draw_sweep_figures(Path(figures), results["verdicts"], results["rates"])
            ]
    return results, causes, figure_paths


def optional_session(
    master: str | None, conf: tuple[str, ...]
) -> AbstractContextManager[SparkSession | None]:
    """Return a context that yields a Spark session, or None with `--master none`.

    Raises UsageError, EngineSetupError.
    """
    if master == NONE:
        if conf:
            warn_unused(["conf"], "with --master none")
        return nullcontext()
    from roamcheck.checker.spark.session import spark_session

    return spark_session(
        master, parse_assignments(conf, "--conf"), "roamcheck report", fast_start=True
    )


# ---- terminal output -----------------------------------------------------------------------------


def print_report(
    folder: str, results: dict[str, Any], causes: list[dict[str, Any]], figure_paths: list[str]
) -> None:
    """Print every section of the report."""
    from roamcheck.app import report

    total, explored = results["questions"], results["explored"]
    if explored < total:
        report.say(
            f"not finished: {explored:,} of {total:,} configurations explored; to continue, repeat"
            f" the sweep command with --resume --out {folder}\n"
        )
    report.table(
        ["jobs", "outcome", "number", "states", "runs", "seconds"],
        [
            [
                "searched" if row["searched"] else "explored",
                row["outcome"],
                f"{row['jobs']:,}",
                f"{row['states']:,}",
                f"{row['runs']:,}",
                f"{row['seconds']:,.1f}",
            ]
            for row in results["totals"]
        ],
    )
    print_verdicts(results["verdicts"])
    print_rates(results["rates"])
    print_causes(causes)
    report.say("\nslowest jobs:")
    report.table(
        ["scenario", "protocol", "readings", "radio", "engine", "seed", "states", "seconds"],
        [
            [
                str(row["scenario"] or ""),
                str(row["protocol"] or ""),
                row["readings"] or "",
                row["radio"] or "",
                row["engine"],
                "" if row["seed"] is None else str(row["seed"]),
                f"{row['states'] or 0:,}",
                f"{row['seconds']:.2f}",
            ]
            for row in results["slowest"]
        ],
    )
    report.say("\ncoverage of the papers' pseudocode lines:")
    report.table(
        ["protocol", "covered", "total", "not covered"],
        [
            [
                row["protocol"],
                f"{row['passed']:,}",
                f"{row['lines']:,}",
                format_line_ranges(row["never"]) or "none",
            ]
            for row in results["coverage"]
        ],
    )
    for path in figure_paths:
        report.say(f"figure {path}")


def print_verdicts(verdicts: list[dict[str, Any]]) -> None:
    """Print how many jobs violate each property, and the shortest counterexample.

    There is a table for each set of assumptions, with the protocols as columns.  The columns of a
    sweep of one protocol are its readings and radios.
    """
    from roamcheck.app import report

    is_single_protocol = len({row["protocol"] for row in verdicts}) == 1
    across = ("readings", "radio") if is_single_protocol else ("protocol",)
    shared = [name for name in HEADING_PREFIXES if name not in across]
    tables: dict[tuple[str, ...], list[dict[str, Any]]] = {}
    for row in verdicts:
        tables.setdefault(tuple(row[name] for name in shared), []).append(row)
    for values, rows in tables.items():
        heading = ", ".join(
            HEADING_PREFIXES[name] + value for name, value in zip(shared, values, strict=True)
        )
        report.say(f"\n{heading}:\nviolated of explored jobs (shortest); ? undecided")
        cells: dict[tuple[str, tuple[str, ...]], list[dict[str, Any]]] = {}
        for row in rows:
            column = tuple(row[name] for name in across)
            cells.setdefault((row["property"], column), []).append(row)
        columns = list(dict.fromkeys(column for _, column in cells))
        names = [name for name in PROPERTIES if any(row["property"] == name for row in rows)]
        report.table(
            ["property", *map(" ".join, columns)],
            [
                [name, *(format_verdict_cell(cells.get((name, column), [])) for column in columns)]
                for name in names
            ],
        )


def format_verdict_cell(rows: list[dict[str, Any]]) -> str:
    """Format as "3 of 57 (4), 2?": violated of applicable jobs (shortest trace), undecided."""
    applicable, violated = (
        sum(row["jobs"] - row["not_applicable"] for row in rows),
        sum(row["violated"] for row in rows),
    )
    if not applicable:
        return "–"
    undecided, shortest = (
        sum(row["undecided"] for row in rows),
        min((row["shortest"] for row in rows if row["shortest"] is not None), default=None),
    )
    text = f"{violated:,} of {applicable:,}" + (f" ({shortest})" if shortest is not None else "")
    return f"{text}, {undecided:,}?" if undecided else text


def print_rates(rates: list[dict[str, Any]]) -> None:
    """Print the fraction of random searches that violated each property."""
    from roamcheck.app import report

    violated = sorted(
        (row for row in rates if row["violated"]), key=lambda row: (-row["rate"], -row["low"])
    )
    if rates:
        report.say(
            "\nviolation rate of the random searches, with 95% Wilson confidence interval:"
            if violated
            else "\nno random search found a violation"
        )
    if violated:
        report.table(
            ["property", "protocol", "readings", "radio", "violated", "rate", "interval"],
            [
                [
                    row["property"],
                    row["protocol"],
                    row["readings"],
                    row["radio"],
                    f"{row['violated']:,} of {row['searches']:,}",
                    f"{row['rate']:.0%}",
                    f"{row['low']:.0%}–{row['high']:.0%}",
                ]
                for row in islice(violated, MAX_PRINTED_ROWS)
            ],
        )


def print_causes(causes: list[dict[str, Any]]) -> None:
    """Print the distinct causes of violations, each with its shortest trace."""
    from roamcheck.app import report

    if not causes:
        report.say("\nno violations")
        return
    report.say(
        f"\n{len(causes):,} distinct causes (protocol, property, conjunct, pseudocode lines); the"
        f" first {min(len(causes), MAX_PRINTED_ROWS)}:"
    )
    report.table(
        ["property", "protocol", "configurations", "steps", "shortest trace", "lines"],
        [
            [
                row["property"],
                row["protocol"],
                f"{row['questions']:,}",
                str(row["length"]),
                row["trace"] or row["scenario"],
                format_line_ranges(row["cause_lines"]),
            ]
            for row in causes[:MAX_PRINTED_ROWS]
        ],
    )


def format_line_ranges(lines: Iterable[str]) -> str:
    """Merge pseudocode line tags into ranges: "TR19 Alg. 6 l.13–16, 18; Alg. 7 l.59–63"."""
    numbers: dict[tuple[str, str], set[int]] = {}
    for line in lines:
        source, algorithm, ranges = re.fullmatch(r"(\S+) (Alg\. \d+) l\.(.*)", line).groups()  # type: ignore[union-attr]
        for first, last in re.findall(r"(\d+)(?:–(\d+))?", ranges):
            numbers.setdefault((source, algorithm), set()).update(
                range(int(first), int(last or first) + 1)
            )
    return describe(
        tuple(Lines(*listing, tuple(sorted(values))) for listing, values in numbers.items())
    )
