"""Lay out a table as text that fits a given width."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

lazy from rich.cells import cell_len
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
