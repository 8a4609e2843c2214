"""`check` with sizes and no scenario: check every small network, and print what that shows."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.app import report
from roamcheck.app.options import (
    BOTH_WORLDS,
    CheckOptions,
    given_options,
    load_options,
    reject_options,
    warn_unused,
)
from roamcheck.app.results import Reporter
from roamcheck.checker.core.support.options import SCOPE_BOUNDS, EngineOptions
from roamcheck.checker.core.support.time_limit import TimeLimit
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.core.verdicts.verdict import Progress
from roamcheck.checker.scopes.check import NOT_WITH_SIZES, check_scopes
from roamcheck.checker.scopes.scopes import Scope, load_scopes
from roamcheck.model.worlds import WORLDS

from .hunt import HuntOutput
from .options import reject_enumeration_bounds


def check_sizes(reporter: Reporter, options: CheckOptions, limits: EngineOptions) -> ExitCode:
    """Check the scopes in one world or in both; with both, the real one decides the exit code."""
    reject_options(["counts", "cost", "given"], NOT_WITH_SIZES)
    reject_options(["engine"] if options["engine"] != "tabled" else [], NOT_WITH_SIZES)
    reject_enumeration_bounds(*SCOPE_BOUNDS, "moves", "unordered")
    warn_unused(["unordered"], "with sizes, whose moves have no fixed order")
    values: dict[str, Any] = {**options}
    keywords = {name: values[name] for name in (*SCOPE_BOUNDS, "moves") if given_options([name])}
    keywords |= load_options(options) | {"properties": options["properties"]}
    limits = replace(limits, debug=False)  # here, --debug only shows tracebacks and output
    codes = []
    for world in WORLDS if options["world"] == BOTH_WORLDS else (options["world"],):
        limit = TimeLimit(limits.seconds)
        with report.redirect_model_output():
            keywords["world"] = world
            system = limit.run(partial(load_scopes, **keywords))
        output = HuntOutput(reporter, system, options["first"], activity="searching")
        with reporter.model_output(), report.status() as show:
            result = check_scopes(
                system,
                limits,
                progress=lambda scope, snapshot: show(progress_text(scope, snapshot)),
                on_finding=output.announce,
                limit=limit,
            )
        output.finish(result)
        codes.append(result.exit_code)
        if result.stats.interrupted:
            return ExitCode.INTERRUPTED
    return codes[0]


def progress_text(scope: Scope, snapshot: Progress) -> str:
    activity = snapshot.task or f"depth {snapshot.depth}, frontier {snapshot.frontier:,}"
    return f"{scope.label()}: {snapshot.states:,} states, {activity}"
