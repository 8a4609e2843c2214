"""Shorten the text of a long trace, such as one that takes 256 moves to overflow a counter.

Its start shows the pattern, and its end the failure. But a full buffer may drop an event long
before anybody misses it, so the first and last steps that name that event stay too.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from roamcheck.checker.core.support.text import plural, wrap_words
from roamcheck.checker.core.traces.trace import Fold, Trace
from roamcheck.checker.core.verdicts.failures import INDENT

from .explanations import violation_subject

# In rows of 80 columns, whatever the terminal, so that everybody sees the same steps.
MAX_ROWS = 180  # of a trace that is shown whole
END_ROWS = 50
PART_ROWS = 25  # of the start, of a cycle's start, and of the steps that name the event
MAX_BRIEF_ROWS = END_ROWS + 2 * PART_ROWS  # or else `-v`, being folded, could be the shorter
KEPT_LINES = 5  # at each end of a step or the conclusion
KEPT_WORDS = 16  # at each end of a line


def rows(text: str) -> int:
    return sum(len(wrap_words(line, 80, INDENT)) for line in text.split("\n"))


def clipped_line(line: str, kept: int = KEPT_WORDS) -> str:
    words = re.findall(r"\s*\S+", line)
    return line if len(words) <= 3 * kept else "".join([*words[:kept], " …", *words[-kept:]])


def clipped(lines: Sequence[str]) -> list[str]:
    """Leave out the middle of many lines, and of each long one. A step can send a whole queue."""
    if (hidden := len(lines) - 2 * KEPT_LINES) > KEPT_LINES:
        lines = [*lines[:KEPT_LINES], f"{INDENT}… {hidden:,} more lines", *lines[-KEPT_LINES:]]
    return [*map(clipped_line, lines)]


def shown_positions(trace: Trace, texts: Sequence[Sequence[str]]) -> set[int]:
    """Return the positions of the steps to show. `texts` has the lines of each step."""

    def fitting(positions: Iterable[int], room: int) -> Iterator[int]:
        for k in positions:
            if room <= 0:
                return
            room -= rows("\n".join(clipped(texts[k])))
            yield k

    every = range(len(texts))
    shown = {*fitting(every, PART_ROWS), *fitting(reversed(every), END_ROWS)}
    if trace.marked_step is not None:
        shown.add(trace.marked_step - 1)
    subject = violation_subject(trace)
    if trace.loop_start is not None:
        shown.update(fitting(every[trace.loop_start :], PART_ROWS))
    elif subject:
        name = re.compile(rf"\b{re.escape(subject)}\b")
        naming = [k for k in every if any(map(name.search, texts[k]))]
        shown.update(fitting([*naming[:-4:-1], *naming[:2]], PART_ROWS))
    return shown


def folded_steps(trace: Trace, shown: dict[int, list[str]]) -> Iterator[list[str]]:
    """Yield the lines of each step. The first of a run that is not `shown` sums that run up."""
    for is_shown, run in groupby(range(len(trace.steps)), shown.__contains__):
        positions = [*run]
        if is_shown:
            yield from (clipped(shown[k]) for k in positions)
            continue
        actions = Counter(trace.steps[k].action for k in positions)
        counts = ", ".join(f"{count:,} × {action}" for action, count in actions.most_common())
        numbers = range(positions[0] + 1, positions[-1] + 2)
        yield Fold(numbers, f"{plural(len(numbers), 'step')} not shown: {counts}").lines()
        yield from ([] for _ in positions[1:])
