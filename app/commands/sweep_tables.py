"""The terminal output of `roamcheck report`."""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

from roamcheck.app import report
from roamcheck.checker.pubsub.coverage.line_tags import Lines, describe
from roamcheck.checker.result import display_status
from roamcheck.spec.properties import PROPERTIES

Row = dict[str, Any]
MAX_PRINTED_ROWS = 20  # the JSON output and the trace files are complete
FAILING = ("violated", "never")
HEADING_PREFIXES = {  # by column, for the heading of a verdict table
    "protocol": "protocol ",
    "readings": "readings ",
    "radio": "radio=",
    "world": "world ",
    "client_links": "client-links=",
}


def print_report(location: str, summary: Row) -> None:
    """Print every section of the report.

    `summary` holds the aggregated results of the sweep in the folder `location`. Its "questions" is
    the number of configurations planned. Only the sweep of a Python model has "combinations" of
    parameters; any other is a sweep of scenarios.
    """
    total = summary["questions"]
    explored = summary["explored"]
    if explored < total:
        report.say(
            f"not finished: {explored:,} of {total:,} configurations explored; to continue, repeat"
            f" the sweep command with --resume --out {location}\n"
        )
    print_totals(summary["totals"])
    if explored:
        (print_network_report if "combinations" in summary else print_scenario_report)(summary)
    for path in summary["figures"]:
        report.say(f"figure {path}")


def print_section(title: str, columns: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Print a title and the first rows of a table, or nothing if it is empty."""
    if rows:
        report.say("")
        report.prose(f"{title}:")
        report.table(
            ["parameters" if c == "label" else c for c in columns], rows[:MAX_PRINTED_ROWS]
        )
        print_omitted(len(rows))


def print_omitted(total: int) -> None:
    """Say how many of a table's `total` rows were cut off, if any."""
    if total > MAX_PRINTED_ROWS:
        report.say(f"and {total - MAX_PRINTED_ROWS:,} more; --json has all")


def text_cells(row: Row, columns: Iterable[str]) -> list[str]:
    """Return the row's values in `columns` as text; None becomes an empty cell."""
    return ["" if row[name] is None else str(row[name]) for name in columns]


def print_totals(totals: list[Row]) -> None:
    """Print the totals by outcome, for exhaustive explorations and for random searches."""
    rows = [
        [
            "searched" if row["searched"] else "explored",
            row["outcome"],
            *(f"{row[name]:,}" for name in ("jobs", "states", "runs")),
            f"{row['seconds']:,.1f}",
        ]
        for row in totals
    ]
    report.table(["jobs", "outcome", "number", "states", "runs", "seconds"], rows)


def print_rates(rates: list[Row], names: Sequence[str]) -> None:
    """Print the fraction of random searches that violated each property.

    Each of `rates` covers one property in one group of jobs, and `names` are the columns that
    identify the group. "low" and "high" bound the confidence interval of its "rate".
    """
    rows = [
        [
            *text_cells(row, ["property", *names]),
            f"{row['violated']:,} of {row['searches']:,}",
            f"{row['rate']:.0%}",
            f"{row['low']:.0%}–{row['high']:.0%}",
        ]
        # Highest rate first; among equal rates, the one with the higher lower bound.
        for row in sorted(rates, key=lambda row: (-row["rate"], -row["low"]))
        if row["violated"]
    ]
    if rates and not rows:
        report.say("\nno random search found a violation")
    title = "violation rate of the random searches, with 95% Wilson confidence interval"
    print_section(title, ["property", *names, "violated", "rate", "interval"], rows)


def print_slowest(jobs: list[Row], names: Sequence[str]) -> None:
    """Print the states and time of each job. `names` are the columns that identify a job."""
    columns = [*names, "engine", "seed"]
    rows = [
        [*text_cells(row, columns), f"{row['states'] or 0:,}", f"{row['seconds']:.2f}"]
        for row in jobs
    ]
    print_section("slowest jobs", [*columns, "states", "seconds"], rows)


# ---- sweeps of networks --------------------------------------------------------------------------


def print_network_report(summary: Row) -> None:
    """Print the sections for a sweep of a Python model over combinations of its parameters."""
    combinations = summary["combinations"]
    # The columns that identify a combination: its parameters ("label"), and its network assumptions
    # ("world") if the sweep set them.
    names = ["label", "world"] if any(row["world"] for row in combinations) else ["label"]
    properties = sorted({row["property"] for row in summary["verdicts"]})
    print_combinations(summary, names, properties)
    print_parameters(summary, properties)
    print_rates(summary["rates"], names)
    print_network_causes(summary, names)
    print_slowest(summary["slowest"], names)


def print_combinations(summary: Row, names: list[str], properties: list[str]) -> None:
    """Print the verdicts of each combination. If not all fit, failing ones come first.

    A combination is one choice of the model's parameters, and its "number" links it to its
    verdicts. `names` are the columns that identify it. Each of `properties` gets a column.
    """
    verdicts = {(row["number"], row["property"]): row for row in summary["verdicts"]}
    combinations = summary["combinations"]
    if len(combinations) > MAX_PRINTED_ROWS:
        failing = {row["number"] for row in summary["verdicts"] if row["verdict"] in FAILING}
        # Failing combinations first, and those in which everything holds last.
        combinations = sorted(
            combinations, key=lambda row: (row["number"] not in failing, row["outcome"] == "holds")
        )
    rows = [
        [
            *text_cells(row, names),
            format_states(row),
            *(format_verdict(verdicts.get((row["number"], name)), row) for name in properties),
        ]
        for row in combinations
    ]
    # "asked" holds the inputs of the sweep, and its "network" names the model.
    title = f"verdicts of {summary['asked'].get('network') or 'the network'} (steps of the trace)"
    if any(row["states"] and not row["complete"] for row in combinations):
        title += "; + not all states were explored"
    print_section(title, [*names, "states", *properties], rows)
    print_fault_models(combinations, names)


def format_states(combination: Row) -> str:
    """Format the number of states, with "+" if the exploration was incomplete."""
    if combination["outcome"] == "error":
        return "error"
    count = f"{combination['states'] or 0:,}"
    return count if combination["complete"] else f"{count}+"


def print_fault_models(combinations: list[Row], names: list[str]) -> None:
    """Print the faults that all combinations assumed, then those in which they differ.

    A combination is one choice of the model's parameters, identified by the columns `names`. Its
    "fault_model" is a list of phrases, or None if it is unknown.
    """
    known = [row for row in combinations if row["fault_model"] is not None]
    counts = Counter(phrase for row in known for phrase in row["fault_model"])
    common = [phrase for phrase, count in counts.items() if count == len(known)]
    if common:
        report.prose(f"fault model: {'; '.join(common)}")
    if len(common) < len(counts):
        others = ("; ".join(p for p in row["fault_model"] if p not in common) for row in known)
        rows = [[*text_cells(row, names), text] for row, text in zip(known, others, strict=True)]
        print_section(
            "fault model by combination", [*names, "also assumes" if common else "assumes"], rows
        )


def format_verdict(row: Row | None, combination: Row) -> str:
    """Format a verdict with the length of its trace, or with what limits its meaning.

    `row` is the result of one property for one `combination` of parameters. "bounded" means that
    the verdict covers only the states within the model's bounds.
    """
    if row is None:
        return ""
    status = display_status(str(row["verdict"]))
    if row["length"] is not None:
        return f"{status} ({row['length']})"
    notes = ["bounded"] if combination["bounded"] else []
    # A property that holds has a reason ("why") only if it holds vacuously.
    if row["verdict"] == "holds" and row["why"]:
        notes.append("vacuous")
    return f"{status} ({', '.join(notes)})" if notes else status


def print_parameters(summary: Row, properties: list[str]) -> None:
    """Print a table for each varied parameter, unless it would repeat the combinations.

    A row is one value of the parameter. For each property, it counts the failing combinations among
    those with that value.
    """
    axes: dict[str, Counter[str]] = {}  # by parameter: the number of combinations per value
    for row in summary["combinations"]:
        # The network assumptions ("world") count as one more parameter.
        for name, value in {**row["params"], "--world": row["world"]}.items():
            if value is not None and row["outcome"] != "error":
                axes.setdefault(name, Counter())[value] += 1
    counts = {(r["parameter"], r["value"], r["property"]): r for r in summary["parameters"]}
    for name, values in axes.items():
        # The parameter must have several values, and some value must occur more than once.
        if properties and 1 < len(values) < values.total():
            rows = [
                [
                    value,
                    f"{total:,}",
                    *(format_failures(counts.get((name, value, p))) for p in properties),
                ]
                for value, total in values.items()
            ]
            title = f"failing combinations by {name} (shortest trace); ? undecided"
            print_section(title, [f"{name}=", "combinations", *properties], rows)


def format_failures(row: Row | None) -> str:
    """Format as "3 (4), 2?": failing combinations (shortest trace), undecided ones."""
    if row is None:
        return "–"
    shortest = "" if row["shortest"] is None else f" ({row['shortest']})"
    undecided = f", {row['undecided']:,}?" if row["undecided"] else ""
    return f"{row['violated']:,}{shortest}{undecided}"


def print_network_causes(summary: Row, names: list[str]) -> None:
    """Print each distinct cause of a violation, and the command that replays its shortest trace.

    Each cause names a property and the part of it that failed ("conjunct"), and counts the
    combinations of parameters that show it ("questions"). `names` are the columns that identify the
    combination with the shortest trace.
    """
    causes = summary["causes"]
    if not causes:
        if any(row["verdict"] == "violated" for row in summary["verdicts"]):
            report.say("\nthis folder stores no traces; repeat the sweep to get them")
        return
    report.say("\nthe shortest trace of each distinct cause:")
    for row in causes[:MAX_PRINTED_ROWS]:
        combination = ", ".join(filter(None, text_cells(row, names))) or "the default parameters"
        # Print the name only once if the failed part is the whole property.
        report.prose(": ".join(dict.fromkeys([row["property"], row["conjunct"]])))
        report.say(
            f"    in {row['questions']:,} of {summary['explored']:,} combinations;"
            f" length {row['length']} with {combination}\n    {replay_command(row)}"
        )
    print_omitted(len(causes))


def replay_command(cause: Row) -> str:
    """Return the command that replays a trace. A model from a notebook has no file to name."""
    # "place" is where the model is defined. Without a file, it is just the model's name.
    model = "FILE.py" if cause["place"] == cause["network"] else cause["place"]
    return shlex.join(["roamcheck", "replay", cause["trace"], "--model", model])


# ---- sweeps of scenarios -------------------------------------------------------------------------


def print_scenario_report(summary: Row) -> None:
    """Print the sections for a sweep of TOML scenarios of the published protocols."""
    names = ["protocol", "readings", "radio"]
    print_verdicts(summary["verdicts"])
    print_rates(summary["rates"], names)
    print_causes(summary["causes"])
    print_slowest(summary["slowest"], ["scenario", *names])
    # Per protocol: how many pseudocode lines were executed, of how many, and which never were.
    rows = [
        [
            *text_cells(row, ["protocol", "passed", "lines"]),
            format_line_ranges(row["never"]) or "none",
        ]
        for row in summary["coverage"]
    ]
    columns = ["protocol", "covered", "total", "not covered"]
    print_section("coverage of the papers' pseudocode lines", columns, rows)


def print_verdicts(verdicts: list[Row]) -> None:
    """Print how many jobs violate each property, and the shortest counterexample.

    There is a table for each set of assumptions, with the protocols as columns.  The columns of a
    sweep of one protocol are its readings and radios.
    """
    is_single_protocol = len({row["protocol"] for row in verdicts}) == 1
    across = ("readings", "radio") if is_single_protocol else ("protocol",)
    shared = [name for name in HEADING_PREFIXES if name not in across]
    # The settings in `across` label a table's columns. Those in `shared` are the same throughout a
    # table, and their values are the keys here.
    tables: dict[tuple[str, ...], list[Row]] = {}
    for row in verdicts:
        tables.setdefault(tuple(row[name] for name in shared), []).append(row)
    for values, rows in tables.items():
        heading = ", ".join(
            HEADING_PREFIXES[name] + value for name, value in zip(shared, values, strict=True)
        )
        report.say(f"\n{heading}:\nviolated of explored jobs (shortest); ? undecided")
        # By (property, column): the rows that one cell sums up.
        cells: dict[tuple[str, tuple[str, ...]], list[Row]] = {}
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


def format_verdict_cell(rows: list[Row]) -> str:
    """Format as "3 of 57 (4), 2?": violated of applicable jobs (shortest trace), undecided.

    Each of `rows` has the counts for one property in one group of jobs. A dash means that the
    property applies to none of the jobs.
    """
    applicable = sum(row["jobs"] - row["not_applicable"] for row in rows)
    violated = sum(row["violated"] for row in rows)
    if not applicable:
        return "–"
    undecided = sum(row["undecided"] for row in rows)
    shortest = min((row["shortest"] for row in rows if row["shortest"] is not None), default=None)
    text = f"{violated:,} of {applicable:,}" + (f" ({shortest})" if shortest is not None else "")
    return f"{text}, {undecided:,}?" if undecided else text


def print_causes(causes: list[Row]) -> None:
    """Print the distinct causes of violations, each with its shortest trace.

    A cause groups the violations that agree in protocol, property, failed condition and executed
    pseudocode lines. "questions" counts the configurations that show it. "trace" is the path of its
    trace file, or None if none was saved.
    """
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
    numbers: dict[tuple[str, str], set[int]] = {}  # line numbers by (paper, algorithm)
    for line in lines:
        source, algorithm, ranges = re.fullmatch(r"(\S+) (Alg\. \d+) l\.(.*)", line).groups()  # type: ignore[union-attr]
        for first, last in re.findall(r"(\d+)(?:–(\d+))?", ranges):
            numbers.setdefault((source, algorithm), set()).update(
                range(int(first), int(last or first) + 1)
            )
    return describe(
        tuple(Lines(*listing, tuple(sorted(values))) for listing, values in numbers.items())
    )
