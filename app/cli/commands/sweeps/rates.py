"""Print the table that ends the output of a hunt with several workloads, for `sweep` and `report`.

The table is the hunt's main result, so it must share the terminal's last screen with the verdict.
"""

from __future__ import annotations

from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.wording.closing import SCREEN_ROWS, closing_lines, height, outcome_lines
from roamcheck.checker.support.facts import Fact, as_fact
from roamcheck.checker.support.text import escape_controls, wrap_words
from roamcheck.checker.sweeps.plans.hunts.workloads import varied
from roamcheck.checker.sweeps.report.hunt_comparison import ANY
from roamcheck.checker.sweeps.report.hunt_endings import CUT_SHORT
from roamcheck.checker.sweeps.report.hunt_overview import Table
from roamcheck.checker.sweeps.report.hunt_rates import rate_table
from roamcheck.checker.sweeps.report.kinds import HuntSummary, Summary
from roamcheck.checker.verdicts.ending import Ending

from .tables import page_width, table_lines

# The labels of the facts that move above the table if the screen is too short.
MOVABLE = ("base", "untested", "note", "judged", "exercised", "each run", "moves", "assumes")
LATER_ROWS = 2  # the callers add the exit code and a command to the closing block


def print_rates(summary: Summary | None, ending: Ending) -> Ending:
    """Print the shares of failing runs if the workload varies. Return what is left of `ending`.

    If the table and the closing block overflow the screen, the bounds and assumptions move above
    the table. If that is not enough, a table without the rows of single properties follows it.
    """
    if not isinstance(summary, HuntSummary) or not varied(summary.hunts):
        return ending

    def fits(table: list[str], ending: Ending) -> bool:
        return height([*table, *closing_lines(ending)]) + LATER_ROWS <= SCREEN_ROWS

    table = rate_lines(rate_table(summary))
    facts = [as_fact(fact) for fact in ending.facts if fact != CUT_SHORT]  # the table says it
    ending = ending._replace(facts=facts)
    above = []
    # With -v, the closing block would print its details between the table and the verdict.
    moved = [fact for fact in facts if fact.is_detail and report.is_verbose()]
    if not fits(table, ending):
        moved += (fact for fact in facts if fact.label in MOVABLE and not fact.is_detail)
        facts.append(Fact("see above", "for the bounds and assumptions, which would not fit here"))
    ending = ending._replace(facts=[fact for fact in facts if fact not in moved])
    if moved:
        above += ["", *outcome_lines(moved)]
    brief = rate_lines(rate_table(summary, by_property=False))
    if not fits(table, ending) and brief != table:
        above += ["", *table]
        table = brief
    for line in (*above, "", *table):
        report.say(line)
    return ending


def rate_lines(table: Table) -> list[str]:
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
        name = (" ".join(words) or ANY) if row[keys] == ANY else f"- {row[keys]}"
        rows.append([name, *row[keys + 1 :]])
    columns = [table.rows[0][0] if has_one_protocol else "protocol", *table.columns[keys + 1 :]]
    title = wrap_words(f"{table.title}:", page_width())
    note = wrap_words(escape_controls(table.note), page_width())
    return [*title, *table_lines(columns, rows), *note]
