"""Render the HTML report on exhaustive checks of scopes."""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.checker.stored.wording import current_heading
from roamcheck.checker.support.html import escape
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.report.summaries.kinds import ScopeSummary
from roamcheck.checker.sweeps.report.wording import scopes
from roamcheck.checker.sweeps.report.wording.overview import Row
from roamcheck.checker.verdicts.ending import Ending

from .causes import Traces
from .headline import with_headline
from .hunt import cause_item
from .page import document, errors, note, paragraphs, text_table


def render_scopes(location: str, summary: ScopeSummary, ending: Ending, traces: Traces) -> str:
    """Return the page of the sweep at `location`."""
    sections = dict.fromkeys(("Scopes", "Verdicts", "Errors", "Causes", "Asked for"), "")
    configurations = sorted(scopes.by_configuration(summary), key=lambda each: urgency(each[1]))
    for entry, own in configurations:
        causes = [cause for cause in summary.causes if cause["label"] == entry["label"]]
        parts = {
            "Scopes": text_table(scopes.COLUMNS, map(scopes.cells, own))
            + "".join(map(note, scopes.remarks(own))),
            "Verdicts": "".join(
                f"<p><b>{verdict}</b> in {escape(where)}: {escape(properties)}</p>"
                for verdict, where, properties in scopes.verdict_groups(own)
            ),
            "Causes": "".join(
                cause_item(cause, scopes.cause_extent(cause), traces, cause is summary.causes[0])
                for cause in causes
            ),
            "Asked for": paragraphs(map(current_heading, entry["bounds"])),
        }
        for title, markup in parts.items():
            if markup:
                sections[title] += f"<h3>{escape(entry['label'])}</h3>{markup}"
    sections["Scopes"] = note(scopes.legend(summary)) + sections["Scopes"]
    sections["Errors"] = errors(summary)
    states = plural(sum(row["states"] or 0 for row in summary.scopes), "state")
    result = [scopes.result_sentence(entry["label"], own) for entry, own in configurations]
    result += summary.result[len(configurations) :]  # the sentences about the whole sweep
    if len(configurations) > 1:
        result = with_headline(ending, result, summary)
    return document(location, states, result, "", sections)


def urgency(rows: Sequence[Row]) -> int:
    return min([*scopes.STATUSES].index(row["status"]) for row in rows)
