"""The rows of the summary that ends a check's output, such as "assumes: FIFO links".

Each row is a `Fact`: a labelled statement about the check, such as a bound or an assumption.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Self

MAX_NAMED = 3


class Fact(str):
    """A labelled row of the final summary.

    As a string, it is a line that makes sense alone. HTML pages and stored results use that line. A
    plain `str` is accepted in place of a `Fact`, and is always shown, as a note.

    Attributes:
        label: One or two words, such as "assumes".
        text: What follows the label. It may have several lines.
        is_detail: Whether it is shown only with `-v`, since it does not qualify the verdict.
        phrases: The parts of `text`, if `listing` has joined it.
    """

    label: str
    text: str
    is_detail: bool
    phrases: tuple[str, ...] = ()

    def __new__(
        cls, label: str, text: str, line: str | None = None, is_detail: bool = False
    ) -> Self:
        fact = super().__new__(cls, f"{label}: {text}" if line is None else line)
        fact.label = label
        fact.text = text
        fact.is_detail = is_detail
        return fact

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.label, self.text, str(self), self.is_detail), vars(self)

    def reworded(self, label: str, text: str, line: str | None = None) -> Self:
        """Return a fact of the same kind with other words."""
        return type(self)(label, text, line, self.is_detail)


class Coverage(Fact):
    """A fact about the search: how its runs were drawn, or what it has left out.

    It qualifies a pass but not a counterexample, so after a failure only `-v` shows it.
    """


def labelled(label: str, line: str) -> Fact:
    """Return a fact whose string value is just `line`, which must make sense without `label`."""
    return Fact(label, line, line)


def listing(label: str, *phrases: str) -> Fact:
    """Return a fact that joins the phrases. It also keeps each phrase, so runs can be compared."""
    fact = Fact(label, "; ".join(phrases))
    fact.phrases = phrases
    return fact


def phrases_of(text: str) -> list[str]:
    """Split a row's text at the semicolons outside parentheses."""
    return re.split(r"; (?![^()]*\))", text)


def coverage_line(label: str, line: str) -> Coverage:
    """Return a `Coverage` fact. `line` must make sense without `label`."""
    return Coverage(label, line, line)


def detail(label: str, line: str) -> Fact:
    """Return a fact that only `-v` shows. `line` must make sense without `label`."""
    return Fact(label, line, line, is_detail=True)


def as_fact(line: str) -> Fact:
    return line if isinstance(line, Fact) else labelled("note", line)


def as_coverage(line: str) -> Coverage:
    fact = as_fact(line)
    return Coverage(fact.label, fact.text, str(fact), fact.is_detail)


def some_of(names: Sequence[str]) -> str:
    others = len(names) - MAX_NAMED
    return "; ".join(names[:MAX_NAMED]) + (f" and {others:,} more" if others > 0 else "")


def merged(configurations: Sequence[tuple[str, Iterable[Fact]]]) -> Iterator[Fact]:
    """Yield each distinct fact once. If only some configurations have it, prefix their names."""
    owners: dict[tuple[str, str], list[str]] = {}
    for name, facts in configurations:
        keys = ((fact.label, text) for fact in facts for text in fact.phrases or [fact.text])
        for key in dict.fromkeys(keys):
            owners.setdefault(key, []).append(name)
    rows: dict[tuple[str, str], list[str]] = {}
    for (label, text), names in owners.items():
        prefix = "" if len(names) == len(configurations) else f"{some_of(names)}: "
        rows.setdefault((label, prefix), []).append(text)
    for (label, prefix), texts in rows.items():
        yield Fact(label, prefix + "; ".join(texts))
