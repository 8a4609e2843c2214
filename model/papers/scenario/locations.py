"""Find where in a scenario's TOML file a validation error lies, and word the error message.

A validator reports only a key path, such as ("moves", 2, "to"). This module adds the file and line.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from typing import Any, Final

from roamcheck.spec.filters import (
    NAME,
)

from .data import ScenarioError
from .tables import FieldError, KeyPath, format_path

HEADER_DEPTH: Final = {  # number of path components in a section's header
    **dict.fromkeys(("network", "overlay", "filters", "start", "free", "assume", "readings"), 1),
    **dict.fromkeys(("subscribers", "publishers", "events", "moves", "expect"), 2),
}
_KEY_PART: Final = re.compile(r"""[A-Za-z0-9_-]+|"[^"]*"|'[^']*'""")


def to_scenario_error(problem: FieldError, where: str, data: Any, text: str) -> ScenarioError:
    """Add the file, line and key to an error: `[subscribers.s3] at = "b9": no such broker`.

    `where` names the file, `text` is its source and `data` its parsed form. `problem.path` holds
    the keys and list indices that lead to the offending value, as in ("moves", 2, "to").
    """
    path = problem.path
    # Identify a move by its id, if it has a valid one.
    if path[:1] == ("moves",) and len(path) > 1 and isinstance(data["moves"][path[1]], Mapping):
        move_id = data["moves"][path[1]].get("id")
        path = (
            "moves",
            move_id if isinstance(move_id, str) and NAME.fullmatch(move_id) else path[1],
            *path[2:],
        )
    # Show the first `depth` keys as a [header]. If the bad value is the section itself, show
    # `section = value` instead.
    depth = HEADER_DEPTH.get(str(path[0]), 0) if path else 0
    depth = depth if len(path) > depth or (len(path) == depth and problem.actual is None) else 0
    section, keys = format_path(path[:depth]), format_path(path[depth:])
    header = f"[{section}]" if section else ""
    assignment = " = ".join(filter(None, (keys, problem.actual)))
    label = " ".join(filter(None, (header, assignment)))
    return ScenarioError(
        where,
        _find_line(text, problem.path),
        f"{label}: {problem.problem}" if label else problem.problem,
        problem.hint,
    )


def _find_line(text: str, path: KeyPath) -> int | None:
    """Return the line number of `path` in the TOML text, or else of the nearest enclosing key.

    Only keys and headers that start a line are found. tomllib reports no positions, so this is a
    heuristic scan.
    """
    # The first line on which each path appears.
    lines: dict[KeyPath, int] = {}
    seen: Counter[KeyPath] = Counter()  # how often each [[header]] has occurred
    header: KeyPath = ()
    quotes: str | None = None  # the delimiter of the open multi-line string
    for number, line in enumerate(map(str.strip, text.split("\n")), 1):
        # An odd number of triple quotes opens or closes a multi-line string, which is skipped.
        opens = None if quotes else next((q for q in ('"""', "'''") if line.count(q) % 2), None)
        if quotes:
            quotes = None if line.count(quotes) % 2 else quotes
        # A line that starts with "[" is a table header, unless a comma shows it to be an array.
        elif line.startswith("[") and "," not in line.partition("]")[0]:
            header = tuple(part.strip("\"'") for part in _KEY_PART.findall(line.partition("]")[0]))
            lines.setdefault(header, number)
            if line.startswith("[["):
                # An array of tables: the path also has the index of this element.
                seen[header] += 1
                header = (*header, seen[header] - 1)
                lines.setdefault(header, number)
        elif not line.startswith("#") and "=" in line:
            keys: KeyPath = tuple(
                part.strip("\"'") for part in _KEY_PART.findall(line.partition("=")[0])
            )
            # Record the prefixes of a dotted key too, up to 4 parts.
            for length in range(1, min(len(keys), 4) + 1):
                lines.setdefault((*header, *keys[:length]), number)
        quotes = quotes or opens
    return next(
        (lines[path[:length]] for length in range(len(path), 0, -1) if path[:length] in lines), None
    )
