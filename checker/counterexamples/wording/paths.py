"""List the differences between two states of a node, for the lines of a trace.

Each state is given as a mapping from attribute paths, such as `streams[1].state`, to the texts of
their values.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from itertools import takewhile

MAX_VALUE = 120  # the most characters shown of one value in a change
MAX_PARTS = 4  # an added or removed object with more values than this is summarized
TOKEN = re.compile(r"""'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|[][.]""")
EMPTY = re.compile(r"\w*\(?(\[\]|\{\}|\(\))\)?")


def prefixes(path: str) -> list[str]:
    """Return the path of each enclosing value, then the path itself: `a`, `a[1]`, `a[1].b`."""
    enclosing = []
    depth = 0  # the nesting of brackets; TOKEN skips brackets inside quotes
    for token in TOKEN.finditer(path):
        # `token[0]` is the matched text. At offset 0 there is no enclosing value yet.
        if token[0] in ("[", ".") and not depth and token.start():
            enclosing.append(path[: token.start()])
        if token[0] == "[":
            depth += 1
        elif token[0] == "]":
            depth -= 1
    return [*enclosing, path]


def diff_paths(old: Mapping[str, str], new: Mapping[str, str]) -> Iterator[str]:
    """Yield the differences between two states of a class node, each given as text by path."""
    # The caller knows that the states differ. Equal texts mean a change that the texts do not show,
    # such as a new order.
    if old == new:
        yield "changes only in the order, sharing or types of its values"
    for path, text in new.items():
        if old.get(path, text) != text:
            yield f"{path} {format_replacement(old[path], text)}"
    yield from (f"− {line}" for line in missing_parts(old, new))
    yield from (f"+ {line}" for line in missing_parts(new, old))


def missing_parts(paths: Mapping[str, str], other: Mapping[str, str]) -> Iterator[str]:
    """Yield "path = text" for each path of `paths` that `other` lacks.

    A missing object with more than `MAX_PARTS` values gets a single line. An empty container, such
    as `log = []`, is not missing if `other` has `log[0]`.
    """
    containers = {prefix for path in other for prefix in prefixes(path)[:-1]}
    containers |= {path for path, text in other.items() if EMPTY.fullmatch(text)}
    groups: dict[str, list[str]] = {}
    for path, text in paths.items():
        if path not in other and not (path in containers and EMPTY.fullmatch(text)):
            root = next((prefix for prefix in prefixes(path) if prefix not in containers), path)
            groups.setdefault(root, []).append(path)
    for root, members in groups.items():
        if len(members) <= MAX_PARTS:
            yield from (f"{path} = {excerpt(paths[path])}" for path in members)
        elif root not in paths or root not in other:  # otherwise it is shown as a replacement
            yield f"{root} = {paths.get(root, '{…}')}"


def format_replacement(old: str, new: str) -> str:
    """Return "old → new". Long values are cut to the place where they begin to differ."""
    is_long = max(len(old), len(new)) > MAX_VALUE
    common = sum(takewhile(bool, map(str.__eq__, old, new)))  # the length of the common prefix
    # A quarter of the excerpt shows the text before the difference, as context.
    start = max(0, common - MAX_VALUE // 4) if is_long else 0
    return f"{excerpt(old, start)} → {excerpt(new, start)}"


def excerpt(text: str, start: int = 0) -> str:
    end = start + MAX_VALUE
    before = "…" if start > 0 else ""
    after = "…" if end < len(text) else ""
    return before + text[start:end] + after


class PathText(str):
    """The text of a change, with the `path` of the value or file that has changed."""

    path: str

    @classmethod
    def of(cls, path: str, text: str) -> PathText:
        result = cls(text)
        result.path = path
        return result
