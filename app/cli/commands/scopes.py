"""The part of the `check` command that searches all networks of a given size, such as 3 nodes."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.questions.checks import GraphScopes, Scopes
from roamcheck.checker.questions.question import BOTH_WORLDS
from roamcheck.checker.scopes.verdict import AnyScope
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.verdict import Progress
from roamcheck.model.worlds import WORLDS

from .advice import with_bursts, with_ideal_world, with_other_bounds
from .hunt_output import FindingOutput
lazy from .network_hunt import GraphOutput
lazy from .papers.hunt import HuntOutput


def check_sizes(reporter: Reporter, question: Scopes | GraphScopes) -> ExitCode:
    """Search the scopes, print the results, and return the exit code.

    `--world both` adds a search in which nodes detect broken links at once. That search does not
    decide the exit code.
    """
    real: Result | None = None
    for world in WORLDS if question.world == BOTH_WORLDS else (question.world,):
        limit = question.time_limit()
        with report.redirect_model_output():
            system: Any = limit.run(replace(question, world=world).load)
        output: FindingOutput[Any]
        if isinstance(question, GraphScopes):
            output = GraphOutput(reporter, question.first, activity="searching")
        else:
            output = HuntOutput(reporter, system, question.first, activity="searching")
        with reporter.model_output(), report.status() as show:
            result = question.examine(
                system, limit, lambda *done: show(progress_text(*done)), output.announce
            )
        if question.world == BOTH_WORLDS and not reporter.lines.quiet:
            report.say(f"in the {world} world:")
        own_ending = output.finish(result)
        if real is None:
            real = result
            ending = own_ending
            if ending and isinstance(question, GraphScopes):
                ending = with_other_bounds(ending, question, result)
            ending = ending and with_bursts(ending, question, result)
        elif ending:
            ending = with_ideal_world(ending, result)
        if result.stats.interrupted:
            break
    assert real is not None
    if ending:
        reporter.conclude(ending)
    return ExitCode.INTERRUPTED if result.stats.interrupted else real.exit_code


def progress_text(scope: AnyScope, snapshot: Progress) -> str:
    activity = snapshot.task or f"depth {snapshot.depth}, frontier {snapshot.frontier:,}"
    return f"{scope.label()}: {snapshot.states:,} states, {activity}"
