"""`roamcheck hunt`: run a protocol on many random networks, and shrink what fails."""

from __future__ import annotations

import sys
from functools import partial
from typing import Any

import click

from roamcheck.app import report
from roamcheck.app.flags import QuestionCommand, ask
from roamcheck.app.options import debug_option
from roamcheck.app.results import Reporter
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.explorer.sampling.sampler import SamplingProgress
from roamcheck.checker.questions.samples import AnyHunt, GraphHunt

PROGRESS_WIDTH = 66  # 80 columns, less the spinner and the elapsed time


@click.command(
    cls=QuestionCommand,
    everyday="--nodes --graph --set --protocol --brokers --regressions --property --examples"
    " --seconds --seed --first --workers --strict --json",
    epilog="Example: roamcheck hunt routing.py --seconds 60 --workers 2",
)
@click.argument("models", nargs=-1, metavar="[MODEL…]")
@debug_option
def hunt(models: tuple[str, ...], **flags: Any) -> None:
    """Run a protocol on many random networks, and shrink each failure.

    MODEL is FILE.py[:NAME] or package.module:NAME. Each run passes its function another `graph`, as
    {name: [neighbours]}. Without a MODEL, hunt a bundled publish/subscribe protocol or a variant.

    A hunt is a sample: it finds bugs, but proves nothing.

    Exit code: 0 no run failed, 1 a property is violated, 2 bad input, 3 undecided or not passed by
    --strict, 4 a trace does not replay, 130 interrupted.
    """
    question = ask("hunt", models, flags)
    assert isinstance(question, AnyHunt)
    reporter = Reporter(question.json, question.traces, question.tell)
    sys.exit(reporter.answer_each(question, partial(hunt_target, reporter)))


def hunt_target(reporter: Reporter, question: AnyHunt) -> ExitCode:
    from .hunt_output import FindingOutput

    limit = question.time_limit()
    with report.redirect_model_output():
        system: Any = limit.run(question.load)
    output: FindingOutput[Any]
    if isinstance(question, GraphHunt):
        from .network_hunt import GraphOutput, print_wider_hunt

        output = GraphOutput(reporter, question.first)
    else:
        from .papers.hunt import HuntOutput

        output = HuntOutput(reporter, system, question.first)
    notices = {""}  # that were shown
    with reporter.model_output(), report.status() as show:

        def show_progress(done: SamplingProgress) -> None:
            if done.notice not in notices:
                notices.add(done.notice)
                report.remark(done.notice)
            show(progress_text(system.name, done))

        result = question.examine(system, limit, show_progress, output.announce)
    output.finish(result)
    if isinstance(question, GraphHunt) and result.ok and not reporter.lines.quiet:
        print_wider_hunt(question, system)
    return result.exit_code


def progress_text(name: str, progress: SamplingProgress) -> str:
    """Return the progress line, shortening the model's name if the line would be too long."""
    rate = progress.steps / progress.seconds if progress.seconds else 0
    limit = "" if progress.max_examples is None else f" of {progress.max_examples:,}"
    counts = (
        f": {progress.examples:,}{limit} runs, {rate:,.0f} steps/s,"
        f" {progress.traces} {'trace' if progress.traces == 1 else 'traces'}"
    )
    if progress.activity:
        counts = f": run {progress.examples:,}, {progress.activity}"
    width = PROGRESS_WIDTH - len(counts)
    return (name if len(name) <= width else f"{name[: width - 1]}…") + counts
