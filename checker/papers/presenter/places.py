"""Point from a violation to the lines of a variant that its trace runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from roamcheck.checker.core.traces.trace import Trace
from roamcheck.checker.papers.coverage.line_tags import format_ranges, variant_functions

MAX_LISTED_STEPS = 5


def variant_places(trace: Trace) -> Iterator[str]:
    """Yield "mine.py:5 (is_closer), steps 7 and 9" for each function, the last one to run first."""
    lines: dict[tuple[str, str], set[int]] = {}
    steps: dict[tuple[str, str], list[int]] = {}
    for step in reversed(trace.steps):
        for function, numbers in variant_functions(step.step, step.before).items():
            lines.setdefault(function, set()).update(numbers)
            steps.setdefault(function, []).append(step.number)
    for (file, name), numbers in lines.items():
        ranges = format_ranges(tuple(sorted(numbers)))
        yield f"{file}:{ranges} ({name}), {steps_text(sorted(steps[file, name]))}"


def steps_text(numbers: Sequence[int]) -> str:
    *earlier, last = numbers
    if len(numbers) > MAX_LISTED_STEPS:
        return f"{len(numbers):,} steps between {numbers[0]} and {last}"
    return f"steps {', '.join(map(str, earlier))} and {last}" if earlier else f"step {last}"
