"""`roamcheck report DIR`: summarize the results of a sweep."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from roamcheck.app import report
from roamcheck.app.figures import draw_sweep_figures
from roamcheck.app.flags import flags_of
from roamcheck.app.options import (
    common_options,
    refuse,
    reject_options,
    warn_unused,
)
from roamcheck.app.sweep_options import (
    NO_SPARK,
    local_folder,
    require_extra,
    spark_options,
    spark_properties,
)
from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.core.networks.loading import split_target
from roamcheck.checker.core.storage.files import (
    require_writable_file,
    write_text,
)
from roamcheck.checker.core.support.interrupts import defer_interrupts
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.core.verdicts.gate import Gate
from roamcheck.checker.pubsub.coverage.line_coverage import printed_lines
from roamcheck.checker.questions.sweeps import Sweep
from roamcheck.checker.sweeps.stores.locations import parse_location
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.notices import Code
from roamcheck.spec.protocols import KNOWN_PROTOCOLS

if TYPE_CHECKING:
    from roamcheck.checker.sweeps.plans.hunts.verdict import HuntsVerdict
    from roamcheck.checker.sweeps.report.verdict import SweepVerdict

REMOTE_TRACES = "roamcheck-traces"  # for a sweep that is not on this machine
SESSION_DEFAULTS = {
    # The tallies are small, so a task should not open a file for each of 200 partitions.
    "spark.shuffle.sort.bypassMergeThreshold": "0",
    # Given more than 32 files, Spark would run a task for each just to find its size.
    "spark.sql.sources.parallelPartitionDiscovery.threshold": "1000000",
    # A batch of the default 4,096 rows can hold more traces than fit into the heap.
    "spark.sql.parquet.columnarReaderBatchSize": "512",
}


@click.command("report", epilog="Example: roamcheck report sweep.d --html report.html")
@click.argument("folder", metavar="DIR")
@spark_options
@flags_of(Sweep, "strict", "accept")
@click.option(
    "--traces",
    metavar="DIR",
    help="Write the shortest trace of each cause, and of each fixed or broken configuration, to"
    " DIR (default: traces in the sweep's folder,"
    f" or {REMOTE_TRACES} if that is on a cluster).",
)
@click.option("--figures", metavar="DIR", help="Draw figures into DIR, as SVG and PNG.")
@click.option("--html", metavar="FILE", help="Write the report as one self-contained page.")
@click.option(
    "--model",
    metavar="FILE.py",
    multiple=True,
    help="The Python model or variant that was swept. --html runs it to draw its traces. Repeat it"
    " for each file of a table.",
)
@common_options
def sweep_report(
    folder: str,
    traces: str | None,
    figures: str | None,
    html: str | None,
    model: tuple[str, ...],
    json_to: str | None,
    master: str | None,
    conf: tuple[str, ...],
    strict: bool,
    accept: tuple[str, ...],
) -> None:
    """Summarize the sweep in DIR, a path or a URI.

    Prints the result, verdicts, violation rates of the random searches, distinct causes with their
    shortest traces, and the slowest jobs. Verdicts of a network are grouped by parameter. For
    scenarios, it adds pseudocode coverage and, with two protocols, what the second fixed and broke.
    For a sweep with --loss, it prints the probabilities instead. For a hunt, it prints the causes,
    when each was found, the failing seeds by property and size, and the lines that no seed reached.
    For scopes, it prints which are closed, the verdicts in each, and the causes. For
    deviations, it repeats the verdict.

    A folder on this machine is read without Spark, unless --master or --conf is given.

    Exit code: 0 success, 2 bad input, 3 Spark failed, 130 interrupted. With --strict, it is that of
    `sweep --strict`.
    """
    lines = report.JsonLines(json_to)
    if html is None:
        warn_unused(["model"], "without --html")
    try:
        gate = Gate.of(bool(strict), accept)
        require_extra(folder, on_spark=needs_spark(folder, master, conf))
        default_traces = inspect_location(folder)
        if traces is None and not lines.quiet:
            traces = default_traces
        trace_folder = local_folder("--traces", traces)
        figure_folder = local_folder("--figures", figures)
        if html is not None:
            require_writable_file(Path(html))
        from .sweep_tables import print_report, print_verdict  # needs pyarrow

        summary, verdict = run_queries(folder, master, spark_properties(master, conf), gate)
        code = verdict.exit_code if verdict and strict else ExitCode.HOLDS
        if verdict:
            summary |= verdict.to_json() | {"exit_code": int(code), "reasons": verdict.reasons}
        if "conclusion" in summary:
            from .sweep_deviations import print_deviations

            why = "does not apply to a sweep of deviations, which has saved its traces"
            reject_options(["traces", "figures", "html"], why)
            print_deviations(folder, summary, lines)
            if verdict:
                print_verdict(verdict, lines.quiet)
            sys.exit(code)
        if "probabilities" in summary:
            why = "does not apply to a sweep of probabilities, which has only tables"
            reject_options(["traces", "figures", "model"], why)
        if "scopes" in summary:
            reject_options(["figures"], "does not apply to a sweep of scopes, which has no plots")
        if "hunts" in summary or "scopes" in summary:
            save_scenarios(summary["causes"], trace_folder)
        of_cells = summary["table"]["traces"] if "table" in summary else ()
        traced = [*summary["causes"], *summary.get("changes", ()), *of_cells]
        texts = save_traces(traced, trace_folder)
        obstacle = None if html is None else write_page(Path(html), folder, summary, texts, model)
        paths = [] if figure_folder is None else draw_sweep_figures(figure_folder, summary)
        summary["figures"] = [*map(str, paths)]
        summary["html"] = html
        lines.add(summary)
        lines.close()
    except SparkJobError as error:
        report.warn(f"error: {error}")
        sys.exit(ExitCode.UNDECIDED)
    except RoamcheckError as error:
        sys.exit(refuse(error))
    if not lines.quiet:
        print_report(folder, summary, has_verdict=verdict is not None)
    if obstacle:
        report.warn(f"note: the page lists a trace instead of drawing it: {obstacle}")
    for row in summary["errors"]:
        # Name a failed job by its parameters or else its origin, without repeating that prefix.
        place = row.get("label") or row["place"]
        if "hunts" in summary:
            place += f", seed {row['seed']}"
        report.warn(f"error: {place}: {row['error'].removeprefix(f'{place}: ')}")
    if verdict:
        print_verdict(verdict, lines.quiet)
    sys.exit(code)


def needs_spark(folder: str, master: str | None, conf: Collection[str]) -> bool:
    # Arrow reads a local folder many times faster than a Spark session on the same machine.
    is_local = isinstance(parse_location(folder), Path)
    return master != NO_SPARK and bool(master or conf or not is_local)


def inspect_location(folder: str) -> str:
    """Reject a local folder without a sweep before Spark starts; return the default --traces."""
    from roamcheck.checker.sweeps.report.migration import sweep_manifest
    from roamcheck.checker.sweeps.stores.storage import LocalStore

    # A URI on a cluster is not inspected here, and its traces go to a local folder.
    if not isinstance(location := parse_location(folder), Path):
        return REMOTE_TRACES
    sweep_manifest(LocalStore(location))  # called only to raise FileError if there is no sweep
    return f"{folder}/traces"


def run_queries(
    folder: str, master: str | None, properties: dict[str, str], gate: Gate
) -> tuple[dict[str, Any], SweepVerdict | HuntsVerdict | None]:
    """Open the sweep in `folder`, and return its summary, and its verdict if `gate` asks for one.

    `master` is the Spark master URL, or "none" to run without Spark. `properties` configure the
    Spark session.
    """
    from roamcheck.checker.cluster.session import spark_session
    from roamcheck.checker.sweeps.plans.sweep import SCENARIOS
    from roamcheck.checker.sweeps.report.migration import open_sweep, sweep_manifest
    from roamcheck.checker.sweeps.report.summary import expect_hunt_summary, summarize
    from roamcheck.checker.sweeps.report.verdict import SweepVerdict, judge_sweep
    from roamcheck.checker.sweeps.stores.store import DEVIATIONS, HUNT, SCOPES

    with (
        report.status() as set_status,
        defer_interrupts(),
        (
            spark_session(master, properties, "roamcheck report", defaults=SESSION_DEFAULTS)
            if needs_spark(folder, master, properties)
            else nullcontext()
        ) as session,
    ):
        set_status("reading the files")
        with open_sweep(folder, session) as store:
            manifest = sweep_manifest(store)
            if manifest["kind"] == HUNT:
                expect_hunt_summary(store)
            is_asked = gate != Gate()
            # Judging reads the rows again. Scopes need it, as one may refute another's warning.
            verdict = judge_sweep(store, gate) if is_asked or manifest["kind"] == SCOPES else None
            if manifest["kind"] == DEVIATIONS:
                from .sweep_deviations import summarize_deviations

                return summarize_deviations(store, manifest["asked"]), verdict
            passing = verdict.passing if isinstance(verdict, SweepVerdict) else ()
            summary = summarize(store, known_lines, set_status, passing)
            if is_asked:
                return summary, verdict
            # Unasked, a report only counts warnings. But this one means that a pass is not about
            # the protocol that failed.
            if manifest["kind"] == SCENARIOS and any(
                row["holds_not_strict"] for row in summary["outcomes"]
            ):
                for notice in judge_sweep(store, gate).notices:
                    if notice.code is Code.OTHER_PROTOCOL:
                        summary["result"].append(f"warning: {notice.shown}")
            return summary, None


def known_lines(protocol: str) -> Collection[str]:
    """Return the pseudocode lines of a bundled protocol. A report does not load a variant."""
    return printed_lines(protocol) if protocol in KNOWN_PROTOCOLS else ()


def write_page(
    path: Path, folder: str, summary: dict[str, Any], texts: dict[str, str], models: Sequence[str]
) -> str | None:
    """Write the page, given each trace's text by its name. Return why one did not replay, if so."""
    from roamcheck.app.pages.hunt_page import render_hunt
    from roamcheck.app.pages.sweep_causes import Traces
    from roamcheck.app.pages.sweep_matrix import render_matrix
    from roamcheck.app.pages.sweep_page import render_sweep
    from roamcheck.app.pages.sweep_scopes import render_scopes

    model = models[-1] if models else None
    is_hunt = "hunts" in summary
    rows = summary["asked"].get("configurations") or summary.get("outcomes", ())
    has_variant = any("+" in (row.get("protocol") or "") for row in rows)
    if "combinations" not in summary and "nodes" not in summary["asked"] and not has_variant:
        subject = "a sweep of scopes" if "scopes" in summary else "a sweep of scenarios"
        warn_unused(["model"], f"on {'a hunt' if is_hunt else subject} without a variant")
        model = None
    render = render_hunt if is_hunt else render_scopes if "scopes" in summary else render_sweep
    targets = {}
    if "table" in summary:
        render = render_matrix
        model = None
        targets = targets_by_place({cell["place"] for cell in summary["table"]["cells"]}, models)
    elif len(models) > 1:
        report.warn(f"warning: --model {models[0]} has no effect: only the last one applies here")
    summary = summary | {"result": [*summary["result"], *gate_sentences(summary)]}
    with report.status() as set_status, report.redirect_model_output():
        traces = Traces(texts, model, set_status, targets)
        write_text(path, render(folder, summary, traces))
    return next(iter(traces.obstacles), None)


def gate_sentences(summary: dict[str, Any]) -> Iterator[str]:
    """Yield what a page says about --strict and --accept, if either was given."""
    if "passes_strict" in summary:
        answer = "It passes --strict" if summary["passes_strict"] else "It does not pass --strict"
        why = "; ".join(summary["reasons"])
        yield f"{answer}: {why}." if why else f"{answer}."
    if accepted := summary.get("accepted"):
        yield f"Accepted warnings: {', '.join(accepted)}."


def targets_by_place(places: Collection[str], models: Sequence[str]) -> dict[str, str]:
    """Match the files that the user allows to run with those that were swept, which may have moved.

    A trace records the name of its function.
    """
    swept = {place: Path(split_target(place)[0]) for place in places}
    targets = {}
    for file, _ in map(split_target, models):
        same = [place for place, path in swept.items() if path.resolve() == Path(file).resolve()]
        same = same or [place for place, path in swept.items() if path.name == Path(file).name]
        if not same:
            report.warn(f"warning: --model {file} has no effect: the sweep has no such file")
        targets.update(dict.fromkeys(same, file))
    return targets


def save_scenarios(causes: list[dict[str, Any]], folder: Path | None) -> None:
    """Write the scenario of each cause beside its trace, as its "scenario_file"."""
    from roamcheck.checker.sweeps.report.summary import trace_name

    for cause in causes:
        cause["scenario_file"] = None
        if folder is not None and cause["scenario_text"] is not None:
            path = (folder / trace_name(cause)).with_suffix(".toml")
            write_text(path, cause["scenario_text"])
            cause["scenario_file"] = str(path)


def save_traces(rows: list[dict[str, Any]], folder: Path | None) -> dict[str, str]:
    """Replace the text under each row's "trace" by the path that it is written to, or by None.

    Return the texts by the names of their files.
    """
    from roamcheck.checker.sweeps.report.summary import trace_name

    texts = {}
    for row in rows:
        if row["trace"] is None:  # a hunt stores none for a mutant or a suspect
            continue
        name = trace_name(row)
        texts[name] = row["trace"]
        row["trace"] = None
        if folder is not None:
            write_text(folder / name, texts[name])
            row["trace"] = str(folder / name)
    return texts
