"""Point from a violation to the lines of a variant that its trace runs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from roamcheck.checker.core.traces.trace import Trace
from roamcheck.checker.papers.coverage.line_tags import format_ranges, variant_functions

MAX_LISTED_STEPS = 5


def variant_places(trace: Trace) -> Iterator[str]:
    """Yield "mine.py:5 (is_closer), steps 7 and 9" for each function, the last one to run first.

    In a burst, most code has run many times without harm. So functions with a rare line come first.
    """
    lines: dict[tuple[str, str], Counter[int]] = {}
    steps: dict[tuple[str, str], list[int]] = {}
    for step in reversed(trace.steps):
        for function, numbers in variant_functions(step.step, step.before).items():
            lines.setdefault(function, Counter()).update(numbers)
            steps.setdefault(function, []).append(step.number)
    ranked = sorted(lines.items(), key=lambda entry: min(entry[1].values()) > MAX_LISTED_STEPS)
    for (file, name), counts in ranked:
        ranges = format_ranges(tuple(sorted(counts)))
        yield f"{file}:{ranges} ({name}), {steps_text(sorted(steps[file, name]))}"


def steps_text(numbers: Sequence[int]) -> str:
    *earlier, last = numbers
    if len(numbers) > MAX_LISTED_STEPS:
        return f"{len(numbers):,} steps between {numbers[0]} and {last}"
    return f"steps {', '.join(map(str, earlier))} and {last}" if earlier else f"step {last}"
