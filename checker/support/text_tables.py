"""Lay out a table as text that fits a given width."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import zip_longest
from textwrap import wrap
from typing import NamedTuple

lazy from rich.cells import cell_len, set_cell_size
lazy from rich.console import Console
lazy from rich.table import Table
lazy from rich.text import Text

from roamcheck.nodes.masking import masked

from .text import GLUE, escape_controls, unbroken, wrap_words

GAP = 2
INDENT = "    "
MIN_PROSE = 20  # the least width to which prose is wrapped
MAX_KEPT_WHOLE = 32  # a column of shorter cells is not wrapped, though its heading may be


def format_table(
    columns: Sequence[str],
    rows: Sequence[Sequence[str]],
    width: int = 100,
    notes: Mapping[int, str] | None = None,
    style: Callable[[str], str] = str,
) -> list[str]:
    """Return the lines of a table, or none if there are no rows.

    Long cells wrap between words. If a table of prose still does not fit, each row becomes a list
    of fields. `notes` holds a line to print unwrapped below a row, by the row's index. `style` may
    add terminal colours to a cell.
    """
    if not rows:
        return []
    cells = [[unbroken(masked(escape_controls(cell))) for cell in row] for row in (columns, *rows)]
    table = Table(box=None, padding=(0, GAP, 0, 0), pad_edge=False, header_style="")
    least = -GAP
    has_prose = False
    for index, (title, *texts) in enumerate(zip(*cells, strict=True)):
        longest = max(map(cell_len, texts))
        is_whole = index == 0 or longest < MAX_KEPT_WHOLE  # the first column names the row
        words = " ".join([title, *texts]).split()
        minimum = max([longest if is_whole else MIN_PROSE, *map(cell_len, words)])
        least += minimum + GAP
        has_prose |= not is_whole
        is_fixed = is_whole and cell_len(title) <= minimum
        table.add_column(Text(title), min_width=minimum, no_wrap=is_fixed)
    for row in cells[1:]:
        table.add_row(*(Text.from_ansi(style(cell)) for cell in row))
    console = Console(width=max(width, least), height=1, legacy_windows=False)
    parts = console.render(table)
    rendered = "".join(part.style.render(part.text) if part.style else part.text for part in parts)
    lines = []
    index = -2  # that of the current row; the heading's is -1
    for line in [*rendered.replace(GLUE, " ").splitlines(), "end"]:
        if not line.startswith(" "):  # a row begins, since its name is never wrapped
            if notes and index in notes:
                lines.append(INDENT + escape_controls(notes[index]))
            index += 1
        lines.append(line.rstrip())
    if has_prose and not notes and max(cell_len(Text.from_ansi(x).plain) for x in lines) > width:
        return [line for row in cells[1:] for line in as_fields(cells[0], row, width)]
    return lines[:-1]


def as_fields(columns: Sequence[str], row: Sequence[str], width: int) -> Iterator[str]:
    """Yield the row's name, and then "column: cell" for each other cell that is not empty."""
    yield row[0]
    for title, cell in zip(columns[1:], row[1:], strict=True):
        if cell:
            yield from wrap_words(
                f"{INDENT}{title}: {cell.replace(GLUE, ' ')}", width, INDENT + "  "
            )


class Part(NamedTuple):
    """Some columns of a table, as lines of cells. In the `body`, a plain text is a subheading."""

    head: list[Sequence[str]]
    body: list[Sequence[str] | str]


def fitting_parts(
    table: Sequence[Sequence[str]], keys: int, width: float, length: Callable[[str], float]
) -> Iterator[Part]:
    """Yield a table's columns in parts that fit `width`, as `length` measures a text.

    The first row has the titles. The first `keys` columns name a row, so each part repeats them. If
    they would take half of each part, the widest become subheadings above their rows.
    """
    titles, *rows = ([*map(escape_controls, row)] for row in table)
    columns = range(len(titles))
    needs = [
        max(map(length, ["0", *titles[n].split(), *(row[n] for row in rows)])) for n in columns
    ]
    widths = [min(need, MAX_KEPT_WHOLE) for need in needs]

    def span(chosen: Sequence[int]) -> float:
        return sum(widths[n] + GAP for n in chosen) - GAP

    def wrapped(text: str, room: float) -> list[str]:
        tries = (wrap(text, n, break_on_hyphens=False) for n in range(2 * int(room), 0, -1))
        return next((each for each in tries if all(length(line) <= room for line in each)), [text])

    def lines(row: Sequence[str], chosen: Sequence[int]) -> list[Sequence[str]]:
        return [*zip_longest(*(wrapped(row[n], widths[n]) or [""] for n in chosen), fillvalue="")]

    repeated = [*columns[:keys]]
    while span(columns) > width and span(repeated) > width / 2:
        repeated.remove(max(repeated, key=needs.__getitem__))
    sections: dict[str, list[list[str]]] = {}
    for row in rows:
        named = (n for n in columns[:keys] if n not in repeated and row[n])
        heading = ", ".join(f"{titles[n]}={row[n]}" if n else row[n] for n in named)
        sections.setdefault(heading, []).append(row)
    parts: list[list[int]] = []
    for n in columns[keys:]:
        if not parts or span([*parts[-1], n]) > width:
            parts.append([*repeated])
        parts[-1].append(n)
    for chosen in parts or [repeated]:
        body: list[Sequence[str] | str] = []
        for heading, section in sections.items():
            body += wrapped(heading, width)
            body += (line for row in section for line in lines(row, chosen))
        yield Part(lines(titles, chosen), body)


def format_parts(table: Sequence[Sequence[str]], keys: int, width: int) -> Iterator[str]:
    """Yield the lines of a table's `fitting_parts`, with an empty line after each part."""
    for head, body in fitting_parts(table, keys, width, cell_len):
        rows = [*head, *(row for row in body if not isinstance(row, str))]
        widths = [max(map(cell_len, column)) + GAP for column in zip(*rows, strict=True)]
        for row in (*head, *body, ""):
            yield row if isinstance(row, str) else "".join(map(set_cell_size, row, widths)).rstrip()
