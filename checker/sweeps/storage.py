"""Chooses the store for an output location, which is a path or a URI."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import unquote

import pyarrow as pa

from roamcheck.checker.core.storage.files import FileError
from roamcheck.nodes.quoting import printable

from .cluster_stores import RemoteStore as RemoteStore
from .local_store import LocalStore as LocalStore
from .schema import JOBS
from .store import Store as Store

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

URI = re.compile(r"([A-Za-z][A-Za-z0-9+.-]+):(?=/)(?://([^/]*))?(.*)", re.DOTALL)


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
    # Such a URI, as for HDFS or S3, is left for Spark to resolve.
    if scheme.lower() != "file":
        if not host and not path.strip("/"):
            raise FileError(f"{printable(text)}: the URI names no folder")
        return text.rstrip("/")
    if host not in (None, "", "localhost") or not path:
        raise FileError(f"{printable(text)}: expected file:///ABSOLUTE/PATH, or a plain path")
    return Path(unquote(path))


def open_store(
    out: str | os.PathLike[str], session: SparkSession | None, schema: pa.Schema = JOBS
) -> Store:
    """Return the store at `out`, without creating anything. Raises FileError."""
    location = parse_location(out)
    if isinstance(location, Path):
        return LocalStore(location, session, schema)
    if session is None:
        raise FileError(
            f"{printable(location)}: the scheme {location.partition(':')[0]} is not supported"
            " without Spark; name a local folder, or another --master"
        )
    return RemoteStore(location, session, schema)
