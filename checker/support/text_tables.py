"""Lay out a table as plain text that fits a given width."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import zip_longest

from .text import escape_controls, wrap_words

MIN_PROSE_COLUMN = 32  # if the last column is narrower, its long cells get their own lines
GAP = 2
INDENT = "    "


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
    header, *body = table = [[*map(escape_controls, row)] for row in (columns, *rows)]
    *widths, last_width = _column_widths(table, width)
    remaining = width - sum(widths) - GAP * len(widths)
    has_prose = max(widths[1:], default=0) >= MIN_PROSE_COLUMN
    last_minimum = min(last_width, MIN_PROSE_COLUMN)
    # Prose that would be squeezed below a readable width is laid out as fields instead.
    as_fields = (has_prose and remaining < last_minimum) or (
        last_width >= MIN_PROSE_COLUMN and remaining < len(header[-1])
    )

    def format_row(row: Sequence[str]) -> list[str]:
        """Return a row's lines. A last cell that is too long to fit goes below the others."""
        *cells, last = row
        is_short = len(last) <= remaining or last_width < MIN_PROSE_COLUMN
        is_inline = is_short or remaining >= MIN_PROSE_COLUMN or row is header
        last_block = wrap_words(last if is_inline else "", max(remaining, last_minimum))
        blocks = [*map(wrap_words, cells, widths), last_block]
        lines = [
            "".join(
                style(part) + " " * (size + GAP - len(part))
                for part, size in zip(parts, [*widths, 0], strict=True)
            ).rstrip()
            for parts in zip_longest(*blocks, fillvalue="")
        ]
        return lines if is_inline else lines + wrap_words(INDENT + last, width, INDENT)

    def format_fields(row: Sequence[str]) -> list[str]:
        """Return the first cell as a title, then "column: cell" for each other non-empty cell."""
        fields = zip(header[1:], row[1:], strict=True)
        texts = (f"{INDENT}{name}: {cell}" for name, cell in fields if cell)
        return [
            row[0],
            *(line for text in texts for line in wrap_words(text, width, INDENT + "  ")),
        ]

    lines = [] if as_fields else format_row(header)
    for index, row in enumerate(body):
        lines += format_fields(row) if as_fields else format_row(row)
        if notes and index in notes:
            lines.append(INDENT + escape_controls(notes[index]))
    return lines


def _column_widths(table: Sequence[Sequence[str]], width: int) -> list[int]:
    """Narrow the widest columns until the table fits. Only headers and prose may wrap.

    Returns each column's width. The first row of `table` is the header, and `width` is the limit
    for a line. No column gets narrower than its longest word, so the table may still be too wide.
    """
    widths = []
    minimums = []
    for cells in zip(*table, strict=True):
        longest_word = max(map(len, " ".join(cells).split()), default=0)
        widths.append(max(map(len, cells)))
        minimums.append(max(longest_word, min(max(map(len, cells[1:])), MIN_PROSE_COLUMN)))
    minimums[0] = widths[0]  # the first column names the row
    # One round for each character by which the table is too wide.
    for _ in range(sum(widths) + GAP * (len(widths) - 1) - width):
        shrinkable = [i for i, minimum in enumerate(minimums) if widths[i] > minimum]
        if not shrinkable:
            break
        widths[max(shrinkable, key=widths.__getitem__)] -= 1
    return widths
