"""Run `check --deviations K` on the parallel workers of `sweep`, and print the result.

That check tries every execution with at most K deviations, such as a late message or a crash.
"""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path
from typing import Any

from roamcheck.app.cli.commands.check_target import warn_if_stopped
from roamcheck.app.cli.options.common import refuse_target
from roamcheck.app.cli.options.sweeps import NO_SPARK, RESUME_HINT, starting_spark
from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.app.sweeping import DeviationJobs, keep_conclusion
from roamcheck.checker.core.results.result import COLUMNS
from roamcheck.checker.questions.sweeps import DeviationSweep
from roamcheck.checker.support.facts import merged
from roamcheck.checker.support.forks import WorkerDied
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.jsonlines import parse_object
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.gating import GateFacts, gated_row
from roamcheck.checker.sweeps.report.summaries.kinds import DeviationSummary
from roamcheck.checker.sweeps.report.summaries.places import local_target
from roamcheck.checker.sweeps.report.summaries.verdict import SweepVerdict
from roamcheck.checker.sweeps.report.wording.endings import required_failures, sweep_ending
from roamcheck.checker.sweeps.report.wording.limits import stored_facts
from roamcheck.checker.sweeps.runners.answers import ANSWERS, stored_conclusion
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.sweeps.stores.locations import path_between
from roamcheck.checker.sweeps.stores.storage import Store, open_store, parse_location
from roamcheck.checker.sweeps.stores.store import DEVIATIONS
from roamcheck.checker.verdicts.ending import Command, Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.gate import Gate

from .tables import print_warnings


def sweep_deviations(question: DeviationSweep, next_step: Command) -> ExitCode:
    out = str(question.out)
    location = parse_location(out)
    traces = None
    if isinstance(location, Path):
        traces = str(Path(location if out.startswith("file:") else out, "traces"))
    reporter = Reporter(question.json, traces, tell="shortest")
    return reporter.answer_each(question, partial(sweep_combination, reporter, next_step))


def sweep_combination(reporter: Reporter, next_step: Command, question: DeviationSweep) -> ExitCode:
    target = str(question.target)
    with reporter.model_output():
        jobs = DeviationJobs(question)
    opened = sweep_session(question.master, question.conf or {})
    with starting_spark(opened, on_spark=question.master != NO_SPARK) as session:
        store = open_store(str(question.out), session, ANSWERS)
        store.workers = question.workers
        with store.locked():
            try:
                with reporter.model_output(), report.progress(jobs.system.name) as progress:
                    found, workers = jobs.run(store, progress, reporter.announce)
            except WorkerDied as error:
                refuse_target(target, WorkerDied(f"{error}; {RESUME_HINT}"), reporter.lines)
                ending = Ending(Word.UNDECIDED, f"{target}: {error}", RESUME_HINT)
                reporter.conclude(ending.adding(commands=[next_step]))
                return ExitCode.UNDECIDED
            result = found.gated(question.gate)
            warn_if_stopped(target, result, jobs.limits)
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
                keep_conclusion(store, found, paths)
    code = jobs.verdict(found, workers).exit_code
    # Use `reporter.ending` only after a violation. Otherwise it could suggest a rerun, which would
    # fail because the output folder is in use.
    ending = reporter.ending(result, paths) if code is ExitCode.VIOLATED else result.ending()
    if ending.word is Word.PASSED and code is not ExitCode.HOLDS:
        ending = ending._replace(word=Word.UNDECIDED, cause=f"a job has failed; {RESUME_HINT}")
    reporter.conclude(ending._replace(commands=[next_step, *ending.commands], exit_code=code))
    return code


def summarize_deviations(store: Store, asked: dict[str, Any]) -> DeviationSummary:
    text = stored_conclusion(store)
    conclusion = None if text is None else parse_object(text)
    jobs = len(store.stored().firsts) - (text is not None)
    return DeviationSummary(kind=DEVIATIONS, asked=asked, jobs=jobs, conclusion=conclusion)


def print_deviations(
    folder: str, summary: DeviationSummary, verdict: SweepVerdict, lines: report.JsonLines
) -> Ending:
    """Print the stored verdicts, and return the final summary lines. Raises FileError."""
    conclusion = summary.pop("conclusion")
    try:
        if conclusion is not None:
            conclusion = gated_conclusion(conclusion, verdict.gate)
            conclusion["traces"] = [
                path and local_trace(folder, path) for path in conclusion["traces"]
            ]
        lines.add({**summary, "result": conclusion and conclusion["result"]})
        lines.close()
        ending = sweep_ending(verdict)
        if conclusion is None:
            return ending._replace(headline=f"no verdict yet after {plural(summary.jobs, 'job')}")
        if not lines.quiet:
            paths = [path and Path(path) for path in conclusion["traces"]]
            report.property_table(COLUMNS, conclusion["rows"], paths)
            report.prose("\n".join(conclusion["footer"]))
        print_warnings(verdict, lines.quiet, is_asked=not lines.quiet)
        facts = merged([("", stored_facts(conclusion))])
        return ending.adding(*facts, commands=replay_commands(folder, conclusion, verdict))
    except (LookupError, TypeError, ValueError) as error:
        raise FileError(f"{folder}: the stored verdict is damaged ({error!r})") from None


def gated_conclusion(conclusion: dict[str, Any], gate: Gate) -> dict[str, Any]:
    """Return the stored conclusion, with the verdicts unknown that an unaccepted doubt undoes."""
    row = gated_row(conclusion["row"] | {"result": json.dumps(conclusion["result"])}, gate)
    result = json.loads(row["result"] or "")
    withdrawn = GateFacts.of(row).withdrawn
    rows = [
        [cells[0], "undecided", "", prop["why"]] if name in withdrawn else cells
        for cells, (name, prop) in zip(
            conclusion["rows"], result["properties"].items(), strict=True
        )
    ]
    return conclusion | {"result": result, "rows": rows}


def local_trace(folder: str, saved: str) -> str:
    """Return the path from here to a trace in the sweep's folder, which may have moved since."""
    return path_between(".", f"{parse_location(folder)}/traces/{Path(saved).name}")


def replay_commands(
    folder: str, conclusion: dict[str, Any], verdict: SweepVerdict
) -> list[Command]:
    """Return a `replay` command for each violation whose trace file exists."""
    location = parse_location(folder)
    if not isinstance(location, Path):  # a sweep on a cluster saves no traces
        return []
    result = conclusion["result"]
    traces = dict(zip(result["properties"], conclusion["traces"], strict=False))
    commands = []
    for failure in required_failures(verdict):
        if traces.get(failure.name) and result["file"]:
            trace = traces[failure.name]
            model = local_target(result["file"], LocalStore(location))
            if Path(trace).is_file():
                commands.append(Command.of("replay", trace, "--model", model, "--open"))
    return commands
