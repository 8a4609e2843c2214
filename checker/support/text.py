"""Plain text for terminals: visible control characters, and lines that fit a given width."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterable
from textwrap import wrap
lazy from shutil import get_terminal_size

from roamcheck.nodes.masking import masked, secret_values, split_at_names

lazy from .windows import powershell_word

GLUE = "\U0010fffd"  # a private character, one column wide, at which no line is wrapped
ITEM = "  - "  # begins a line of a list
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
    text = masked(text)  # first, so that no part of a secret is left
    return text if len(text) <= limit else f"{text[: limit - 1]}…"


def text_width() -> int:
    """Return the variable COLUMNS, else the terminal's width, else 80, as for a pipe."""
    return get_terminal_size().columns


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


def unbroken(text: str) -> str:
    """Return `text` with GLUE for the spaces of quoted commands, which a line break would end."""
    return re.sub("`roamcheck [^`]*`", lambda command: command[0].replace(" ", GLUE), text)


def wrap_words(text: str, width: int, indent: str = "") -> list[str]:
    """Wrap `text` at spaces only, so names and paths stay whole. Continuations get `indent`."""
    text = masked(text)  # first, since a secret may contain spaces
    if len(text) <= width:
        return [text]
    lines = wrap(
        unbroken(text),
        max(width, 1),
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace(GLUE, " ") for line in lines] or [""]


def shell_command(*words: object) -> str:
    """Return a command, or a part of one, that the shell splits into exactly these words.

    A secret is written as a variable, which the shell expands.
    """
    texts = (masked(str(word)) for word in words)
    if os.name == "nt":
        return " ".join(map(powershell_word, texts))
    return " ".join(map(_posix_word, texts))


def _posix_word(text: str) -> str:
    first, *rest = split_at_names(text, secret_values())
    if not rest:
        return shlex.quote(text)
    word = '"' + re.sub(r'([\\"$`])', r"\\\1", first)
    for name, after in zip(rest[::2], rest[1::2], strict=True):
        word += f'${name}"{shlex.quote(after)}"' if after else f"${name}"
    return f'{word}"'.removesuffix('""')
