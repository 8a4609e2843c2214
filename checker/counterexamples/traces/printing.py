"""Size limits and helpers for printing a trace.

A trace that exceeds the limits has runs of steps replaced by a summary, called a `Fold`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from textwrap import wrap
from typing import NamedTuple

from roamcheck.checker.support.text import wrap_words
from roamcheck.checker.verdicts.failures import INDENT
from roamcheck.nodes.support.quoting import printable

# A trace is shown whole if it fits in this many rows. A row is 80 columns on any terminal, so that
# everybody sees the same steps.
MAX_ROWS = 100
VERY_LONG = 1_000  # above this many steps, repetitive steps may get only a headline
UNFOLDING = "roamcheck replay --to steps shows each step in full"


def rows(lines: Iterable[str]) -> int:
    return sum(len(wrap_words(line, 80, INDENT)) for line in lines)


def fits(texts: Sequence[Sequence[str]], max_rows: int = MAX_ROWS) -> bool:
    """Return whether the lines of all steps are few enough to be shown whole."""
    return sum(map(len, texts)) <= max_rows and sum(map(rows, texts)) <= max_rows


def note_lines(note: str) -> list[str]:
    return wrap(
        f"note: {note}",
        width=80,
        initial_indent="   ",
        subsequent_indent=INDENT,
        break_long_words=False,
        break_on_hyphens=False,
    )


def for_nodes(names: Sequence[str]) -> str:
    return f" for {printable(' and '.join(names))}" if names else ""


class Fold(NamedTuple):
    """Consecutive steps that are shown as one line."""

    steps: range  # their numbers
    text: str
    changes: tuple[str, ...] = ()  # the steps' net changes

    def lines(self) -> list[str]:
        return [f"   …  {self.text}", *(INDENT + change for change in self.changes)]
