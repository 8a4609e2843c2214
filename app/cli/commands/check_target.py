"""Check one model for `roamcheck check`, and print its result."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path

from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.app.cli.terminal.next_steps import model_flags
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.questions.checks import Check, Deviations
from roamcheck.checker.questions.question import BOTH_WORLDS
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.time_limit import TimeLimitReached
from roamcheck.checker.verdicts.ending import Command
from roamcheck.checker.verdicts.stats import ANSWERED_EARLY
from roamcheck.checker.verdicts.verdict import ExitCode
from roamcheck.model.worlds import WORLDS
from roamcheck.nodes.errors import UsageError
lazy from roamcheck.checker.core.checkpoints import checkpoint_file

lazy from .advice import (
    further_checks,
    with_acknowledged_links,
    with_bursts,
    with_ideal_world,
    with_other_bounds,
)
lazy from .counts import coverage, print_counts
lazy from .papers.costs import cost_record, countable_config, print_cost


def check_target(reporter: Reporter, question: Check | Deviations) -> ExitCode:
    """Check one model, print the result, and return the exit code."""
    target = str(question.target)
    results = examine_target(reporter, question, target)
    print_target(reporter, question, target, results)
    return ExitCode.INTERRUPTED if results[-1].stats.interrupted else results[0].exit_code


def examine_target(
    reporter: Reporter,
    question: Check | Deviations,
    target: str,
    is_quiet: bool = False,
    watch: Callable[[object], None] | None = None,
) -> list[Result]:
    """Return the result in each world that is asked for. The first sets the exit code.

    With `is_quiet`, neither progress nor early violations are shown. `watch` is also called with
    the progress.
    """
    limits = question.limits()
    if isinstance(question, Check) and question.cost:
        countable_config(question)  # refuses a scenario before its search
    results: list[Result] = []
    has_both = question.world == BOTH_WORLDS
    announce = partial(reporter.announce, name_world=has_both)
    for world in WORLDS if has_both else (question.world,):
        limit = question.time_limit()
        try:
            with report.redirect_model_output():
                system = limit.run(replace(question, world=world).load)
        except TimeLimitReached as reached:
            if not results:
                raise
            report.warn(f"warning: {target}: in the {world} world, {reached}")
            break
        watching = nullcontext(watch) if is_quiet else report.progress(system.name, watch)
        with reporter.model_output(), watching as progress:
            on_found = None if results or is_quiet else announce  # only in the first world
            results.append(question.examine(system, limit, progress, on_found))
        if not is_quiet:
            warn_if_stopped(target, results[-1], limits, not reporter.lines.quiet)
        if results[-1].stats.interrupted:
            break
    return results


def print_target(
    reporter: Reporter, question: Check | Deviations, target: str, results: list[Result]
) -> dict[str, Path]:
    """Save and print the results of `examine_target`. Return the first one's traces' files."""
    result = results[0]  # with both worlds, the real one
    is_both = len(results) > 1
    has_both = question.world == BOTH_WORLDS
    has_counts = isinstance(question, Check) and question.counts
    costs = {}
    if isinstance(question, Check) and question.cost and result.model:
        costs = cost_record(countable_config(question), question.max_states)
    paths = []
    commands = [next_command(each, target, question) for each in results]
    for each, command in zip(results, commands, strict=True):
        extra = costs | (coverage(each) if has_counts else {})
        if command:
            extra["next_command"] = command.line
        paths.append(reporter.record(each, extra, name_world=has_both))
    if not reporter.lines.quiet:
        if is_both:
            reporter.print_worlds(result, results[1], paths[0])
        else:
            reporter.print_result(result, paths[0])
        if has_counts and result.model is not None:
            print_counts(result)
        if costs:
            print_cost(costs["cost"])
        reporter.print_traces(result)
        steps = [*filter(None, commands)]
        if result.ok or not result.stats.complete:
            steps += further_checks(question, result)
        ending = reporter.ending(result, paths[0], steps, others=results[1:])
        # The counterexample may be an unlikely run, so show the follow-up command as advice too.
        if result.exit_code is ExitCode.VIOLATED and commands[0]:
            ending = ending.adding(Fact("advice", f"{commands[0].purpose}: `{commands[0].line}`"))
        if any(step.action == "lose" for trace in result.traces.values() for step in trace.steps):
            ending = with_acknowledged_links(ending, result, paths[0])
        if result.ok:
            ending = with_bursts(with_other_bounds(ending, question, result), question, result)
        if is_both:
            ending = with_ideal_world(ending, results[1])
        reporter.conclude(ending)
        # Give this hint only on a terminal; in a log it is noise.
        if report.is_terminal() and is_violated_by_loss(result):
            report.warn("note: how likely is that? `roamcheck probability` takes a rate of loss")
    return paths[0]


def next_command(result: Result, target: str, question: Check | Deviations) -> Command | None:
    """Return a command to suggest after an unlikely counterexample or a stopped search, or None."""
    flags = model_flags(question, result)
    for name, trace in result.traces.items():
        level = trace.system.presenter.advised_deviations(trace) if result[name].failed else None
        if level is not None:
            words = ["check", target, *flags, "--deviations", str(level)]
            if question.first:
                words.append("--first")
            return Command.of(*words, purpose="to check only the likely executions")
    stats = result.stats
    is_cut_short = stats.interrupted or (stats.time_limit is not None and stats.states > 0)
    is_stopped = not stats.complete and (is_cut_short or stats.diagnosis is not None)
    if not is_stopped or not result.system.runtime.suits_hunts or stats.deviations is not None:
        return None
    return Command.of("hunt", target, *flags, purpose="to go deeper, sample runs instead")


def is_violated_by_loss(result: Result) -> bool:
    """Return whether a counterexample loses a message, and `probability` supports the model."""
    traces = (trace for name, trace in result.traces.items() if result[name].failed)
    if not any(step.action == "lose" for trace in traces for step in trace.steps):
        return False
    try:
        result.system.with_random_losses(None)
    except UsageError:
        return False
    return not result.system.learned.clock_readers


def warn_if_stopped(
    target: str, result: Result, options: EngineOptions, has_block: bool = False
) -> None:
    """Say why a search ended early, unless a violation ended it or the closing block says why."""
    is_in_block = result.stats.limit or result.stats.time_limit or not result.traces
    # An exception in a handler normally ends the search. If the search instead went on without the
    # steps that raise, the verdicts have `excludes_exceptions` set.
    is_past_failures = any(prop.excludes_exceptions for prop in result.properties.values())
    ended_by_exception = result.failure and not is_past_failures
    ended_by_first = options.first and result.exit_code is ExitCode.VIOLATED
    is_explained = ended_by_exception or ended_by_first or result.stats.stopped == ANSWERED_EARLY
    if result.stats.stopped is not None and not is_explained:
        if has_block and is_in_block:
            if checkpoint_file(options):
                report.warn(f"note: {target}: --resume continues from the last level")
            return
        why = result.stats.stop_reason
        hint = "; --resume continues from the last level" if checkpoint_file(options) else ""
        detail = f": {why}" if why else ""
        report.warn(f"warning: {target}: the search ended early{detail}{hint}")
