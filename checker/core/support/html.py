"""Small HTML tables for notebooks. All text is escaped."""

from __future__ import annotations

import html
from collections.abc import Iterable, Sequence

from .text import escape_controls

STYLE = "text-align:left;vertical-align:top;white-space:pre-wrap;padding:2px 8px"


def escape(text: str) -> str:
    """Return text for HTML or SVG, without markup and with visible control characters."""
    return html.escape(escape_controls(text, keep="\n\t"))


def html_table(
    heading: Sequence[str],
    columns: Sequence[str],
    rows: Iterable[Sequence[str]],
    footer: Sequence[str],
) -> str:
    """Return a table with lines of text above and below it."""

    def row(tag: str, cells: Sequence[str]) -> str:
        content = "".join(f'<{tag} style="{STYLE}">{escape(cell)}</{tag}>' for cell in cells)
        return f"<tr>{content}</tr>"

    def paragraph(lines: Sequence[str]) -> str:
        return f'<p style="{STYLE}">{"<br>".join(map(escape, lines))}</p>'

    body = "".join(row("td", cells) for cells in rows)
    table = f"<table><thead>{row('th', columns)}</thead><tbody>{body}</tbody></table>"
    return f"<div>{paragraph(heading)}{table}{paragraph(footer)}</div>"


def html_details(summary: str, content: str) -> str:
    """Return `content` in a collapsed section."""
    return f"<details><summary>{escape(summary)}</summary>{content}</details>"
