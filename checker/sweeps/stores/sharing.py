"""Detects whether Spark executors share the driver's output folder.

On another machine, the same path may name a different folder. Spark does not check this: each
executor would write to its own disk, and the job would succeed.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pyarrow as pa

from roamcheck.checker.cluster.failures import package_versions, require_same_versions

lazy from .store import Store


@dataclass(frozen=True)
class FolderMark:
    """The identity of a file in the folder, as the driver sees it."""

    path: str
    identity: tuple[int, ...] | None

    def is_visible(self) -> bool:
        """Return whether this process sees the same file, with the same permissions."""
        return self.identity is not None and file_identity(self.path) == self.identity


def file_identity(path: str) -> tuple[int, ...] | None:
    """Return (inode, change time, our user ID, whether we may write to the file's folder)."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_ctime_ns, os.getuid(), os.access(Path(path).parent, os.W_OK)


def is_seen_by_executors(store: Store, mark: FolderMark) -> bool:
    """Return whether the executors see the same file as the driver, which `mark` identifies.

    It runs as many tasks as fit at once. Executors that join later are not covered.
    """
    assert store.session is not None
    versions = dict(package_versions())

    def probe(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        require_same_versions(versions)
        for _ in batches:
            yield pa.RecordBatch.from_pydict({"visible": [mark.is_visible()]})

    frame = store.session.range(0, store.slots, 1, store.slots).mapInArrow(probe, "visible boolean")
    return all(row.visible for row in store.run(frame.collect))
