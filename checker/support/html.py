"""Small HTML tables for notebooks. All text is escaped."""

from __future__ import annotations

import html
import re
from collections.abc import Iterable, Sequence

from roamcheck.nodes.masking import masked

from .text import escape_controls

STYLE = "text-align:left;vertical-align:top;white-space:pre-wrap;padding:2px 8px"
# Jupyter typesets whatever stands between two dollar signs. These stop MathJax 2 and 3.
NO_MATH = "tex2jax_ignore mathjax_ignore"


def escape(text: str) -> str:
    """Return text for HTML or SVG, with no markup or secret, and visible control characters."""
    return html.escape(escape_controls(masked(text), keep="\n\t"))


def prose(text: str) -> str:
    """Return a sentence as `escape` does, but with each `quoted` part set as code.

    A user's value needs `escape` instead, since its backticks are data.
    """
    return re.sub(r"(?<!`)`([^`\n]+)`(?!`)", r'<code class="inline">\1</code>', escape(text))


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
    return f'<div class="{NO_MATH}">{paragraph(heading)}{table}{paragraph(footer)}</div>'


def html_text(text: str) -> str:
    """Return text as a terminal shows it."""
    return (
        f'<pre style="margin:8px;font-family:monospace;white-space:pre-wrap">{escape(text)}</pre>'
    )


def html_details(summary: str, text: str) -> str:
    """Return `text` in a collapsed section."""
    heading = f'<summary class="{NO_MATH}">{escape(summary)}</summary>'
    return f"<details>{heading}{html_text(text)}</details>"
