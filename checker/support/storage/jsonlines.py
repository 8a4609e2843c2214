"""Read and write JSON Lines files, such as traces and logs, that people may open in an editor.

Reading skips blank lines, a byte-order mark and comments (keys that begin with "x-"). Writing
escapes control characters.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from roamcheck.checker.support.text import escape_controls
from roamcheck.nodes.support.parsing import parse_json

COMMENT_PREFIX = "x-"


def encode_line(value: object, ensure_ascii: bool = False) -> str:
    """Return `value` as JSON without any character that a tool might take for a line break."""
    return escape_controls(json.dumps(value, ensure_ascii=ensure_ascii))


def content_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yield the number and text of each line that is neither blank nor only comments."""
    # Not splitlines(): U+2028 and U+0085 may stand unescaped in a JSON string. Nor split(): a list
    # of very many short lines would take many times the memory of the text.
    text = text.removeprefix("\ufeff")
    number, counted = 1, 0
    for content in re.finditer(r"\S.*", text):
        start = text.rfind("\n", 0, content.start()) + 1
        number += text.count("\n", counted, start)
        counted = start
        line = text[start : content.end()]
        if not is_comment(line):
            yield number, line


def parse_object(line: str) -> dict[str, Any] | None:
    """Return the JSON object on a line, or None if the line holds anything else."""
    try:
        data = parse_json(line)
    except ValueError:
        return None
    return data if isinstance(data, dict) else None


def without_comments(data: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in data.items() if not key.startswith(COMMENT_PREFIX)}


def is_comment(line: str) -> bool:
    """Return whether a line is a JSON object whose keys all begin with COMMENT_PREFIX."""
    data = parse_object(line) if f'"{COMMENT_PREFIX}' in line else None
    return data is not None and not without_comments(data)
