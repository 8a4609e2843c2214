"""What keeps a program from being checked, and the lines that the user can paste to admit it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from textwrap import fill
from typing import Any, NamedTuple

from roamcheck.nodes.guards.external import REAL_FILES

WIDTH = 80


class Obstacle(NamedTuple):
    """One reason for a refusal. It may have a fix: a `harmless` name."""

    text: str
    harmless: str = ""


def report(obstacles: Sequence[Obstacle], declared: Iterable[str]) -> str:
    """Return the text of the refusal. `declared` are the names that `harmless` already has."""
    if len(obstacles) == 1:
        lines = [obstacles[0].text]
    else:
        lines = [f"the programs cannot be checked yet, for {len(obstacles)} reasons:"]
        lines += [wrapped(each.text, "  * ", "    ") for each in obstacles]
    if names := [each.harmless for each in obstacles if each.harmless]:
        lines.append(wrapped("If no result depends on these, as with a cache, pass to Network:"))
        lines += ["    harmless=["]
        lines += [f"        {quoted(name)}," for name in dict.fromkeys([*declared, *names])]
        lines += ["    ],"]
        if "open" in names:
            lines.append(wrapped(f'With "open", {REAL_FILES}.'))
    return "\n".join(lines)


def quoted(name: str) -> str:
    return f'"{name}"' if name.replace(".", "_").isidentifier() else repr(name)


def wrapped(text: str, first: str = "", rest: str = "") -> str:
    options: dict[str, Any] = {"break_long_words": False, "break_on_hyphens": False}
    return fill(text, WIDTH, initial_indent=first, subsequent_indent=rest, **options)
