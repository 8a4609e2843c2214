"""Print the table that ends the output of a hunt with several workloads, for `sweep` and `report`.

The table is the hunt's main result, so it must share the terminal's last screen with the verdict.
"""

from __future__ import annotations

from roamcheck.app.cli.terminal import report
from roamcheck.checker.counterexamples.wording.closing import (
    SCREEN_ROWS,
    closing_lines,
    height,
    outcome_lines,
)
from roamcheck.checker.support.facts import as_fact
from roamcheck.checker.support.text import escape_controls, wrap_words
from roamcheck.checker.sweeps.plans.hunts.workloads import varied
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary, Summary
from roamcheck.checker.sweeps.report.summaries.rates import ANY
from roamcheck.checker.sweeps.report.wording.hunt_endings import CUT_SHORT
from roamcheck.checker.sweeps.report.wording.hunt_overview import UNTESTED, Table
from roamcheck.checker.sweeps.report.wording.hunt_rates import WITH_MOVE, rate_table
from roamcheck.checker.verdicts.ending import Ending
from roamcheck.spec.properties import failure_name

from .tables import page_width, table_lines

# The labels of the facts that go above the table.
MOVABLE = ("base", "untested", "note", "exercised", "each run", "moves", "assumes")
LATER_ROWS = 2  # the callers add the exit code and a command to the closing block


def print_rates(summary: Summary | None, ending: Ending) -> Ending:
    """Print the shares of failing runs if the workload varies. Return what is left of `ending`.

    To make room, the bounds and assumptions go above the table. If the table and the closing block
    still overflow the screen, a table without the rows of single properties follows it.
    """
    if not isinstance(summary, HuntSummary) or not varied(summary.hunts):
        return ending
    facts = [as_fact(fact) for fact in ending.facts if fact != CUT_SHORT]  # the table says it
    # With -v, the closing block would print its details between the table and the verdict.
    moved = [f for f in facts if (report.is_verbose() if f.is_detail else f.label in MOVABLE)]
    ending = ending._replace(facts=[fact for fact in facts if fact not in moved])
    is_bundled = "nodes" not in summary.asked
    table = rate_lines(rate_table(summary), is_bundled)
    brief = rate_lines(rate_table(summary, by_property=False), is_bundled)
    if height([*table, *closing_lines(ending)]) + LATER_ROWS > SCREEN_ROWS and brief != table:
        detailed = rate_table(summary, subject="Each kind of failure")._replace(note="")
        table = [*rate_lines(detailed, is_bundled), "", *brief]
    for line in ("", *outcome_lines(moved), "", *table):
        report.say(line)
    return ending


def rate_lines(table: Table, is_bundled: bool) -> list[str]:
    """Return the lines of a `rate_table`, with its keys joined into one narrow column.

    The row for any failure is named after its group of rows, and the other rows are indented.
    """
    keys = table.columns.index("property")
    has_one_protocol = len({row[0] for row in table.rows}) == 1
    rows = []
    for row in table.rows:
        words = [f"{table.columns[index]}={row[index]}" for index in range(1, keys)]
        if not has_one_protocol:
            words.insert(0, row[0])
        name = row[keys]
        if name == ANY:
            name = " ".join(words) or ANY
        else:
            name = f"- {name if name in (WITH_MOVE, UNTESTED) else failure_name(name, is_bundled)}"
        rows.append([name, *row[keys + 1 :]])
    columns = [table.rows[0][0] if has_one_protocol else "protocol", *table.columns[keys + 1 :]]
    title = wrap_words(f"{table.title}:", page_width())
    note = wrap_words(escape_controls(table.note), page_width()) if table.note else []
    return [*title, *table_lines(columns, rows), *note]
