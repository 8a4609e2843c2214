"""Render the result of `roamcheck compare`, which compares two protocols, as an HTML page."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.news import grouped
from roamcheck.checker.support.facts import some_of
from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.storage.files import FileError, read_text
from roamcheck.checker.support.text import plural, shell_command
from roamcheck.checker.sweeps.comparison.result import Change, Comparison
from roamcheck.checker.sweeps.comparison.verdict import as_argument
from roamcheck.checker.sweeps.stores.locations import path_between

from .causes import cause_box, drawing
from .page import folded, note, paragraphs, report_page, table, text_table

# The most traces to draw for each property in a section, such as "Broken". Each takes up to a
# second.
MAX_DRAWN = 4


def render_comparison(
    result: Comparison, figures: Sequence[Sequence[str]], svg: str, out: Path
) -> str:
    """Return the page for the folder `out`.

    `figures` begins with its columns' names, and `svg` may be empty.
    """
    home = out.resolve().parent  # paths start here, so that they hold in a copy of the study
    broken = Section("broken", "Breaks", result.broken, result.protocol, result.base)
    unpromised = Section(
        "unpromised", "Breaks, but not required", result.unpromised, result.protocol
    )
    fixed = Section("fixed", "Fixes", result.fixed, result.base)
    lacks = ", ".join(result.unsupported)
    lacks = lacks and f"<p>Moves that only {escape(f'{result.base} supports: {lacks}')}.</p>"
    sections = {
        "Broken": broken.render(home),
        "Not required, but holds for the base": unpromised.render(home),
        "Fixed": fixed.render(home),
        "Never ran": "".join(map(note, result.unreached)),
        "Limits": paragraphs(limits(result)),
        "Warnings": "".join(map(note, result.warnings)),
    }
    sentences = [result.headline, result.first_to_fail]
    if result.shared_breaks:
        sentences.insert(1, f"{result.shared_breaks}.")
    for label, reasons in (
        ("In doubt", result.doubts),
        ("It does not pass, because of these warnings", result.refused),
        ("Accepted warnings", result.accepted),
        ("Unfinished, so continue with --resume", result.unfinished),
    ):
        if reasons:
            sentences.append(f"{label}: {'; '.join(reasons)}.")
    top = lacks
    if rows := [*broken.overview(), *unpromised.overview(), *fixed.overview()]:
        top += table(["", "property", "scenarios", "such as"], rows, is_whole=True)
        top += note("A fixed or broken scenario counts for one property, but may concern more.")
        top += note(f"Run the commands in the folder that contains {out.resolve().name}.")
    if result.measures:
        intervals = note(
            f"A difference is {result.protocol} minus {result.base}, ± its 95% margin."
        )
        numbers = f"<div>{text_table(figures[0], figures[1:])}{intervals}</div>"
        top += f'<div class="measures">{numbers}{svg}</div>'
    title = f"{result.protocol} against {result.base}"
    return report_page(title, f"roamcheck compare · {title}", sentences, top, sections)


def limits(result: Comparison) -> list[str]:
    tried = result.tried
    lines = [
        f"Tried: {tried.listed:,} listed and {tried.found:,} found scenarios, and"
        f" {plural(tried.hunted, 'hunted run')}.",
        f"Both protocols fail {plural(tried.both_fail, 'scenario')}, and both pass"
        f" {tried.both_pass:,} under every schedule.",
    ]
    if tried.undecided:
        count = plural(tried.undecided, "scenario")
        lines.append(f"Undecided: {count}, unchecked or with over {tried.max_states:,} states.")
        lines.append(f"roamcheck check can search them further: {', '.join(result.undecided)}.")
    if result.unconfirmed:
        names = ", ".join(result.unconfirmed)
        lines.append(f"{result.protocol} fails these, and {result.base} may too: {names}.")
    if result.assumptions:
        lines.append(f"The figures assume: {'; '.join(result.assumptions)}.")
    return lines


class Section(NamedTuple):
    """A list of scenarios, such as the broken ones, in which `violator` violates a property."""

    key: str  # the CSS class of `verb`, and the prefix of the anchors
    verb: str
    entries: Sequence[Change]
    violator: str
    base: str = ""  # if it is named, its violations are shown too

    def groups(self) -> Iterator[tuple[str, list[Change]]]:
        """Yield the entries of each property, with the anchor of their heading."""
        for number, group in enumerate(grouped(self.entries, attrgetter("property"))):
            yield f"{self.key}-{number}", group

    def overview(self) -> Iterator[list[str]]:
        """Yield a table's row for each property, with a link to its traces."""
        for anchor, group in self.groups():
            link = f'<a href="#{anchor}">{escape(group[0].property)}</a>'
            names = escape(some_of([each.scenario for each in group]))
            yield [f'<b class="{self.key}">{self.verb}</b>', link, f"{len(group):,}", names]

    def render(self, home: Path) -> str:
        """Return the entries by property. Each property's first trace is unfolded."""
        parts = []
        for anchor, group in self.groups():
            items = [self.item(change, number, home) for number, change in enumerate(group)]
            heading = f'<h3 id="{anchor}">{escape(group[0].property)}</h3>'
            parts.append(heading + folded(items, len(items), "".join))
        return "".join(parts)

    def item(self, change: Change, number: int, home: Path) -> str:
        fact = f"{self.violator} violates {change.property} in {plural(change.length, 'step')}"
        if self.base and change.base_violates:
            fact += f"; {self.base} violates {', '.join(change.base_violates)} under some schedule"
        heading = f"<b>{escape(change.scenario)}</b>: {escape(fact)}"
        heading += f"<small>{prose(change.description)}</small>"
        trace = drawn(change) if number < MAX_DRAWN else note("To draw this trace, add --open:")
        words = (
            as_argument(path_between(home, word)) if before in ("replay", "--protocol") else word
            for before, word in pairwise(("", *change.replay))
        )
        command = escape(shell_command("roamcheck", *words))
        return cause_box(heading, f"{trace}<code>{command}</code>", is_open=number == 0)


def drawn(change: Change) -> str:
    try:
        text = read_text(change.trace)
    except FileError as error:
        return note(str(error))
    variant = dict(pairwise(change.replay)).get("--protocol")
    # Imitate a sweep's row for `drawing`. A "+" in the name marks a user-modified protocol.
    row = {"protocol": "+" if variant else "", "trace": None}
    row |= dict.fromkeys(("property", "conjunct"), change.property)
    sentence, body = drawing(row, text, variant, obstacles=[])
    return f"<p><b>{prose(sentence)}</b></p>{body}"
