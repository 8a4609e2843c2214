"""The `search` command, which samples random runs of a model too large to check exhaustively."""

from __future__ import annotations

import sys
from dataclasses import replace
from functools import partial
from typing import Any

import click

from roamcheck.app.cli.options.common import debug_option, warn_unused
from roamcheck.app.cli.options.flags import QuestionCommand, ask
from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.questions.samples import AnyHunt, Costs, Generation, Reach, Sample
from roamcheck.checker.verdicts.verdict import ExitCode

from .hunt import hunt_target, more_runs, progress_text


@click.command(
    cls=QuestionCommand,
    everyday="--set --property --losses --seconds --first --examples --steps --seed --strategy"
    " --json",
    epilog="Example: roamcheck search protocol.py --seconds 60 --first",
)
@click.argument("models", nargs=-1, metavar="MODEL…")
@debug_option
def search(models: tuple[str, ...], **flags: Any) -> None:
    """Sample runs of each MODEL that is too large to check, and shrink those that fail.

    With --cost and --brokers instead of a MODEL, a variant and its base make the same moves, and
    their traffic is compared. The exit code is then 0, or 3 if no pair is left or the variant fails
    first in one.

    Exit code: 1 a property is violated, 2 bad input, 3 no violation found, 4 a trace does
    not replay, 130 interrupted.
    """
    question = ask("search", models, flags)
    if isinstance(question, Reach):
        from .papers.reach import reach_all

        reach_all(question)  # exits
    if isinstance(question, Costs):
        from .papers.paired_costs import report_costs

        reporter = Reporter(question.json, None, "none", saves_traces=False)
        sys.exit(reporter.answer_each(question, partial(report_costs, reporter)))
    assert isinstance(question, Sample | AnyHunt)
    reporter = Reporter(question.json, question.traces, question.tell)
    if isinstance(question, AnyHunt):
        sys.exit(reporter.answer_each(question, partial(hunt_target, reporter)))
    if not isinstance(question, Generation):
        sys.exit(reporter.answer_each(question, partial(search_target, reporter)))
    from .papers import deprecated_search  # slow to import

    failing = deprecated_search.find_failing_scenario(question, reporter.lines, reporter.folder)
    if failing is None:
        sys.exit(ExitCode.UNDECIDED)
    scenario, violated = failing
    by_swarm = replace(question, strategy="swarm", database=None, targets=True)
    sample = replace(by_swarm, target=scenario, properties=violated)
    sys.exit(reporter.answer_each(sample, partial(search_target, reporter), "search"))


def search_target(reporter: Reporter, question: Sample) -> ExitCode:
    limit = question.time_limit()
    with report.redirect_model_output():
        system = limit.run(question.load)
    announce = partial(reporter.announce, stops_at_first=question.first)
    with reporter.model_output(), report.status() as show:
        result = question.examine(
            system, limit, lambda done: show(progress_text(system.name, done)), announce
        )
    # `--no-targets` stops Hypothesis from maximizing the model's measures (metrics of a state).
    # Warn if there are none.
    if result.model is not None and not system.builder().measures():
        warn_unused(["targets"], "on a model without measures")
    paths = reporter.record(result)
    if not reporter.lines.quiet:
        reporter.print_result(result, paths)
        if report.is_verbose() or "compare" in question.asked.given:
            print_discoveries(result)
        reporter.print_traces(result)
        reporter.conclude(reporter.ending(result, paths, more_runs(question, result)))
    return result.exit_code


def print_discoveries(result: Result) -> None:
    """Print in which run each trace was found, and the lengths of that run and trace."""
    # A discovery records how a trace was found: in which run (`example`), and with what length
    # before shrinking. `shortest` is the minimum length, if a breadth-first search found it.
    hits = [(p.discovery, name) for name, p in result.properties.items() if p.discovery]
    rows = [
        (
            result.system.label(name),
            f"{hit.example:,}",
            str(hit.length),
            str(result.traces[name].length),
            "unknown" if hit.shortest is None else str(hit.shortest),
        )
        for hit, name in sorted(hits, key=lambda item: item[0].example)
    ]
    report.property_table(
        ("found", "in run", "run's steps", "trace's steps", "shortest (breadth first)"), rows, ()
    )
