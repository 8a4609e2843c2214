"""Print the delivery rates that a batch of runs has measured, for `sweep` and `report`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

lazy from rich.cells import cell_len, set_cell_size

from roamcheck.app.cli.options.common import reject_options
from roamcheck.app.cli.options.sweeps import report_command
from roamcheck.app.cli.terminal import report
from roamcheck.app.pages.exhibits import listed_files
from roamcheck.app.pages.figures import draw_sweep_figures
from roamcheck.checker.counterexamples.wording.closing import outcome_lines
from roamcheck.checker.questions.sweeps import NO_VERDICT
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.support.storage.outputs import PAGE, keeping_verdict, write_output
from roamcheck.checker.support.text import text_width
from roamcheck.checker.support.text_tables import GAP
from roamcheck.checker.support.wide_tables import Layout, Texts
from roamcheck.checker.sweeps.report.summaries.kinds import DeliverySummary
from roamcheck.checker.sweeps.report.wording import delivery as wording
from roamcheck.checker.sweeps.report.wording.delivery_table import delivery_table
from roamcheck.checker.sweeps.schema import shown_warnings
from roamcheck.checker.verdicts.ending import Ending
lazy from roamcheck.app.pages.sweeps.delivery import render_delivery


def print_delivery(summary: DeliverySummary, lines: report.JsonLines) -> Ending:
    lines.add(summary)
    lines.close()
    if summary.cells and not lines.quiet:
        table = delivery_table(summary)
        report.prose(wording.table_title(summary))
        for line in format_parts(table.texts(), 1 + len(table.keys), text_width()):
            report.say(line)
        for line in outcome_lines([*wording.legend(summary, table), *wording.settings(summary)]):
            report.say(line)
    for text in shown_warnings(summary):
        report.warn(f"warning: {text}")
    for text in wording.error_lines(summary):
        report.warn(f"error: {text}")
    return wording.delivery_ending(summary)


def format_parts(table: Sequence[Texts], keys: int, width: int) -> Iterator[str]:
    """Yield the lines of a table for a terminal, with an empty line after each part."""
    for head, body in Layout(width, cell_len).fitting_parts(table, keys):
        rows = [*head, *(row for row in body if not isinstance(row, str))]
        widths = [max(map(cell_len, column)) + GAP for column in zip(*rows, strict=True)]
        for row in (*head, *body, ""):
            yield row if isinstance(row, str) else "".join(map(set_cell_size, row, widths)).rstrip()


def report_delivery(
    folder: str,
    summary: DeliverySummary,
    figures: Path | None,
    html: str | None,
    lines: report.JsonLines,
) -> Ending:
    reject_options(["strict", "accept"], NO_VERDICT)
    reject_options(["traces", "model"], "does not apply to a measurement, which has no traces")
    summary["figures"] = [*map(str, draw_sweep_figures(figures, summary))] if figures else []
    summary["html"] = None
    if html is not None:
        with keeping_verdict():
            write_output(Path(html), PAGE, render_delivery(folder, summary))
            summary["html"] = html
    files = Fact("figures", listed_files(summary.figures)), Fact("page", summary.html or "")
    commands = [] if html else [report_command(folder, "--html", "report.html")]
    return print_delivery(summary, lines).adding(*files, commands=commands)
