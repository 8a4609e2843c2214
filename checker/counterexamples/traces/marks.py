"""Point the reader of a trace to the cause of a violation, in its steps and in the user's code.

The *critical step* is the step after which the violation is unavoidable. A *clue* is a sentence on
how the violation came about.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from inspect import unwrap
from typing import Any

from roamcheck.checker.support.text import wrap_lines
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.checker.verdicts.failures import INDENT, tested_frames
from roamcheck.nodes.analysis.origins import library_root, location, origin_of, short_path

CRITICAL = "◆"
# Limits that keep the search for the critical step from slowing a small check. Limits on counts
# give the same output on every machine. The CPU limit only guards against slow handlers.
LOOKAHEAD_STEPS = 5_000  # steps that the search tries, enabled or not
LOOKAHEAD_SECONDS = 0.5


def marked_lines(number: int, lines: Sequence[str], clues: Sequence[Clue]) -> list[str]:
    """Return the lines of step `number`, with a mark and its explanation.

    The explanation is the first clue. Without clues, it says that the violation is now unavoidable.
    """
    unavoidable = "the violation is unavoidable"
    if not lines or not lines[0].startswith(f"{number:>4}  "):
        meaning = (
            f"in step {number}: {clues[0].text}" if clues else f"after step {number}, {unavoidable}"
        )
        return [*lines, f"{CRITICAL}     {meaning}"]
    first, *rest = *wrap_lines(lines[:1]), *lines[1:]
    meaning = f"clue: {clues[0].text}" if clues else f"from here on, {unavoidable}"
    return [CRITICAL + first.removeprefix(" "), *rest, INDENT + meaning]


def property_places(
    functions: Iterable[Any], is_hidden: Callable[[str], bool] = lambda file: False
) -> list[str]:
    """Return where the user has defined these functions of a property."""
    places = []
    for function in functions:
        plain = unwrap(getattr(function, "func", function))  # of a `partial`
        if not hasattr(plain, "__code__") or not origin_of(plain.__globals__).is_checked:
            continue
        if not is_hidden(plain.__code__.co_filename):
            places.append(f"{location(plain.__code__, None)} ({plain.__name__})")
    return places


def raising_place(error: BaseException) -> str | None:
    """Return the innermost line of the user's code in a traceback, or else of a library."""
    frames = tested_frames(error)
    if not frames:
        return None
    *_, frame = [each for each in frames if library_root(each.filename) is None] or frames
    return f"{short_path(frame.filename)}:{frame.lineno} ({frame.name})"
