"""The terminal output of `roamcheck report`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from roamcheck.app import report
from roamcheck.checker.core.support.text import (
    GAP,
    INDENT,
    escape_controls,
    format_table,
    plural,
    shell_command,
    text_width,
    wrap_words,
)
from roamcheck.checker.core.wording.display import display_heading
from roamcheck.checker.pubsub.coverage.line_tags import describe, parse_citations
from roamcheck.checker.sweeps.plans.assumptions import in_words
from roamcheck.checker.sweeps.report import (
    changes,
    hunt_overview,
    matrix,
    overview,
    probabilities,
    scopes,
)
from roamcheck.checker.sweeps.report.overview import Counts, Row

from .papers.paired_costs import print_costs

if TYPE_CHECKING:
    from roamcheck.checker.sweeps.plans.hunts.verdict import HuntsVerdict
    from roamcheck.checker.sweeps.report.verdict import SweepVerdict
    from roamcheck.checker.sweeps.schema import JobRow
    from roamcheck.checker.sweeps.stores.store import Store

MAX_PRINTED_ROWS = 20  # the JSON output and the trace files are complete
MAX_PRINTED_CAUSES = 10
MAX_WIDTH = 80
DETAIL = " " * 6  # deeper than the continuation of the line above


def print_report(location: str, summary: Row, has_verdict: bool = False) -> None:
    """Print every section of the report, beginning with the result.

    `summary` holds the aggregated results of the sweep in the folder `location`. Its "questions" is
    the number of configurations planned. Only the sweep of a Python model has "combinations" of
    parameters. Any other is a sweep of scenarios, unless it has "probabilities", "hunts" or
    "scopes".
    """
    print_result(summary, has_verdict)
    if "table" in summary:
        print_matrix(summary["table"])
        print_matrix_traces(summary["table"]["traces"])
        print_suspicions(summary.get("suspicions", ()))
    elif "hunts" in summary:
        print_hunt_report(summary)
    elif "scopes" in summary:
        print_scope_report(location, summary)
    else:
        print_sweep_report(location, summary)
    written = [f"figure {path}" for path in summary["figures"]]
    if summary["html"]:
        written.append(f"page {summary['html']}")
    if written:
        report.say("\n".join(["", *written]))


def print_result(summary: Row, has_verdict: bool) -> None:
    """Print the opening sentences. If a verdict follows, the warnings are left to that."""
    hunts = summary.get("hunts", ()) if has_verdict else ()
    deferred = {text for hunt in hunts for text in hunt_overview.warning_sentences(hunt)}
    for sentence in summary["result"]:
        if sentence not in deferred:
            print_text(sentence)


def print_verdict(verdict: SweepVerdict | HuntsVerdict, is_quiet: bool) -> None:
    """Print the answer to --strict and --accept. `is_quiet` keeps standard output for JSON."""
    for notice in verdict.notices:
        report.warn(f"warning: {notice.shown}")
    for line in () if is_quiet else verdict.lines():
        # An indented line may be an option, which could not be pasted if it were wrapped.
        (report.say if line.startswith(" ") else print_text)(line)


def print_sweep_report(location: str, summary: Row) -> None:
    if summary["explored"] < summary["questions"]:
        print_resume_hint(location)
    if "probabilities" in summary:
        print_probabilities(summary["probabilities"])
        print_slowest(summary["slowest"], ["label", "scenario", "protocol", "world", "loss"])
    elif summary["explored"]:
        (print_network_report if "combinations" in summary else print_scenario_report)(summary)
    print_totals(summary["totals"])


def print_resume_hint(location: str) -> None:
    report.say(
        f"To continue, repeat the sweep command with --resume --out {shell_command(location)}"
    )


def page_width() -> int:
    return min(text_width(), MAX_WIDTH)


def print_text(text: str, indent: str = "") -> None:
    """Print a paragraph that may contain a user's text."""
    for line in wrap_words(indent + escape_controls(text), page_width(), indent + "  "):
        report.say(line)


def print_title(title: str) -> None:
    report.say("")
    print_text(f"{title}:")


def print_table(columns: Sequence[str], rows: Sequence[Sequence[str]], keys: int = 1) -> None:
    """Print a table, in several parts if it is too wide. Each repeats the first `keys` columns."""
    widths = [max(map(len, cells)) + GAP for cells in zip(columns, *rows, strict=True)]
    parts = [[*range(keys)]]
    for index in range(keys, len(columns)):
        needed = sum(widths[i] for i in (*parts[-1], index)) - GAP
        # A column of prose wraps instead.
        is_prose = index == len(columns) - 1 and widths[index] > page_width() // 2
        if needed > page_width() and len(parts[-1]) > keys and not is_prose:
            parts.append([*range(keys)])
        parts[-1].append(index)
    for part in parts:
        if part is not parts[0]:
            report.say("")
        header, *body = ([row[i] for i in part] for row in (columns, *rows))
        for line in format_table(header, body, page_width()):
            report.say(line)


def print_section(
    title: str, columns: Sequence[str], rows: Sequence[Sequence[str]], keys: int = 1
) -> None:
    """Print a title and the first rows of a table, or nothing if it is empty."""
    if rows:
        print_title(title)
        headings = ["parameters" if name == "label" else name for name in columns]
        print_table(headings, rows[:MAX_PRINTED_ROWS], keys)
        print_omitted(len(rows))


def print_omitted(total: int, shown: int = MAX_PRINTED_ROWS) -> None:
    """Say how many of a table's `total` rows were cut off, if any."""
    if total > shown:
        report.say(f"and {total - shown:,} more; --json has all")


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
    print_section("work done", ["jobs", "outcome", "number", "states", "runs", "seconds"], rows)


def print_counts(title: str, cells: dict[str, Counts]) -> None:
    """Print how many configurations of one group have each verdict, by property."""
    print_title(title)
    holding = [name for name, counts in cells.items() if counts.status == "holds"]
    listed = {n: c for n, c in cells.items() if c.status not in ("holds", "not applicable")}
    columns = ["property", "violated", "undecided", "error", "holds", "shortest trace"]
    rows = [
        [
            name,
            *(f"{n:,}" for n in (counts.violated, counts.undecided, counts.errors)),
            "" if counts.unlisted else f"{counts.holds:,}",
            "" if counts.shortest is None else plural(counts.shortest, "step"),
        ]
        for name, counts in listed.items()
    ]
    print_table(columns, rows)
    if holding:
        print_text(f"holds wherever it applies: {', '.join(holding)}")
    if not rows and not holding:
        report.say("no property applies")


def print_rates(summary: Row) -> None:
    """Print the fraction of random searches that violated each property."""
    rates = overview.violation_rates(summary)
    if summary["rates"] and not rates:
        report.say("\nno random search found a violation")
    groups: dict[str, list[list[str]]] = {}
    for row in rates[:MAX_PRINTED_ROWS]:
        groups.setdefault(row["group"], []).append(
            [
                row["property"],
                f"{row['violated']:,} of {row['searches']:,}",
                f"{row['rate']:.0%}",
                f"{row['low']:.0%}–{row['high']:.0%}",
            ]
        )
    for group, rows in groups.items():
        columns = ["property", "found a violation", "rate", "95% interval"]
        print_section(f"random searches of {group}", columns, rows)
    print_omitted(len(rates))


def print_slowest(jobs: list[Row], names: Sequence[str]) -> None:
    """Print the states and time of each job. `names` are the columns that identify a job."""
    rows = []
    for row in jobs:
        search = "" if row["seed"] is None else f"{row['engine']} seed {row['seed']}"
        job = ", ".join(filter(None, [*text_cells(row, names), search]))
        rows.append([f"{row['seconds']:.2f}", f"{row['states'] or 0:,}", job])
    print_section("slowest jobs", ["seconds", "states", "job"], rows)


def print_probabilities(rows: Sequence[JobRow]) -> None:
    """Print the probabilities of each property. `rows` are those of the sweep's jobs."""
    for title, columns, cells in probabilities.tables(rows):
        print_section(title, columns, cells, keys=len(columns))
    report.say("")
    for note in probabilities.notes(rows):
        print_text(note)


# ---- sweeps of networks --------------------------------------------------------------------------


def print_network_report(summary: Row) -> None:
    """Print the sections for a sweep of a Python model over combinations of its parameters."""
    combinations = summary["combinations"]
    # The columns that identify a combination: its parameters ("label"), and its network assumptions
    # ("world") if the sweep set them.
    names = ["label", "world"] if any(row["world"] for row in combinations) else ["label"]
    print_combinations(summary, names)
    print_parameters(summary)
    print_rates(summary)
    print_network_causes(summary)
    print_suspicions(summary["suspicions"])
    print_slowest(summary["slowest"], names)


def print_combinations(summary: Row, names: list[str]) -> None:
    """Print the verdicts of each combination. If not all fit, failing ones come first.

    A combination is one choice of the model's parameters. `names` are the columns that identify it.
    """
    properties, table = overview.combination_table(summary, MAX_PRINTED_ROWS)
    rows = [[*text_cells(combination, names), *cells] for combination, cells in table]
    # "asked" holds the inputs of the sweep, and its "network" names the model.
    title = f"verdicts of {summary['asked'].get('network') or 'the network'}"
    print_section(title, [*names, "states", *properties], rows, keys=len(names))
    print_fault_models([combination for combination, _ in table], names)


def print_fault_models(combinations: Sequence[Row], names: list[str]) -> None:
    """Print the faults that all combinations assumed, then those in which they differ.

    A combination is one choice of the model's parameters, identified by the columns `names`. Its
    "fault_model" is a list of phrases, or None if it is unknown.
    """
    known = [row for row in combinations if row["fault_model"] is not None]
    worded = [[*in_words(row["fault_model"])] for row in known]
    counts = Counter(phrase for phrases in worded for phrase in phrases)
    common = [phrase for phrase, count in counts.items() if count == len(known)]
    if common:
        print_text(f"assumes: {'; '.join(common)}")
    if len(common) < len(counts):
        others = ("; ".join(p for p in phrases if p not in common) for phrases in worded)
        rows = [[*text_cells(row, names), text] for row, text in zip(known, others, strict=True)]
        print_section(
            "assumptions by combination", [*names, "also assumes" if common else "assumes"], rows
        )


def print_parameters(summary: Row) -> None:
    """Print a table for each varied parameter, unless it would repeat the combinations."""
    combinations = len(summary["combinations"])
    for name, values in overview.counts_by_parameter(summary).items():
        # The parameter must have several values, and some value must occur more than once.
        if summary["verdicts"] and 1 < len(values) < combinations:
            properties = [*next(iter(values.values()))]
            rows = [[value, *map(str, cells.values())] for value, cells in values.items()]
            print_section(f"combinations by {name}", [f"{name}=", *properties], rows)


def print_suspicions(suspicions: Sequence[Row]) -> None:
    if suspicions:
        print_title("suspicions, each with the search that saves its trace")
    for row in suspicions[:MAX_PRINTED_ROWS]:
        print_text(f"{row['property']} with {overview.combination_name(row)}: {row['why']}")
        report.say(INDENT + escape_controls(row["command"]))
    print_omitted(len(suspicions))


def print_network_causes(summary: Row) -> None:
    """Print each distinct cause of a violation, and the command that replays its shortest trace.

    Each cause names a property and the part of it that failed ("conjunct"), and counts the
    combinations of parameters that show it ("questions").
    """
    causes = summary["causes"]
    if not causes:
        if any(row["verdict"] == "violated" for row in summary["verdicts"]):
            report.say("\nthis folder stores no traces; repeat the sweep to get them")
        return
    print_title("the shortest trace of each distinct cause")
    for row in causes[:MAX_PRINTED_ROWS]:
        # Print the name only once if the failed part is the whole property.
        print_text(": ".join(dict.fromkeys([row["property"], row["conjunct"]])))
        print_text(
            f"in {row['questions']:,} of {plural(summary['explored'], 'combination')};"
            f" {plural(row['length'], 'step')} with {overview.combination_name(row)}",
            INDENT,
        )
        report.say(INDENT + escape_controls(overview.replay_command(row)))
    print_omitted(len(causes))


# ---- several models ------------------------------------------------------------------------------


def print_matrix(table: Row) -> None:
    """Print one column after another, since 80 characters have no room for them side by side."""
    models = [*matrix.rows_of(table)]
    for index, column in enumerate(table["columns"]):
        print_title(column)
        print_table(
            ["model", "result"], [[name, cell_text(cells[index])] for name, cells in models]
        )
    for plot in matrix.cost_plots(table):
        sizes = next(iter(plot.curves.values()))
        rows = [[name, *(f"{c[n]:.1f}" for n in sizes)] for name, c in plot.curves.items()]
        title = f"{plot.title}, with {'; '.join(plot.columns)}"
        print_section(title, [plot.unit, *map(str, sizes)], rows)
    report.say("")
    for note in matrix.notes(table):
        print_text(note)


def cell_text(cell: Row | None) -> str:
    if cell is None:
        return "not run"
    failures = ", ".join(matrix.failures(cell).values())
    return "; ".join(filter(None, [failures, *matrix.remarks(cell)]))


def print_matrix_traces(traces: Sequence[Row]) -> None:
    if traces:
        print_title("the shortest trace of each failure")
    for row in traces[:MAX_PRINTED_ROWS]:
        print_text(matrix.trace_title(row))
        report.say(INDENT + escape_controls(overview.replay_command(row)))
    print_omitted(len(traces))


# ---- sweeps of scenarios -------------------------------------------------------------------------


def print_scenario_report(summary: Row) -> None:
    """Print the sections for a sweep of TOML scenarios."""
    if summary["comparison"]:
        print_comparison(summary)
    for group, cells in overview.heat_map(summary).items():
        print_counts(f"configurations of {', '.join(group)}", cells)
    if shared := overview.shared_settings(summary):
        report.say("")
        print_text(f"in every configuration: {shared}")
    print_rates(summary)
    print_causes(summary["causes"])
    print_slowest(summary["slowest"], ["scenario", "protocol", "readings", "radio"])
    # Per protocol: how many pseudocode lines were executed, of how many, and which never were.
    rows = [
        [
            *text_cells(row, ["protocol", "passed", "lines"]),
            describe(parse_citations(row["never"])) or "none",
        ]
        for row in summary["coverage"]
    ]
    columns = ["protocol", "covered", "total", "not covered"]
    print_section("coverage of the papers' pseudocode lines", columns, rows)


def print_comparison(summary: Row) -> None:
    """Print the configurations in which the second protocol differs from the first."""
    for change, _, title, entries in changes.change_lists(summary):
        if not entries or change == "both_violate":
            continue
        print_title(f"{title}, in {plural(len(entries), 'configuration')}")
        explained = changes.explanations(summary, change)
        for entry in entries[:MAX_PRINTED_ROWS]:
            print_text(f"{entry.name}: {entry.properties}", "  ")
            if row := explained.get(entry.key):
                if row["description"]:
                    print_text(row["description"], DETAIL)
                steps = plural(row["length"], "step")
                print_text(f"Fails in {steps}: {row['conjunct']}", DETAIL)
                report.say(DETAIL + escape_controls(overview.replay_command(row)))
        print_omitted(len(entries))


def print_causes(causes: list[Row]) -> None:
    """Print the distinct causes of violations, each with its shortest trace.

    A cause groups the violations that agree in protocol, property, failed condition and executed
    pseudocode lines. "questions" counts the configurations that show it. "trace" is the path of its
    trace file.
    """
    if not causes:
        return
    print_title(f"{plural(len(causes), 'distinct cause')}; `roamcheck replay FILE` shows a trace")
    for row in overview.varied_first(causes)[:MAX_PRINTED_CAUSES]:
        print_text(f"{row['protocol']} violates {row['property']}")
        print_text(f"fails: {row['conjunct']}", INDENT)
        print_text(
            f"in {plural(row['questions'], 'configuration')};"
            f" {plural(row['length'], 'step')} in {row['scenario']}",
            INDENT,
        )
        if row["cause_lines"]:
            print_text(f"runs {describe(parse_citations(row['cause_lines']))}", INDENT)
        is_variant = "variant" in row  # whose trace needs an option to replay
        report.say(
            INDENT + escape_controls(overview.replay_command(row) if is_variant else row["trace"])
        )
        if "+" in row["protocol"]:
            print_text(f"to replay it, add --protocol {row['variant'] or 'FILE.py'}", INDENT)
    print_omitted(len(causes), MAX_PRINTED_CAUSES)


# ---- scopes --------------------------------------------------------------------------------------


def print_scope_report(location: str, summary: Row) -> None:
    if any(row["status"] == "not run" for row in summary["scopes"]):
        print_resume_hint(location)
    for entry, own in scopes.by_configuration(summary):
        print_title(f"scopes of {entry['label']}")
        print_table(scopes.COLUMNS, [*map(scopes.cells, own)])
        for remark in scopes.remarks(own):
            print_text(remark)
        for verdict, where, properties in scopes.verdict_groups(own):
            print_text(f"{verdict} in {where}:")
            print_text(properties, INDENT)
        for cause in summary["causes"]:
            if cause["label"] == entry["label"]:
                print_text(f"cause: {hunt_overview.cause_title(cause)}")
                print_text(scopes.cause_extent(cause), INDENT)
                if cause["scenario_file"] or cause["trace"]:
                    report.say(INDENT + escape_controls(hunt_overview.cause_command(cause)))
        report.say("asked for:")
        for line in map(display_heading, entry["bounds"]):
            print_text(line, INDENT)
    report.say("")
    print_text(scopes.legend(summary))


# ---- hunts ---------------------------------------------------------------------------------------


def print_hunt_tables(store: Store) -> None:
    """Print the result and the names of the causes, as `sweep` does at the end of a hunt."""
    from roamcheck.checker.sweeps.report.summary import hunt_summary

    with report.status() as set_status:
        summary = hunt_summary(store, set_status, is_brief=True)
    print_result(summary, has_verdict=True)
    if "table" in summary:
        print_matrix(summary["table"])
        return
    for hunt, causes in hunt_overview.causes_by_hunt(summary):
        for group in hunt_overview.cause_groups(hunt, causes):
            print_cause_names(group.title, group.causes)
    report.say("")


def print_cause_names(title: str, causes: Sequence[Row]) -> None:
    rows = [[f"{row['shrunk']:,}", hunt_overview.cause_title(row)] for row in causes]
    print_section(title, ["shrunk", "cause"], rows)


def print_cause_details(title: str, causes: Sequence[Row]) -> None:
    print_title(title)
    for cause in causes[:MAX_PRINTED_ROWS]:
        print_text(hunt_overview.cause_title(cause))
        print_text(hunt_overview.cause_extent(cause), INDENT)
        report.say(INDENT + escape_controls(hunt_overview.cause_command(cause)))
    print_omitted(len(causes))


def print_hunt_report(summary: Row) -> None:
    for hunt, causes in hunt_overview.causes_by_hunt(summary):
        for blame, title, group in hunt_overview.cause_groups(hunt, causes):
            (print_cause_names if blame == "inherited" else print_cause_details)(title, group)
    for hunt in summary["hunts"]:
        if hunt["cost"]:
            print_title(f"costs of {hunt['label']} against {hunt['base_label']}")
            print_costs(hunt["cost"])
    if evidence := [*hunt_overview.stopping_sentences(summary)]:
        print_title("when to stop")
        for text in (*evidence, hunt_overview.SHRUNK_NOTE):
            print_text(text)
    for title, columns, rows, note in hunt_overview.tables(summary):
        print_section(title, columns, rows)
        if note:
            print_text(note)
    print_title("bounds")
    for line in hunt_overview.bounds(summary):
        print_text(line)
