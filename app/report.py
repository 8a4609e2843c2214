"""What a person reads: verdict tables, counts, lists.

Standard output carries the answer, standard error progress and warnings.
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

from roamcheck.app.output import Output
from roamcheck.checker.engines.system_memory import resident
from roamcheck.checker.files import writable_file, write_text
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
    from roamcheck.checker.pubsub.enumeration.batch import Tally

SHOWN = 20  # causes in a table; JSON has all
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


def say(text: str, *, at_once: bool = False) -> None:
    """Plain text on standard output; `at_once`: whoever reads it need not wait for more."""
    print(escape_controls(text, keep="\n\t"), flush=at_once)


def warn(text: str) -> None:
    """One line on standard error."""
    print("roamcheck:", escape_controls(text, keep="\n\t"), file=sys.stderr)


def as_json(value: Any) -> str:
    """One line of JSON, keys in their order."""
    return encode_line(value)


def aside() -> AbstractContextManager[Any]:
    """What somebody's own file prints meanwhile is no answer: it goes to standard error."""
    return redirect_stdout(sys.stderr)


class JsonLines:
    """What goes to `--json`: line by line to standard output, or into a
    file that appears whole at the end of the command, whatever ends it.
    """

    def __init__(self, target: str | None) -> None:
        """Raises FileError where no file can be written."""
        self.target = target
        self.lines: list[str] = []
        if target not in (None, "-"):
            writable_file(Path(str(target)))
            if isinstance(sys.stdout, Output):
                sys.stdout.spare = True
            click.get_current_context().call_on_close(self.close)

    @property
    def quiet(self) -> bool:
        """Standard output is taken."""
        return self.target == "-"

    def add(self, record: Any) -> None:
        """One object, one line."""
        if self.target == "-":
            say(as_json(record), at_once=True)
        elif self.target is not None:
            self.lines.append(as_json(record))

    def close(self) -> None:
        """Write the file now.  Raises FileError."""
        if self.lines:
            write_text(Path(str(self.target)), "".join(line + "\n" for line in self.lines))
            self.lines = []


def prompt(text: str) -> str:
    """A line from standard input.  Raises EOFError."""
    return input(text)


@contextmanager
def status(what: str = "") -> Iterator[Callable[[str], None]]:
    """One line that says how far a long task is, once it has taken two
    seconds; on a terminal only, on standard error.
    """
    if not sys.stderr.isatty() and not os.environ.get("FORCE_COLOR"):
        yield lambda _: None
        return
    from rich.console import Console
    from rich.text import Text

    began = monotonic()
    with Console(stderr=True, emoji=False).status("") as line:
        line.stop()

        def show(text: str) -> None:
            seconds = monotonic() - began
            if seconds >= 2:
                line.start()
                prefix = f"{what}: " if what else ""
                line.update(Text(escape_controls(f"{prefix}{text}, {seconds:,.0f} s")))

        yield show


@contextmanager
def progress(what: str) -> Iterator[Callable[[Progress], None]]:
    """Show how far a search has come."""
    with status(what) as show:

        def observe(now: Progress) -> None:
            seconds, memory = (
                max(now.seconds, 0.001),
                resident() >> 20,
            )
            learnt = (
                f", {now.values:,} local values, {now.answers:,} table entries"
                if now.values
                else ""
            )
            left = (
                f"; perhaps {now.expected:,} states,"
                f" {(now.expected / now.states - 1) * seconds:,.0f} s more"
                if now.expected
                else ""
            )
            show(
                f"{now.states:,} states, {now.transitions:,} transitions,"
                f" {now.states / seconds:,.0f} states/s, frontier {now.frontier:,}, depth"
                f" {now.depth}, {memory:,.0f} MiB{learnt}{left}"
            )

        yield observe


@contextmanager
def counting(what: str, expected: float) -> Iterator[Callable[[int], None]]:
    """Show how many there are so far."""
    with status() as show:
        began = monotonic()
        yield lambda done: show(
            f"{done:,}, {done / (monotonic() - began):,.0f} a second; of perhaps {expected:,.0f}"
            f" {what} at most"
        )


def tally(found: Tally, complete: bool, seconds: float, written: Mapping[Cause, Path]) -> None:
    """What came of many scenarios: how many violate what, and the distinct
    causes with the smallest example of each.
    """
    from roamcheck.checker.pubsub.coverage.line_tags import describe

    console, extent = out(), "all" if complete else "the first"
    console.print(
        f"{extent} {found.scenarios:,} scenarios, {found.violating:,} violate what was promised"
        f" ({found.violating / found.scenarios:.1%}), {found.states:,} states, {seconds:.1f} s"
    )
    if found.unfired:
        console.print(
            f"[yellow]{found.unfired:,} of them have a move that fires in no run[/yellow]"
        )
    promised = {name: PROPERTIES[name].decisive for name in found.violated}
    rows = sorted(found.violated.items(), key=lambda item: (not promised[item[0]], -item[1]))
    if not rows:
        return
    table(
        ("property", "scenarios", "shortest"),
        [
            (
                name if promised[name] else f"{name} (not promised)",
                f"{count:,}",
                str(found.shortest[name]),
            )
            for name, count in rows
        ],
    )
    causes = found.ordered()
    if causes:
        console.print(
            f"\n{len(causes):,} distinct causes (property, conjunct, printed lines passed); the"
            f" commonest {min(len(causes), SHOWN)}:"
        )
        table(
            ("property", "scenarios", "steps", "smallest example", "lines"),
            [
                (
                    cause.property,
                    f"{example.count:,}",
                    str(example.length),
                    str(written.get(cause, example.scenario.name)),
                    describe(cause.lines),
                )
                for cause, example in causes[:SHOWN]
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


def explored(found: Stats) -> None:
    """Steps by kind, the rate, and where the states come from."""
    rate = found.states / found.seconds if found.seconds else 0
    out().print(
        f"rate {rate:,.0f} states/s; transitions by action: "
        + ", ".join(f"{escape(a)} {n:,}" for a, n in found.transitions_by_action.items())
    )
    if found.growth is not None:
        out().print(
            "local values by slot: "
            + most(found.growth.values)
            + "; reactions worked out by step: "
            + most(found.growth.reactions)
        )
        states = found.states
        grows = [name for name, n in found.growth.values.items() if 10 * n > states > 1_000]
        for name in grows[:1]:
            out().print(
                f"{escape(name)} has new values as long as there are new states: what looks at it"
                " is worked out each time, which is slow"
            )


def most(numbers: Mapping[str, int], shown: int = 8) -> str:
    """The largest of these."""
    ordered = sorted(numbers.items(), key=lambda item: -item[1])
    more = len([number for _, number in ordered[shown:] if number])
    return escape(", ".join(f"{name} {number:,}" for name, number in ordered[:shown] if number)) + (
        f" and {more} more" if more else ""
    )


def table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    """A plain table."""
    print_table(columns, ([escape(cell) for cell in row] for row in rows))


def print_table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    """A table whose cells have markup."""
    from rich.table import Table

    shown = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0))
    for column in columns:
        shown.add_column(escape(column), overflow="fold")
    for row in rows:
        shown.add_row(*row)
    out().print(shown)


def escape(text: str) -> str:
    """Text in which rich finds no markup."""
    from rich.markup import escape

    return escape(escape_controls(text))
