"""Small HTML tables for notebooks. All text is escaped."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from html import escape

STYLE = "text-align:left;vertical-align:top;white-space:pre-wrap;padding:2px 8px"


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


def html_details(summary: str, html: str) -> str:
    """Return `html` in a collapsed section."""
    return f"<details><summary>{escape(summary)}</summary>{html}</details>"
