"""Render the result of `roamcheck compare`, which compares two protocols, as an HTML page."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.storage.files import FileError, read_text
from roamcheck.checker.support.text import plural, shell_command
from roamcheck.checker.sweeps.comparison.result import Change, Comparison

from .causes import drawing
from .page import folded, note, paragraphs, report_page, text_table

# The most traces to draw in each section, such as "Broken". Each takes up to a second.
MAX_DRAWN = 4


def render_comparison(result: Comparison, table: Sequence[Sequence[str]], svg: str) -> str:
    """Return the page. `table` begins with its columns' names, and `svg` may be empty."""
    lacks = ", ".join(result.unsupported)
    lacks = lacks and f"<p>Moves that only {escape(f'{result.base} supports: {lacks}')}.</p>"
    sections = {
        "Broken": lacks + changes(result.broken, result.protocol, is_open=True, base=result.base),
        "Not promised, but holds for the base": changes(
            result.unpromised, result.protocol, is_open=not result.broken
        ),
        "Fixed": changes(result.fixed, result.base, is_open=not result.broken),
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
    top = ""
    if result.measures:
        intervals = note(
            f"A difference is {result.protocol} minus {result.base}, ± its 95% margin."
        )
        numbers = f"<div>{text_table(table[0], table[1:])}{intervals}</div>"
        top = f'<div class="measures">{numbers}{svg}</div>'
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


def changes(entries: Sequence[Change], violator: str, is_open: bool, base: str = "") -> str:
    """Return an HTML list of the scenarios in which the protocol `violator` violates a property.

    The first `MAX_DRAWN` have their traces drawn. If `base` is named, its violations are added.
    """
    items = []
    for number, change in enumerate(entries):
        fact = f"{violator} violates {change.property} in {plural(change.length, 'step')}"
        if base and change.base_violates:
            fact += f"; {base} violates {', '.join(change.base_violates)} under some schedule"
        heading = f"<b>{escape(change.scenario)}</b>: {escape(fact)}"
        heading += f"<small>{prose(change.description)}</small>"
        trace = drawn(change) if number < MAX_DRAWN else note("To draw this trace, add --open:")
        command = escape(shell_command("roamcheck", *change.replay))
        state = " open" if is_open and number == 0 else ""
        content = f"<summary>{heading}</summary>{trace}<code>{command}</code>"
        items.append(f'<details class="cause"{state}>{content}</details>')
    return folded(items, len(items), "".join)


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
