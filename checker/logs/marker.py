"""The format marker of a log: `x-format` in its first line.

Keys that begin with `x-` are comments, so every reader of the format accepts the marker. A log
without one is version 1.
"""

from __future__ import annotations

from pathlib import Path

from roamcheck.checker.files import detect_encoding
from roamcheck.checker.jsonlines import is_comment, parse_object
from roamcheck.checker.manifests import reject_newer
from roamcheck.model import formats

KEY = "x-format"


def add_marker(log: str) -> str:
    """Return the text of a log with the marker; events keep their line numbers."""
    if not log:
        return log
    marker = f'"{KEY}":"{formats.LOG}"'
    first, _, rest = log.partition("\n")
    if first == '{"do":"end"}':  # earlier releases compare this line literally
        return f"{{{marker}}}\n{log}"
    return f"{first.removesuffix('}')},{marker}}}\n{rest}"


def reject_newer_log(path: Path) -> None:
    """Raise NewerVersionError if `path` is a log in a newer format."""
    if not path.is_file():
        return
    try:
        with path.open(encoding=detect_encoding(path), errors="replace") as file:
            for line in filter(None, (line.removeprefix("\ufeff").strip() for line in file)):
                data = parse_object(line) or {}
                reject_newer(path, data.get(KEY, data.get("format")))
                if not is_comment(line):
                    return
    except OSError:
        return  # the log's reader reports it
