"""Split a table of many columns into parts that fit a terminal, or the page of a paper.

A table's first row has the titles. Its first columns are keys: they name a row, so each part
repeats them. A cell may have several lines.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import groupby, zip_longest
from textwrap import wrap
from typing import NamedTuple

from .text import escape_controls
from .text_tables import GAP

type Texts = Sequence[str]
MAX_COLUMN = 36  # longer cells are wrapped
MAX_TURNED_TITLE = 20  # likewise, the titles of a transposed table
FEW_PARTS = 2  # a table of so few parts is never transposed


class Part(NamedTuple):
    """Some columns of a table, as lines of cells. In the `body`, a plain text is a subheading."""

    head: list[Texts]
    body: list[Texts | str]

    def pages(self, lines: int) -> list[list[Texts | str]]:
        """Split the body after about so many lines. A page that continues a section names it."""
        pages: list[list[Texts | str]] = [[]]
        heading: list[Texts | str] = []
        for is_heading, group in groupby(self.body, lambda line: isinstance(line, str)):
            if is_heading:
                heading = [*group]
                continue
            for number, line in enumerate(group):
                # Avoid a break within a row, whose further lines have an empty first cell.
                if len(pages[-1]) >= lines + (0 if line[0] else 3):
                    pages.append([])
                pages[-1] += [*heading, line] if number == 0 or not pages[-1] else [line]
        return pages


class Layout(NamedTuple):
    width: float
    length: Callable[[str], float]  # measures a text, in the unit of `width`

    def fitting_parts(self, table: Sequence[Texts], keys: int) -> list[Part]:
        """Return the table in parts that fit the width.

        The widest keys become subheadings, if that saves lines. A table of many columns and few
        rows is transposed, if that saves lines or leaves one part.
        """
        table = [[escape_controls(cell, keep="\n") for cell in row] for row in table]
        widths = self.column_widths(table)
        keys = min(keys, len(widths) - 1)  # a part needs a column
        by_width = sorted(range(keys), key=widths.__getitem__)
        layouts = (
            self.split(table, widths, keys, sorted(by_width[:count]))
            for count in range(keys, -1, -1)
            if span(widths, by_width[:count]) + GAP + max(widths[keys:], default=0) <= self.width
        )
        parts = min(layouts, key=height)
        if len(parts) <= FEW_PARTS:
            return parts
        turned = [*zip(*table, strict=True)]
        widths = self.column_widths(turned)
        widths[0] = min(widths[0], MAX_TURNED_TITLE)
        others = self.split(turned, widths, 1, [0])
        return others if len(others) == 1 else min(parts, others, key=height)

    def column_widths(self, table: Sequence[Texts]) -> list[float]:
        """Return the room for each column. A title is wrapped between its words."""
        texts = (
            ["0", *title.split(), *"\n".join(cells).split("\n")]
            for title, *cells in zip(*table, strict=True)
        )
        return [
            min(max(map(self.length, each)), MAX_COLUMN, self.width / 2 - GAP) for each in texts
        ]

    def split(
        self, table: Sequence[Texts], widths: list[float], keys: int, repeated: list[int]
    ) -> list[Part]:
        """Return parts that begin with the keys `repeated`. The other keys become subheadings."""
        titles, *rows = table
        sections: dict[str, list[Texts]] = {}
        for row in rows:
            named = (n for n in range(keys) if n not in repeated and row[n])
            heading = ", ".join(f"{titles[n]}={row[n]}" if n else row[n] for n in named)
            sections.setdefault(heading, []).append(row)
        groups: list[list[int]] = []
        for n in range(keys, len(titles)):
            if not groups or span(widths, [*groups[-1], n]) > self.width:
                groups.append([*repeated])
            groups[-1].append(n)

        def lines(row: Texts, columns: list[int]) -> list[Texts]:
            return [*zip_longest(*(self.wrapped(row[n], widths[n]) for n in columns), fillvalue="")]

        parts: list[Part] = []
        for columns in groups:
            body: list[Texts | str] = []
            for heading, section in sections.items():
                if heading and not (parts and len(sections) == 1):  # say a common one only once
                    body += self.wrapped(heading, self.width)
                body += (line for row in section for line in lines(row, columns))
            parts.append(Part(lines(titles, columns), body))
        return parts

    def wrapped(self, text: str, room: float) -> list[str]:
        lines = given = text.split("\n")
        characters = min(len(text), 2 * int(room))
        while characters and any(self.length(line) > room for line in lines):
            lines = [x for line in given for x in wrap(line, characters, break_on_hyphens=False)]
            characters -= 1
        return lines


def height(parts: list[Part]) -> int:
    """Count the lines of the parts. A subheading counts thrice, since it interrupts the columns."""
    lines = (line for head, body in parts for line in (*head, *body, ()))
    return sum(3 if isinstance(line, str) else 1 for line in lines)


def span(widths: list[float], columns: list[int]) -> float:
    return sum(widths[n] + GAP for n in columns) - GAP
