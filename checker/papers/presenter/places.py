"""Point from a violation to the lines of a variant that its trace runs."""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.checker.core.traces.trace import Trace
from roamcheck.checker.papers.coverage.line_tags import format_ranges, variant_functions

StepsByLine = dict[int, set[int]]

MAX_LISTED_STEPS = 5


def variant_places(trace: Trace) -> list[str]:
    """Return "mine.py:5 (is_closer), steps 7 and 9" for each function, the last one to run first.

    In a burst, most code has run many times without harm. So functions with a rare line come first.
    If the explanation blames a step, the rare lines of that step lead, without their routine ones.
    """
    functions: dict[tuple[str, str], StepsByLine] = {}
    for step in reversed(trace.steps):
        for function, numbers in variant_functions(step.step, step.before).items():
            for number in numbers:
                functions.setdefault(function, {}).setdefault(number, set()).add(step.number)
    _, blamed = trace.system.presenter.focus(trace)
    suspects: list[str] = []
    unusual: list[str] = []
    routine: list[str] = []
    for (file, name), lines in functions.items():
        rare = {line: steps for line, steps in lines.items() if len(steps) <= MAX_LISTED_STEPS}
        harmful = {line: steps for line, steps in rare.items() if steps.intersection(blamed)}
        group = suspects if harmful else unusual if rare else routine
        group.append(place_text(file, name, harmful or lines))
    return [*suspects, *unusual, *routine]


def place_text(file: str, function: str, lines: StepsByLine) -> str:
    steps = sorted(set.union(*lines.values()))
    return f"{file}:{format_ranges(tuple(sorted(lines)))} ({function}), {steps_text(steps)}"


def steps_text(numbers: Sequence[int]) -> str:
    *earlier, last = numbers
    if len(numbers) > MAX_LISTED_STEPS:
        return f"{len(numbers):,} steps between {numbers[0]} and {last}"
    return f"steps {', '.join(map(str, earlier))} and {last}" if earlier else f"step {last}"
