"""`roamcheck sweep --deviations K`: what `check --deviations K` does, with a sweep's workers."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path
from typing import Any

import click

from roamcheck.app import report
from roamcheck.app.options import BOTH_WORLDS, parse_assignments, refuse_target, reject_options
from roamcheck.app.results import Reporter
from roamcheck.app.sweep_options import RESUME_HINT, SweepOptions, spark_properties
from roamcheck.checker import loader
from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.core.check import check_system
from roamcheck.checker.core.results.result import COLUMNS, Result
from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.storage.jsonlines import parse_object
from roamcheck.checker.core.support.forks import WorkerDied
from roamcheck.checker.core.support.options import EngineOptions
from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.sweeps.answers import ANSWERS, store_conclusion, stored_conclusion
from roamcheck.checker.sweeps.grid import Point, expand_grid
from roamcheck.checker.sweeps.hooks import SweepHooks
from roamcheck.checker.sweeps.networks import ship_point
from roamcheck.checker.sweeps.pipeline import sweep_session
from roamcheck.checker.sweeps.storage import Store, open_store, parse_location
from roamcheck.checker.sweeps.store import DEVIATIONS
from roamcheck.nodes.errors import UsageError

from .check import warn_if_stopped

# All other options are refused, so that a new one cannot be ignored.
APPLICABLE = {
    *("scenarios", "deviations", "parameters", "worlds", "properties"),
    *("out", "resume", "master", "conf", "json_to", "debug"),
}
ONE_MODEL = "--deviations sweeps the executions of one model"


def sweep_deviations(
    targets: tuple[str, ...],
    out: str,
    resume: bool,
    parameters: tuple[str, ...],
    json_to: str | None,
    options: SweepOptions,
) -> ExitCode:
    if len(targets) != 1 or not loader.takes_params(targets[0]):
        raise UsageError(f"{ONE_MODEL}; name one Python model that has a Program")
    names = {str(param.name) for param in click.get_current_context().command.params}
    reject_options(names - APPLICABLE, "does not apply with --deviations")
    point, *others = expand_grid(parse_assignments(parameters, "--set"))
    if others:
        raise UsageError(f"{ONE_MODEL}; give each --set one value")
    if len({*options["worlds"]}) > 1 or BOTH_WORLDS in options["worlds"]:
        raise UsageError(f"{ONE_MODEL}; name one --world")
    location = parse_location(out)
    traces = None
    if isinstance(location, Path):
        traces = str(Path(location if out.startswith("file:") else out, "traces"))
    reporter = Reporter(json_to, traces, tell="shortest")
    sweep = partial(sweep_point, reporter, point, out, resume, options)
    return reporter.for_each(targets, (), lambda target, _: sweep(target))


def sweep_point(
    reporter: Reporter, point: Point, out: str, resume: bool, options: SweepOptions, target: str
) -> ExitCode:
    conf = spark_properties(options["master"], options["conf"])
    engine_options = EngineOptions(deviations=options["deviations"], warn_only=True)
    with reporter.model_output():
        load, asked = ship_point(target, point, options["worlds"], options["properties"])
        system = load()
    swept_search = SweepHooks.of(system.runtime).swept_deviations()
    with sweep_session(options["master"], conf) as session:
        store = open_store(out, session, ANSWERS)
        with store.locked():
            asked = {**asked, "--deviations": options["deviations"]}
            store.prepare(DEVIATIONS, asked, questions=1, resume=resume)
            workers = swept_search(store, load)
            try:
                with reporter.model_output(), report.progress(system.name) as progress:
                    result = check_system(
                        system,
                        options=engine_options,
                        progress=progress,
                        on_violation=reporter.announce,
                        procedure=workers.procedure,
                    )
            except WorkerDied as error:
                refuse_target(target, WorkerDied(f"{error}; {RESUME_HINT}"), reporter.lines)
                return ExitCode.UNDECIDED
            warn_if_stopped(target, result, engine_options)
            paths = reporter.record(result)
            if not reporter.lines.quiet:
                reporter.print_result(result, paths)
                reporter.print_traces(result)
            report.warn(
                f"note: the sweep's jobs supplied {plural(workers.supplied, 'execution')},"
                f" and left {workers.declined:,} to this process"
            )
            if result.stats.interrupted or workers.has_failed:
                report.warn(f"note: {RESUME_HINT}")
            else:
                keep_conclusion(store, result, paths)
    return ExitCode.INTERRUPTED if result.stats.interrupted else result.exit_code


def keep_conclusion(store: Store, result: Result, paths: dict[str, Path]) -> None:
    conclusion = {
        "result": result.to_json(paths),
        "heading": [*result.heading()],
        "rows": [*result.rows()],
        "traces": [str(paths[name]) if name in paths else None for name in result],
        "footer": [*result.footer()],
        "warnings": [*map(str, result.warnings)],
    }
    try:
        store_conclusion(store, json.dumps(conclusion))
    except (FileError, OSError, SparkJobError) as error:  # the verdict stands all the same
        report.warn(f"warning: the verdict is not stored for `report`: {error}")


def summarize_deviations(store: Store, asked: dict[str, Any]) -> dict[str, Any]:
    """Return the report of such a sweep. Its "conclusion" is None until it has finished."""
    text = stored_conclusion(store)
    conclusion = None if text is None else parse_object(text)
    jobs = len(store.stored().firsts) - (text is not None)
    return {"kind": DEVIATIONS, "asked": asked, "jobs": jobs, "conclusion": conclusion}


def print_deviations(folder: str, summary: dict[str, Any], lines: report.JsonLines) -> None:
    """Print the verdict as the sweep has. Raises FileError."""
    conclusion = summary.pop("conclusion")
    try:
        lines.add({**summary, "result": conclusion and conclusion["result"]})
        lines.close()
        if lines.quiet:
            return
        if conclusion is None:
            jobs = plural(summary["jobs"], "job")
            report.say(f"no verdict yet after {jobs}; continue with sweep --resume")
            return
        report.paragraphs(conclusion["heading"])
        paths = [path and Path(path) for path in conclusion["traces"]]
        report.property_table(COLUMNS, conclusion["rows"], paths)
        report.prose("\n".join(conclusion["footer"]))
        for warning in conclusion["warnings"]:
            report.warn(f"warning: {warning}")
    except (LookupError, TypeError, ValueError) as error:
        raise FileError(f"{folder}: the stored verdict is damaged ({error!r})") from None
