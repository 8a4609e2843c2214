"""Format the *closing block*: the summary with PASSED or FAILED that ends a run's output.

Commands, failed tests and printed results all end with this block. An `Ending` holds its data: the
verdict, the cause of a failure, labelled facts such as what was assumed, and commands to run next.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from math import ceil

from roamcheck.checker.support.facts import Coverage, Fact, as_fact
from roamcheck.checker.support.text import escape_controls, format_ranges, text_width, wrap_words
from roamcheck.checker.verdicts.ending import Citation, Clue, Command, Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode

lazy from .keywords import as_keywords

Paint = Callable[[str, str], str]  # styles a text, given the name of a style of the library `rich`
Rows = Mapping[str, Sequence[str]]  # the lines of each label

SCREEN_ROWS = 22  # a terminal has 24, of which a prompt may take two
MAX_CAUSE_ROWS = 4  # a cause may quote a long value, which the trace shows in full
MAX_PLACES = 3
LABEL_WIDTH = 10
HELP = "help:"
WORD_STYLES = {
    Word.PASSED: "bold green",
    Word.FAILED: "bold red",
    # Yellow is hard to read on a light background.
    Word.UNDECIDED: "bold magenta",
    Word.NOT_PASSED: "bold magenta",
    Word.MEASURED: "bold cyan",
}
EXIT_REASONS = {
    ExitCode.INTERRUPTED: "it was interrupted; the results are partial",
    ExitCode.DISAGREES: "a trace does not replay; see the error above",
    ExitCode.USAGE: "there was an error; see above",
    ExitCode.FAILED: "there was an error; see above",
}


def unpainted(text: str, style: str) -> str:
    return text


def closing_lines(ending: Ending, is_verbose: bool = False, paint: Paint = unpainted) -> list[str]:
    """Return the lines of the closing block, wrapped and with control characters escaped.

    The verdict must stay on the screen, but no fact that limits it may be left out. So if the block
    is too tall, the longest facts move above the verdict, but the names of the violated properties
    stay. The details that `-v` adds also go above the verdict.
    """
    facts = [*map(as_fact, ending.facts), *exit_facts(ending)]
    below = by_label(fact for fact in facts if not needs_verbose(fact, ending))
    above = {label: below.pop(label) for label in ending.aside if label in below}
    violated = by_label([Fact("violated", ", ".join(ending.violated))])

    def block(paint: Paint) -> list[str]:
        return [
            *verdict_lines(ending, paint),
            *clue_lines(ending.clues, text_width(), paint, is_verbose),
            *row_lines(violated | below, paint),
            *help_lines(ending.commands[: ending.shown_commands], paint),
        ]

    while below and height(block(unpainted)) > SCREEN_ROWS:
        movable = [label for label in below if label != "violated"] or below
        longest = max(movable, key=lambda label: height(row_lines({label: below[label]})))
        above[longest] = below.pop(longest)
    lines: list[str] = []
    if is_verbose:
        lines += row_lines(by_label(fact for fact in facts if needs_verbose(fact, ending)), paint)
        lines += help_lines(ending.commands[ending.shown_commands :], paint)
    lines += row_lines(above, paint)
    return [*lines, "", *block(paint)] if lines else block(paint)


def closing_text(ending: Ending, is_verbose: bool = False) -> str:
    """Return the closing block for Python or pytest: with keywords for flags, and no exit code."""
    facts = [f.reworded(f.label, as_keywords(f.text)) for f in map(as_fact, ending.facts)]
    # The cause of a failure is the user's own text, so flags in it are not translated.
    cause = ending.cause if ending.word is Word.FAILED else as_keywords(ending.cause)
    headline = as_keywords(ending.headline)
    ending = ending._replace(headline=headline, cause=cause, facts=facts, exit_code=None)
    return "\n".join(closing_lines(ending, is_verbose))


def needs_verbose(fact: Fact, ending: Ending) -> bool:
    """Return whether the fact is shown only with `-v`.

    That applies to details, and to how much was searched if there is a counterexample.
    """
    return fact.is_detail or (isinstance(fact, Coverage) and ending.has_counterexample)


def outcome_lines(outcomes: Iterable[Fact]) -> list[str]:
    """Return the lines that list the properties' outcomes, before the closing block."""
    return [*row_lines(by_label(outcomes))]


def exit_facts(ending: Ending) -> Iterator[Fact]:
    code = ending.exit_code
    if code is not None and code != ending.word.exit_code:
        reason = EXIT_REASONS.get(code, ending.exit_reason)
        yield Fact("exit code", f"{code:d}, since {reason}" if reason else f"{code:d}")


def by_label(facts: Iterable[Fact]) -> dict[str, list[str]]:
    rows: dict[str, list[str]] = {}
    for fact in facts:
        if fact.text:  # a fact that is only the title of a list has no text
            rows.setdefault(fact.label, []).extend(fact.text.split("\n"))
    return rows


def verdict_lines(ending: Ending, paint: Paint) -> Iterator[str]:
    word = ending.word
    codes = f"[{', '.join(ending.refused)}] " if ending.refused else ""
    first, *rest = wrapped(codes + ending.headline, len(word) + 2)
    yield f"{paint(word, WORD_STYLES[word])}  {first}"
    yield from (" " * (len(word) + 2) + line for line in rest)
    if ending.cause:
        cause = wrapped(ending.cause, 2)
        if len(cause) > MAX_CAUSE_ROWS:
            cause[MAX_CAUSE_ROWS:] = ["…"]
        yield from (f"  {line}" for line in cause)
    for place in ending.places[:MAX_PLACES]:
        first, *rest = wrapped(place, 6)
        yield f"  --> {first}"
        yield from (f"      {line}" for line in rest)
    if others := ending.places[MAX_PLACES:]:
        yield f"      and {len(others)} more"


def clue_lines(
    clues: Iterable[Clue], width: int, paint: Paint = unpainted, is_verbose: bool = False
) -> Iterator[str]:
    """Yield the lines of the clues, which are notes on how a counterexample came about.

    Each clue is printed beside its step's label, above the source lines that it cites. Without
    `is_verbose`, a line that has a `reference` is only named.
    """
    margin = LABEL_WIDTH + 3
    shown = set()
    for clue in clues:
        named = [each for each in clue.lines if each.reference() and not is_verbose]
        sentence = f"{clue.text} ({format_references(named)})" if named else clue.text
        rows = wrap_words(escape_controls(sentence), width - margin, "")
        for line in (each for each in clue.lines if each not in named):
            texts = [f"{line.place}: {line.source}"]
            if line.remark and (clue.step, line) not in shown:
                texts.append(f"  {line.remark}")
            shown.add((clue.step, line))
            for text in texts:
                rows += wrap_words(escape_controls(text), width - margin, "    ")
        yield f"  {paint(clue.label.ljust(LABEL_WIDTH), 'bold')} {rows[0]}"
        yield from (" " * margin + row for row in rows[1:])


def format_references(citations: Iterable[Citation]) -> str:
    """Return a text such as "TR19 Algorithm 7, lines 48, 52"."""
    numbers: dict[str, set[int]] = {}
    for title, lines in filter(None, (each.reference() for each in citations)):
        numbers.setdefault(title, set()).update(lines)
    return "; ".join(
        f"{name}, {'lines' if len(own) > 1 else 'line'} {format_ranges(tuple(sorted(own)))}"
        for name, own in numbers.items()
    )


def row_lines(rows: Rows, paint: Paint = unpainted) -> Iterator[str]:
    """Yield a table of two columns, with each label on the left and its texts on the right."""
    width = max([LABEL_WIDTH, *(len(label) + 1 for label in rows)])
    for label, texts in rows.items():
        # If a label has several texts, indent wrapped lines to show where each text begins.
        hang = "  " if len(texts) > 1 else ""
        first, *rest = (line for text in texts for line in wrapped(text, width + 3, hang))
        yield f"  {paint(escape_controls(label).ljust(width), 'dim')} {first}"
        yield from ((" " * (width + 3) + line).rstrip() for line in rest)


def help_lines(commands: Iterable[Command], paint: Paint = unpainted) -> Iterator[str]:
    """Yield each command on one line, however long, so that it can be pasted into any shell."""
    margin = LABEL_WIDTH + 3
    for command in commands:
        purpose = wrapped(f"{command.purpose}:", margin) if command.purpose else []
        first, *rest = *purpose, escape_controls(command.line)
        yield f"  {paint(HELP.ljust(LABEL_WIDTH), 'bold cyan')} {first}"
        yield from (" " * margin + line for line in rest)


def wrapped(text: str, margin: int, hang: str = "") -> list[str]:
    own_indent = " " * (len(text) - len(text.lstrip(" ")))
    return wrap_words(escape_controls(text), text_width() - margin, own_indent + hang)


def height(lines: Iterable[str]) -> int:
    width = text_width()
    return sum(ceil(len(line) / width) for line in lines)
