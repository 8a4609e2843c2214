"""Terminal output: tables, progress lines and JSON.

Results go to standard output; progress and warnings go to standard error.
"""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, redirect_stdout
from pathlib import Path
from textwrap import fill
from time import monotonic
from typing import TYPE_CHECKING, Any

import click

from roamcheck.app.output import GuardedStream
from roamcheck.checker.engines.system_memory import resident
from roamcheck.checker.files import require_writable_file, write_text
from roamcheck.checker.jsonlines import encode_line
from roamcheck.checker.stats import Stats
from roamcheck.checker.text import escape_controls, format_table
from roamcheck.checker.verdict import (
    Progress,
)
from roamcheck.spec.properties import PROPERTIES

if TYPE_CHECKING:
    from rich.console import Console

    from roamcheck.checker.pubsub.coverage.causes import Cause
    from roamcheck.checker.pubsub.enumeration.batch import BatchSummary

MAX_CAUSES_SHOWN = 20  # JSON lists all of them
PIPE_WIDTH = 160
COLOURS = {
    **dict.fromkeys(("holds", "reachable"), "green"),
    **dict.fromkeys(("violated", "unreachable"), "red"),
    **dict.fromkeys(("holds (bounded)", "holds-within", "unknown"), "yellow"),
}


def out() -> Console:
    """Standard output; as wide as the text needs when it is not a terminal."""
    from rich.console import Console  # takes a while to load, and is not needed for JSON

    return Console(
        width=None if sys.stdout.isatty() else PIPE_WIDTH,
        highlight=False,
        emoji=False,
        soft_wrap=True,
    )


def say(text: str, *, flush: bool = False) -> None:
    """Print `text` on standard output, with control characters escaped."""
    print(escape_controls(text, keep="\n\t"), flush=flush)


def warn(text: str) -> None:
    """Print `text` on standard error, after the program's name."""
    print("roamcheck:", escape_controls(text, keep="\n\t"), file=sys.stderr)


def as_json(value: Any) -> str:
    """Return `value` as one line of JSON."""
    return encode_line(value)


def redirect_model_output() -> AbstractContextManager[Any]:
    """Send the model's `print` output to standard error, so that it cannot corrupt the results."""
    return redirect_stdout(sys.stderr)


class JsonLines:
    """The destination of `--json`.

    Standard output is written line by line. A file is written atomically when the command ends,
    even after an error.
    """

    def __init__(self, target: str | None) -> None:
        """Raise FileError now, before any work is done, if the file is not writable."""
        self.target = target
        self.lines: list[str] = []
        if target not in (None, "-"):
            require_writable_file(Path(str(target)))
            if isinstance(sys.stdout, GuardedStream):
                sys.stdout.is_optional = True
            click.get_current_context().call_on_close(self.close)

    @property
    def quiet(self) -> bool:
        """Whether JSON goes to standard output, so that no text may be printed there."""
        return self.target == "-"

    def add(self, record: Any) -> None:
        """Append `record` as one line."""
        if self.target == "-":
            say(as_json(record), flush=True)
        elif self.target is not None:
            self.lines.append(as_json(record))

    def close(self) -> None:
        """Write the buffered lines to the file. Raises FileError."""
        if self.lines:
            write_text(Path(str(self.target)), "".join(line + "\n" for line in self.lines))
            self.lines = []


def prompt(text: str) -> str:
    """Read a line from standard input. Raises EOFError."""
    return input(text)


@contextmanager
def status(label: str = "") -> Iterator[Callable[[str], None]]:
    """Yield a function that updates a progress line on standard error.

    The line appears after two seconds, and only on a terminal.
    """
    if not sys.stderr.isatty() and not os.environ.get("FORCE_COLOR"):
        yield lambda _: None
        return
    from rich.console import Console
    from rich.text import Text

    start_time = monotonic()
    with Console(stderr=True, emoji=False).status("") as line:
        line.stop()

        def show(text: str) -> None:
            seconds = monotonic() - start_time
            if seconds >= 2:
                line.start()
                prefix = f"{label}: " if label else ""
                line.update(Text(escape_controls(f"{prefix}{text}, {seconds:,.0f} s")))

        yield show


@contextmanager
def progress(label: str) -> Iterator[Callable[[Progress], None]]:
    """Yield a callback that shows the progress of an exhaustive search."""
    with status(label) as show:

        def observe(snapshot: Progress) -> None:
            seconds, memory = (
                max(snapshot.seconds, 0.001),
                resident() >> 20,
            )
            learnt = (
                f", {snapshot.values:,} local values, {snapshot.answers:,} table entries"
                if snapshot.values
                else ""
            )
            left = (
                f"; perhaps {snapshot.expected:,} states,"
                f" {(snapshot.expected / snapshot.states - 1) * seconds:,.0f} s more"
                if snapshot.expected
                else ""
            )
            show(
                f"{snapshot.states:,} states, {snapshot.transitions:,} transitions,"
                f" {snapshot.states / seconds:,.0f} states/s, frontier {snapshot.frontier:,}, depth"
                f" {snapshot.depth}, {memory:,.0f} MiB{learnt}{left}"
            )

        yield observe


@contextmanager
def counting(noun: str, expected: float) -> Iterator[Callable[[int], None]]:
    """Yield a callback that shows how many of about `expected` items are done."""
    with status() as show:
        start_time = monotonic()
        yield lambda done: show(
            f"{done:,}, {done / (monotonic() - start_time):,.0f} a second; of perhaps {expected:,.0f}"
            f" {noun} at most"
        )


def print_enumeration_summary(
    totals: BatchSummary, complete: bool, seconds: float, paths: Mapping[Cause, Path]
) -> None:
    """Print the violations per property, and the smallest scenario for each distinct cause."""
    from roamcheck.checker.pubsub.coverage.line_tags import describe

    console, extent = out(), "all" if complete else "the first"
    console.print(
        f"{extent} {totals.scenarios:,} scenarios, {totals.violating:,} violate what was promised"
        f" ({totals.violating / totals.scenarios:.1%}), {totals.states:,} states, {seconds:.1f} s"
    )
    if totals.unfired:
        console.print(
            f"[yellow]{totals.unfired:,} of them have a move that fires in no run[/yellow]"
        )
    promised = {name: PROPERTIES[name].required for name in totals.violated}
    rows = sorted(totals.violated.items(), key=lambda item: (not promised[item[0]], -item[1]))
    if not rows:
        return
    table(
        ("property", "scenarios", "shortest"),
        [
            (
                name if promised[name] else f"{name} (not promised)",
                f"{count:,}",
                str(totals.shortest[name]),
            )
            for name, count in rows
        ],
    )
    causes = totals.ranked_causes()
    if causes:
        console.print(
            f"\n{len(causes):,} distinct causes (property, conjunct, printed lines passed); the"
            f" commonest {min(len(causes), MAX_CAUSES_SHOWN)}:"
        )
        table(
            ("property", "scenarios", "steps", "smallest example", "lines"),
            [
                (
                    cause.property,
                    f"{example.count:,}",
                    str(example.length),
                    str(paths.get(cause, example.scenario.name)),
                    describe(cause.lines),
                )
                for cause, example in causes[:MAX_CAUSES_SHOWN]
            ],
        )


def width() -> int:
    """Return the terminal's width, or a generous one for pipes."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else PIPE_WIDTH


def paragraphs(lines: Iterable[str]) -> None:
    """Print lines of prose; on a terminal, wrap them between words."""
    for line in map(escape_controls, lines):
        wrapped = fill(
            line, width(), subsequent_indent="  ", break_on_hyphens=False, break_long_words=False
        )
        say(wrapped if sys.stdout.isatty() else line)


def property_table(
    columns: Sequence[str], rows: Sequence[Sequence[str]], paths: Sequence[Path | None]
) -> None:
    """Print a row for each property, and below it the path of its trace, if any."""
    is_coloured = (sys.stdout.isatty() or os.environ.get("FORCE_COLOR")) and not os.environ.get(
        "NO_COLOR"
    )

    def style(cell: str) -> str:
        colour = COLOURS.get(cell.rstrip("0123456789 "))
        return click.style(cell, fg=colour) if colour and is_coloured else cell

    notes = {index: str(path) for index, path in enumerate(paths) if path is not None}
    for line in format_table(columns, rows, width(), notes, style):
        print(line)  # the cells are escaped already, and the colours must stay


def print_search_stats(stats: Stats) -> None:
    """Print the search rate, the transitions per action, and what makes the state space large."""
    rate = stats.states / stats.seconds if stats.seconds else 0
    out().print(
        f"rate {rate:,.0f} states/s; transitions by action: "
        + ", ".join(f"{escape(a)} {n:,}" for a, n in stats.transitions_by_action.items())
    )
    if stats.growth is not None:
        out().print(
            "local values by slot: "
            + format_largest(stats.growth.values)
            + "; reactions worked out by step: "
            + format_largest(stats.growth.evaluations)
        )
        states = stats.states
        grows = [name for name, n in stats.growth.values.items() if 10 * n > states > 1_000]
        for name in grows[:1]:
            out().print(
                f"{escape(name)} has new values as long as there are new states: what looks at it"
                " is worked out each time, which is slow"
            )


def format_largest(counts: Mapping[str, int], limit: int = 8) -> str:
    """Return the `limit` largest non-zero counts as text."""
    ordered = sorted(counts.items(), key=lambda item: -item[1])
    omitted = len([number for _, number in ordered[limit:] if number])
    return escape(", ".join(f"{name} {number:,}" for name, number in ordered[:limit] if number)) + (
        f" and {omitted} more" if omitted else ""
    )


def table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    """A plain table."""
    print_table(columns, ([escape(cell) for cell in row] for row in rows))


def print_table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    """A table whose cells have markup."""
    from rich.table import Table

    shown = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0))
    for column in columns:
        shown.add_column("\n".join(map(escape, column.split("\n"))), overflow="fold")
    for row in rows:
        shown.add_row(*row)
    out().print(shown)


def escape(text: str) -> str:
    """Text in which rich finds no markup."""
    from rich.markup import escape

    return escape(escape_controls(text))
