"""`check` with sizes and no scenario: close each scope, and print what that shows."""

from __future__ import annotations

from dataclasses import replace

from roamcheck.app import report
from roamcheck.app.results import Reporter
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.core.verdicts.verdict import Progress
from roamcheck.checker.questions.checks import Scopes
from roamcheck.checker.questions.question import BOTH_WORLDS
from roamcheck.checker.scopes.scopes import Scope
from roamcheck.model.worlds import WORLDS

from .hunt import HuntOutput


def check_sizes(reporter: Reporter, question: Scopes) -> ExitCode:
    """Check the scopes in one world or in both; with both, the real one decides the exit code."""
    codes = []
    for world in WORLDS if question.world == BOTH_WORLDS else (question.world,):
        limit = question.time_limit()
        with report.redirect_model_output():
            system = limit.run(replace(question, world=world).load)
        output = HuntOutput(reporter, system, question.first, activity="searching")
        with reporter.model_output(), report.status() as show:
            result = question.examine(
                system, limit, lambda *done: show(progress_text(*done)), output.announce
            )
        output.finish(result)
        codes.append(result.exit_code)
        if result.stats.interrupted:
            return ExitCode.INTERRUPTED
    return codes[0]


def progress_text(scope: Scope, snapshot: Progress) -> str:
    activity = snapshot.task or f"depth {snapshot.depth}, frontier {snapshot.frontier:,}"
    return f"{scope.label()}: {snapshot.states:,} states, {activity}"
