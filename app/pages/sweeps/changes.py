"""Render the part of an HTML report that shows where two protocols get different verdicts.

It lists the configurations in which only the base protocol violates a property (fixed), and those
in which only the other protocol does (broken).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.report.wording.changes import Entry
from roamcheck.checker.sweeps.report.wording.overview import Row

from .causes import Traces, cause_box, replay_hint

MAX_DRAWN_CHARACTERS = 1_000_000  # of drawn traces; broken and fixed each get this much


class ChangeRows:
    """The rows of the fixed and broken configurations, with as many traces drawn as fit.

    A row without a drawing links to a drawn trace that has the same cause of failure.
    """

    def __init__(self, changes: Sequence[Row], traces: Traces) -> None:
        self.first = next(iter(changes), None)
        self.drawings: dict[int, tuple[str, str]] = {}  # by the number of the configuration
        self.examples: dict[str, Row] = {}  # by cause
        firsts = {row["cause"]: row["number"] for row in reversed(changes)}
        sizes = Counter[str]()
        # Draw one trace of each cause first, so that every row has a drawing to link to.
        for row in sorted(changes, key=lambda row: firsts[row["cause"]] != row["number"]):
            if sizes[row["change"]] < MAX_DRAWN_CHARACTERS:
                sentence, body = traces.draw(row)
                self.drawings[row["number"]] = sentence, body
                self.examples.setdefault(row["cause"], row)
                sizes[row["change"]] += len(body)

    def render(self, entry: Entry, row: Row | None) -> str:
        """Return the HTML of one configuration. `row` is its item in `summary.changes`, if any."""
        heading = f"<b>{escape(entry.name)}</b>: {escape(entry.properties)}"
        if row is None:
            return f'<div class="cause">{heading}</div>'
        heading += f"<small>{prose(row['description'] or '')}</small>"
        return cause_box(heading, self.trace(row), row is self.first and row["change"] == "broken")

    def trace(self, row: Row) -> str:
        steps = plural(row["length"], "step")
        fact = escape(f"{row['protocol']} violates {row['property']} in {steps}.")
        if row["number"] in self.drawings:
            sentence, body = self.drawings[row["number"]]
            return f'<p id="c{row["number"]}">{fact} <b>{prose(sentence)}</b></p>{body}'
        link = ""
        if example := self.examples.get(row["cause"]):
            name = escape(example["scenario"])
            link = f' <a href="#c{example["number"]}">The trace of {name}</a> has the same cause.'
        return f"<p>{fact} The page has no room to draw it.{link}</p>{replay_hint(row)}"
