"""`roamcheck report DIR`: what a sweep found, by SQL over its Parquet files."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from itertools import islice
from pathlib import Path
from typing import Any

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
from roamcheck.spec.errors import (
    RoamcheckError,
)
from roamcheck.spec.properties import PROPERTIES

from .sweep import NONE, SPARK, need_parquet, options_of

SHOWN = 20  # causes that are told; JSON and the traces have all
SAID = {  # how a table of verdicts says what it is about
    "protocol": "protocol ",
    "readings": "readings ",
    "radio": "radio=",
    "world": "world ",
    "client_links": "client-links=",
}


@click.command("report", epilog="Example: roamcheck report sweep.d --figures figures-of-mine")
@click.argument("folder", metavar="DIR")
@options_of(SPARK)
@click.option(
    "--traces",
    metavar="DIR",
    help="Write the smallest trace of each cause to DIR (default: traces in the sweep's folder).",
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
    """Say what the sweep in DIR found: verdicts, rates of the searches, distinct causes and their
    smallest traces, slow jobs, lines never passed.

    Exit code: 0 it is told, 2 bad input, 3 Spark failed, 130 interrupted.
    """
    from roamcheck.app import report

    need_parquet()
    lines = report.JsonLines(json_to)
    try:
        found, causes, drawn = summarized(Path(folder), traces, figures, lines.quiet, master, conf)
        lines.add({**found, "causes": causes, "figures": drawn})
        lines.close()
    except RoamcheckError as error:
        sys.exit(refuse(error))
    except RuntimeError as error:  # Spark's
        report.warn(f"error: {error}")
        sys.exit(ExitCode.UNDECIDED)
    if not lines.quiet:
        tell(folder, found, causes, drawn)
    for row in found["errors"]:
        report.warn(f"error: {row['place']}: {row['error'].removeprefix(row['place'] + ': ')}")
    sys.exit(ExitCode.HOLDS)


def summarized(
    folder: Path,
    traces: str | None,
    figures: str | None,
    quiet: bool,
    master: str | None,
    conf: tuple[str, ...],
) -> tuple[dict[str, Any], list[dict[str, Any]], list[str]]:
    """Return the summary, the causes of violations, and the figures."""
    from roamcheck.app import report
    from roamcheck.checker.pubsub.sweep.folder import Folder
    from roamcheck.checker.pubsub.sweep.summary import Summary, trace_path
    from roamcheck.checker.sweeps.grid import RESULTS

    there = Folder(folder.absolute())
    if there.manifest() is None:
        if (folder / RESULTS).is_file():
            raise FileError(
                f"{folder}: report applies only to sweeps of TOML scenarios; these results are in"
                f" {folder / RESULTS}, and repeating their command with --resume prints them"
            )
        raise FileError(
            f"{folder}: holds no sweep (it has no sweep.json); name the folder that was given to"
            " sweep as --out"
        )
    into = Path(traces) if traces is not None else None if quiet else folder / "traces"
    for place in filter(None, (into, None if figures is None else Path(figures))):
        require_writable_folder(place)
    with report.status() as say:
        say("reading the files" if master == NONE else "starting Spark")
        with defer_interrupts(), to_session(master, conf) as session:
            say("asking")
            summary = Summary(session, there)
            found, causes = summary.all(), []
            for number, row in enumerate(summary.causes(), 1):
                say(f"{number:,} causes")
                path = None if into is None else trace_path(into, row)
                if path is not None:
                    write_text(path, row["trace"])
                causes.append({**row, "trace": None if path is None else str(path)})
        drawn = []
        if figures is not None:
            from roamcheck.app.figures import draw

            drawn = [str(path) for path in draw(Path(figures), found["verdicts"], found["rates"])]
    return found, causes, drawn


def to_session(master: str | None, conf: tuple[str, ...]) -> AbstractContextManager[Any]:
    """A session of Spark's, or None where the files are read without it.

    Raises UsageError, EngineSetupError.
    """
    if master == NONE:
        if conf:
            warn_unused(["conf"], "with --master none")
        return nullcontext()
    from roamcheck.checker.spark.session import spark_session

    return spark_session(master, parse_assignments(conf, "--conf"), "roamcheck report", quick=True)


# ---- told to a person ----------------------------------------------------------------------------


def tell(
    folder: str, found: dict[str, Any], causes: list[dict[str, Any]], drawn: list[str]
) -> None:
    """All of it, in tables."""
    from roamcheck.app import report

    questions, explored = found["questions"], found["explored"]
    if explored < questions:
        report.say(
            f"not finished: {explored:,} of {questions:,} questions are explored; sweep --resume"
            f" --out {folder} goes on\n"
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
            for row in found["totals"]
        ],
    )
    tell_verdicts(found["verdicts"])
    tell_rates(found["rates"])
    tell_causes(causes)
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
            for row in found["slowest"]
        ],
    )
    report.say("\nprinted lines that some job passed:")
    report.table(
        ["protocol", "passed", "of", "never passed"],
        [
            [
                row["protocol"],
                f"{row['passed']:,}",
                f"{row['lines']:,}",
                in_short(row["never"]) or "none",
            ]
            for row in found["coverage"]
        ],
    )
    for path in drawn:
        report.say(f"figure {path}")


def tell_verdicts(verdicts: list[dict[str, Any]]) -> None:
    """How many jobs violate each property, and the shortest counterexample.

    There is a table for each set of assumptions, with the protocols as columns.  The columns of a
    sweep of one protocol are its readings and radios.
    """
    from roamcheck.app import report

    one = len({row["protocol"] for row in verdicts}) == 1
    across = ("readings", "radio") if one else ("protocol",)
    shared = [name for name in SAID if name not in across]
    tables: dict[tuple[str, ...], list[dict[str, Any]]] = {}
    for row in verdicts:
        tables.setdefault(tuple(row[name] for name in shared), []).append(row)
    for values, rows in tables.items():
        about = ", ".join(SAID[name] + value for name, value in zip(shared, values, strict=True))
        report.say(f"\n{about}:\nviolated of explored jobs (shortest); ? undecided")
        cells: dict[tuple[str, tuple[str, ...]], list[dict[str, Any]]] = {}
        for row in rows:
            column = tuple(row[name] for name in across)
            cells.setdefault((row["property"], column), []).append(row)
        columns = list(dict.fromkeys(column for _, column in cells))
        names = [name for name in PROPERTIES if any(row["property"] == name for row in rows)]
        report.table(
            ["property", *map("\n".join, columns)],
            [
                [name, *(cell(cells.get((name, column), [])) for column in columns)]
                for name in names
            ],
        )


def cell(rows: list[dict[str, Any]]) -> str:
    """3 of 57 (4), 2?"""
    asked, violated = (
        sum(row["jobs"] - row["not_applicable"] for row in rows),
        sum(row["violated"] for row in rows),
    )
    if not asked:
        return "–"
    undecided, shortest = (
        sum(row["undecided"] for row in rows),
        min((row["shortest"] for row in rows if row["shortest"] is not None), default=None),
    )
    said = f"{violated:,} of {asked:,}" + (f" ({shortest})" if shortest is not None else "")
    return f"{said}, {undecided:,}?" if undecided else said


def tell_rates(rates: list[dict[str, Any]]) -> None:
    """In which part of the searches by seed a property was violated."""
    from roamcheck.app import report

    found = sorted(
        (row for row in rates if row["violated"]), key=lambda row: (-row["rate"], -row["low"])
    )
    if rates:
        report.say(
            "\nsearches by seed, the part that violates a property and its 95 % interval (Wilson):"
            if found
            else "\nno search found anything"
        )
    if found:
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
                for row in islice(found, SHOWN)
            ],
        )


def tell_causes(causes: list[dict[str, Any]]) -> None:
    """The distinct causes, each with its smallest trace."""
    from roamcheck.app import report

    if not causes:
        report.say("\nnothing is violated")
        return
    report.say(
        f"\n{len(causes):,} distinct causes (protocol, property, conjunct, printed lines passed);"
        f" the first {min(len(causes), SHOWN)}:"
    )
    report.table(
        ["property", "protocol", "questions", "steps", "smallest trace", "lines"],
        [
            [
                row["property"],
                row["protocol"],
                f"{row['questions']:,}",
                str(row["length"]),
                row["trace"] or row["scenario"],
                in_short(row["cause_lines"]),
            ]
            for row in causes[:SHOWN]
        ],
    )


def in_short(lines: Iterable[str]) -> str:
    """TR19 Alg. 6 l.13–16, 18; Alg. 7 l.59–63"""
    numbers: dict[tuple[str, str], set[int]] = {}
    for line in lines:
        source, algorithm, given = re.fullmatch(r"(\S+) (Alg\. \d+) l\.(.*)", line).groups()  # type: ignore[union-attr]
        for first, last in re.findall(r"(\d+)(?:–(\d+))?", given):
            numbers.setdefault((source, algorithm), set()).update(
                range(int(first), int(last or first) + 1)
            )
    return describe(tuple(Lines(*place, tuple(sorted(some))) for place, some in numbers.items()))
