"""Opens the store for a sweep's results, given a local path or a URI."""

from __future__ import annotations

import os
from pathlib import Path

import pyarrow as pa
lazy from pyspark.sql import SparkSession

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.schema import JOBS
from roamcheck.nodes.support.quoting import printable

from .cluster_stores import RemoteStore as RemoteStore
from .local_store import LocalStore as LocalStore
from .locations import parse_location as parse_location
from .store import Store as Store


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
