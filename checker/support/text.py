"""Plain text for terminals: visible control characters, and tables that fit a given width."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import zip_longest
from textwrap import wrap

ITEM = "  - "  # begins a line of a list
MIN_PROSE_COLUMN = 32  # if the last column is narrower, its long cells get their own lines
GAP = 2
INDENT = "    "
# Control characters, line separators, bidirectional overrides, and what UTF-8 or XML cannot hold.
CONTROLS = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]")


def escape_controls(text: str, keep: str = "") -> str:
    """Replace control characters, except those in `keep`, by escapes. Valid JSON stays valid."""

    def escape(match: re.Match[str]) -> str:
        char = match[0]
        if char in keep:
            return char
        # An ASCII control character is written as in Python's repr, without the quotes.
        return repr(char)[1:-1] if char < " " else f"\\u{ord(char):04x}"

    return CONTROLS.sub(escape, text)


def plural(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def format_ranges(numbers: tuple[int, ...]) -> str:
    """Format sorted numbers as ranges, such as "13–16, 18"."""
    runs: list[list[int]] = []
    for number in numbers:
        if runs and number == runs[-1][-1] + 1:
            runs[-1].append(number)
        else:
            runs.append([number])
    return ", ".join(str(run[0]) if len(run) == 1 else f"{run[0]}–{run[-1]}" for run in runs)


def truncate(text: str, limit: int) -> str:
    """Shorten text to at most `limit` characters, ending in an ellipsis."""
    return text if len(text) <= limit else f"{text[: limit - 1]}…"


def text_width() -> int:
    """Return the variable COLUMNS, else the terminal's width, else 80, as for a pipe."""
    # This copies `shutil.get_terminal_size`, since `shutil` imports three compression libraries.
    if (columns := os.environ.get("COLUMNS", "").strip()).isdecimal() and int(columns):
        return int(columns)
    with suppress(OSError):
        return os.get_terminal_size(1).columns or 80
    return 80


def without_lists(lines: Iterable[str]) -> list[str]:
    """Return the lines with each bulleted list joined onto the line that introduces it."""
    joined: list[str] = []
    for line in lines:
        if line.startswith(ITEM):
            separator = " " if joined[-1].endswith(":") else "; "
            joined[-1] += separator + line.removeprefix(ITEM)
        else:
            joined.append(line)
    return joined


def wrap_lines(lines: Iterable[str]) -> list[str]:
    """Wrap lines of prose to `text_width` with a hanging indent, and escape control characters."""
    width = text_width()
    wrapped = []
    for line in map(escape_controls, lines):
        # The indent of a trace line includes its step number.
        content = line.lstrip(" 0123456789") if line.startswith(" ") else line
        indent = " " * (len(line) - len(content) + 2)
        wrapped += wrap_words(line, width, indent)
    return wrapped


def wrap_words(text: str, width: int, indent: str = "") -> list[str]:
    """Wrap `text` at spaces only, so names and paths stay whole. Continuations get `indent`."""
    if len(text) <= width:
        return [text]
    # A line break would end a quoted command, so its spaces are hidden from `wrap`.
    lines = wrap(
        re.sub("`roamcheck [^`]*`", lambda command: command[0].replace(" ", "\0"), text),
        max(width, 1),
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace("\0", " ") for line in lines] or [""]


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


def shell_command(*words: object) -> str:
    """Return a command, or a part of one, that the shell splits into exactly these words."""
    if os.name == "nt":
        from .windows import powershell_word

        return " ".join(powershell_word(str(word)) for word in words)
    return shlex.join(map(str, words))
