"""Decides whether an output location is a local folder, or a URI that only Spark can open.

This module imports no optional package, because its answer decides which packages a command needs.
"""

import os
import re
from pathlib import Path
from urllib.parse import unquote

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.windows import relative_path
from roamcheck.nodes.support.quoting import printable

URI = re.compile(r"([A-Za-z][A-Za-z0-9+.-]+):(?=/)(?://([^/]*))?(.*)", re.DOTALL)


def path_between(start: str | Path, path: str) -> str:
    """Return the relative path that leads from the folder `start` to `path`."""
    # The system resolves ".." after a symbolic link, but `relpath` would cancel it first.
    folder, name = os.path.split(path)
    return relative_path(os.path.join(os.path.realpath(folder), name), os.path.realpath(start))


def parse_location(out: str | os.PathLike[str]) -> Path | str:
    """Return the absolute path for a path or a `file:` URI, and any other URI as text."""
    text = os.fspath(out) if isinstance(out, os.PathLike) else out
    if not isinstance(text, str) or not text:
        raise FileError(f"expected the path or URI of a folder, got {out!r}")
    if (match := URI.fullmatch(text)) is None:
        return Path(text).absolute()
    scheme, host, path = match.groups()
    if not isinstance(out, str):  # Path() has collapsed the slashes before the host
        raise FileError(f"{printable(text)}: pass a URI as a string, not as a Path")
    # Leave other schemes, such as HDFS or S3, for Spark to resolve.
    if scheme.lower() != "file":
        if not host and not path.strip("/"):
            raise FileError(f"{printable(text)}: the URI names no folder")
        return text.rstrip("/")
    if host not in (None, "", "localhost") or not path:
        raise FileError(f"{printable(text)}: expected file:///ABSOLUTE/PATH, or a plain path")
    return Path(unquote(path))
