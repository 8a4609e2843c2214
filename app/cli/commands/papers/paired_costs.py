"""Print how much traffic a modified protocol and its original send, for `search --cost`."""

from __future__ import annotations

from roamcheck.app.cli.options.common import CONFIG
from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.app.cli.terminal.next_steps import given_words
from roamcheck.app.costs import compare_costs
from roamcheck.checker.papers.hunts import cost_wording
from roamcheck.checker.papers.hunts.costs import UNITS
from roamcheck.checker.questions.samples import Costs
from roamcheck.checker.verdicts.ending import Command
from roamcheck.checker.verdicts.exit_code import ExitCode


def report_costs(reporter: Reporter, question: Costs) -> ExitCode:
    with report.redirect_model_output():
        system = question.load()
    with reporter.model_output(), report.status("costs") as show:
        result = compare_costs(question, system, lambda done: show(done.activity))
    reporter.lines.add(result.to_json())
    for text in result.warnings:
        report.warn(f"warning: {text.shown}")
    if not reporter.lines.quiet:
        print_tables(result.cost, report.is_verbose())
        flags = given_words(*CONFIG, "world", "mutant", "brokers", "subscribers", "kinds")
        hunt = Command.of("hunt", *flags, "--regressions", purpose="to judge its properties")
        reporter.conclude(result.ending().adding(commands=[hunt]))
    return result.exit_code


def print_tables(costs: cost_wording.Record, is_verbose: bool) -> None:
    """Print a cost table for each of UNITS. Unless verbose, omit the rows that never differ."""
    for unit in UNITS if costs["pairs"] else ():
        total, *parts = cost_wording.cost_rows(costs, unit)
        equal = [row for row in parts if row.estimate and not row.estimate["differing_pairs"]]
        shown = [row for row in parts if is_verbose or row not in equal]
        report.say("")
        columns = [f"{unit} per run", *cost_wording.COLUMNS]
        report.table(columns, (row.cells() for row in (total, *shown)))
        if equal and not is_verbose:
            report.prose(f"exactly equal: {', '.join(row.name for row in equal)}")


def print_costs(costs: cost_wording.Record) -> None:
    """Print the full cost tables of a sweep, then which runs were left out, and the method."""
    print_tables(costs, is_verbose=True)
    report.prose(f"\n{cost_wording.dropout_sentence(costs)}\n{cost_wording.METHOD}")
