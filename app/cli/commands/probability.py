"""The `probability` command: how likely is each violation if messages are lost at random?"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import click

from roamcheck.app.cli.options.common import common_options, load_target, reject_unused
from roamcheck.app.cli.options.declared import flags_of
from roamcheck.app.cli.options.flags import question_of, verbose_option
from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.app.cli.terminal.next_steps import given_words
from roamcheck.app.pages.probability_plot import require_plottable
from roamcheck.app.probabilities import Probabilities
from roamcheck.checker.probability.analysis import probability_of
from roamcheck.checker.probability.rates import parse_losses
from roamcheck.checker.probability.result import ProbabilityTable
from roamcheck.checker.questions.measurements import (
    CONFIG,
    RATES_REPLACE_LOSSES,
    ProbabilityAnalysis,
)
from roamcheck.checker.questions.question import BOTH_WORLDS
from roamcheck.checker.support.facts import Fact, as_fact
from roamcheck.checker.verdicts.ending import Command, Ending
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.model.worlds import WORLDS
from roamcheck.nodes.errors import UsageError

lazy from .check import check

LIMITS = ("max_states", "max_depth", "max_memory")


class ProbabilityCommand(click.Command):
    """A command that explains why it lacks an option of `check`, instead of calling it unknown."""

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(context, args)
        except click.NoSuchOption as error:
            flag = error.option_name
            if flag == "--losses":
                why = RATES_REPLACE_LOSSES
            elif any(flag in param.opts for param in check.params):
                why = "is an option of `check` that `probability` does not have"
            else:
                raise
            raise click.UsageError(f"{flag} {why}", context) from None


@click.command(cls=ProbabilityCommand)
@click.argument("targets", nargs=-1, required=True, metavar="MODEL…")
@flags_of(ProbabilityAnalysis)
@verbose_option
@common_options
def probability(targets: tuple[str, ...], json_to: str | None, **flags: Any) -> None:
    """Compute the probability that each property is violated, if messages are lost at random.

    \b
    Examples:
      roamcheck init protocol.py
      roamcheck probability protocol.py --loss 0.01 --at-most 1e-4

    Each message is lost independently; this replaces the model's budget of losses. The order of
    steps, the moves and the other faults have no probabilities, so the result is a range: min is
    for the best fair scheduler, and max for the worst.

    Exit code: 0 max is within --at-most, 1 it is above, 2 bad input, 3 the bounds do not tell or a
    doubt is not accepted, 130 interrupted.
    """
    # --set and --reading are parsed in `analyse`, so that an error in them names the model.
    question = question_of(ProbabilityAnalysis, None, flags | {"params": (), "reading": ()})
    losses = parse_losses(question.loss or ["0.01"])
    question.validate()
    worlds = WORLDS if question.world == BOTH_WORLDS else (question.world,)
    at_most = question.at_most
    plot = question.plot
    if at_most is None:
        reject_unused(["strict", "accept"], "without --at-most")
    if plot is not None:
        if len(targets) * len(worlds) > 1:
            raise UsageError("--plot needs a single MODEL in a single world")
        require_plottable(Path(plot), losses)
    reporter = Reporter(json_to, None, "none", saves_traces=False)

    def analyse(target: str, params: Sequence[str]) -> ExitCode:
        tables = []
        for world in worlds:
            chosen = flags | {"world": world, "params": params}
            system = load_target(question_of(ProbabilityAnalysis, target, chosen))
            with reporter.model_output(), report.progress(system.name) as progress:
                found = probability_of(system, losses, question.limits(), progress)
            results = Probabilities(each.limited_to(at_most) for each in found)
            print_results(reporter, results, at_most, name_world=len(worlds) > 1)
            if plot is not None:
                results.plot(plot)
                report.warn(f"note: wrote {plot}")
            tables.append(ProbabilityTable(results, at_most))
            if results[0].stats.interrupted:
                break
        # With `--world both`, the first table (real network, not ideal) sets the exit code.
        code = ExitCode.INTERRUPTED if results[0].stats.interrupted else tables[0].exit_code()
        if not reporter.lines.quiet:
            reporter.conclude(ending_of(target, *tables)._replace(exit_code=code))
        return code

    sys.exit(reporter.for_each(targets, flags["params"], analyse))


def print_results(
    reporter: Reporter, results: Probabilities, at_most: float | None, name_world: bool
) -> None:
    """Print a line of JSON for each loss rate, the warnings, and one table of probabilities."""
    for result in results:
        reporter.lines.add(result.to_json(at_most))
    system = results[0].system
    where = f"{system.name}: in the {system.world} world" if name_world else system.name
    for warning in dict.fromkeys(each for result in results for each in result.warnings):
        report.warn(f"warning: {where}: {warning.shown}")
    if not reporter.lines.quiet:
        table = ProbabilityTable(results, at_most)
        world = f", in the {system.world} world" if name_world else ""
        reporter.print_heading([table.title() + world])
        report.table(table.columns(), table.rows(report.is_verbose()))
        report.paragraphs(table.legend(report.is_verbose()))


def ending_of(
    target: str, table: ProbabilityTable, ideal: ProbabilityTable | None = None
) -> Ending:
    """Return the final verdict lines for `table`, plus the facts that differ in `ideal`.

    With `--world both`, `ideal` is the table for a network that detects broken links at once.
    """
    ending = table.ending(is_command=True).adding(commands=[*next_commands(target, table)])
    if ideal is None:
        return ending
    other = ideal.ending(is_command=True)
    own = [as_fact(fact) for fact in other.facts if fact not in ending.facts]
    rows = (Fact("ideal", str(fact), is_detail=fact.is_detail) for fact in own)
    return ending.adding(Fact("ideal", other.headline), *rows)


def next_commands(target: str, table: ProbabilityTable) -> Iterator[Command]:
    result, name = table.likeliest()
    outcome = result[name].compare(table.at_most or 0)
    flags = given_words("params", "world", "mutant", "properties", *CONFIG.split())
    if outcome is ExitCode.VIOLATED and name in result.needed_losses:
        losses = result.needed_losses[name]
        flags += ["--losses", str(losses), "--first"]
        yield Command.of("check", target, *flags, purpose="to look for a violating run")
    elif outcome is ExitCode.UNDECIDED and not result.stats.complete and given_words(*LIMITS):
        flags += given_words("loss", "at_most")
        yield Command.of("probability", target, *flags, purpose="to explore every state")
