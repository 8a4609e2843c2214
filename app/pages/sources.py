"""Collect the lines of the user's code that caused a step's changes, for a trace's HTML page."""

from __future__ import annotations

import linecache
from dataclasses import replace
from textwrap import dedent

from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.counterexamples.wording.changes import SourceLine
from roamcheck.checker.support.text import truncate

from .view import Excerpt

# The lines shown before and after each line. Pages get shared, so they hold no whole files.
CONTEXT = 4
MAX_WIDTH = 200  # characters of one line


def excerpts(step: TraceStep) -> tuple[Excerpt, ...]:
    effects: dict[SourceLine, list[str]] = {}
    for change in step.displayed_changes:
        for line in change.lines:
            effects.setdefault(line, []).append(str(replace(change, lines=())))
    if step.error is not None and (cause := step.presenter.exit_cause(step)):
        effects[SourceLine(cause.path, cause.number)] = [f"raises {cause.summary}"]
    return tuple(filter(None, (excerpt(line, texts) for line, texts in effects.items())))


def excerpt(line: SourceLine, effects: list[str]) -> Excerpt | None:
    """Return the code around `line`, with its `effects`, or None if the line cannot be read."""
    linecache.checkcache(line.path)  # one process may load a model again after an edit
    first = max(1, line.number - CONTEXT)
    lines = linecache.getlines(line.path)[first - 1 : line.number + CONTEXT]
    if first + len(lines) <= line.number:
        return None
    texts = dedent("".join(lines)).removesuffix("\n").split("\n")
    return Excerpt(
        place=str(line),
        effects=tuple(truncate(text, MAX_WIDTH) for text in effects),
        number=line.number,
        first=first,
        lines=tuple(truncate(text, MAX_WIDTH) for text in texts),
    )
