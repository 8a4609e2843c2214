"""Read and write the files in which a search on Spark keeps its states between jobs.

The data files are Parquet, with checksums:

    checkpoint.json               the manifest, which lists the valid files; written last
    frontier/00012-003-*.parquet  the states of depth 12 in partition 3, in order of discovery
    visited/00012-003-*.parquet   their sorted fingerprints; periodically merged across depths
    tables/00012-*.parquet        the values and the effects of steps first seen at depth 12

Every attempt of a task writes to unique file names, and only files listed in the manifest are
trusted. The manifest is replaced atomically. So a retried or abandoned attempt cannot corrupt the
search.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from uuid import uuid4

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from roamcheck.checker.engines.compiled.storage.arrays import U64
from roamcheck.checker.engines.compiled.storage.manifest import FOLDERS, MANIFEST, Manifest
from roamcheck.checker.engines.compiled.storage.store import as_store_error
from roamcheck.checker.support.storage.writing import atomic_file
from roamcheck.model.support import formats

from .blocks import BLOCK_COLUMNS, Block, block_from_columns
from .codec import CorruptDataError
from .values import SerializedValue

BLOCK_STATES = 1 << 15
BLOCK_SCHEMA = pa.schema(
    [("states", pa.int64()), *((name, pa.large_binary()) for name in BLOCK_COLUMNS)]
)
FINGERPRINT_SCHEMA = pa.schema([pa.field("print", pa.uint64(), nullable=False)])
FINGERPRINTS_PER_ROW_GROUP = 1 << 22
VALUE_SCHEMA = pa.schema([("slot", pa.int32()), ("key", pa.binary()), ("data", pa.binary())])
CHANGE_SCHEMA = pa.schema(
    [("change", pa.uint64()), ("slot", pa.int32()), ("before", pa.uint64()), ("after", pa.uint64())]
)

# Matches the file names that `write_table` produces, also temporary ones. Cleanup deletes no other.
OWN_FILE = re.compile(r"\.?\d{5,}-(\d{3,}(-edges)?|values|changes)-[0-9a-f]{12}\.parquet(\.\d+)?")

FileRef = tuple[str, int]  # path relative to the folder, size in bytes
# The effect of a step: (slot, key of the old value, key of the new value) per changed slot.
Change = list[tuple[int, int, int]]


def write_table(
    folder: Path, stem: str, table: pa.Table, *, row_group: int | None = None, durable: bool = False
) -> FileRef:
    """Write a table to a new, uniquely named file. Raises StoreError."""
    name = f"{stem}-{uuid4().hex[:12]}.parquet"
    with as_store_error(str(folder)):
        path = folder / name
        with atomic_file(path, durable) as file:
            pq.write_table(
                table,
                file,
                row_group_size=row_group,
                compression="none",
                use_dictionary=False,
                write_statistics=False,
                write_page_checksum=True,
            )
        return name, path.stat().st_size


def open_parquet(folder: Path, file: FileRef) -> pq.ParquetFile:
    """Open a file after verifying its size. Raises CorruptDataError, StoreError."""
    name, size = file
    path = folder / name
    with as_store_error(str(path)):
        if not path.exists():
            raise CorruptDataError(f"{path}: file is missing")
        if path.stat().st_size != size:
            raise CorruptDataError(
                f"{path}: expected {size:,} bytes, found {path.stat().st_size:,}"
            )
    try:
        return pq.ParquetFile(path, page_checksum_verification=True, pre_buffer=False)
    except OSError, pa.ArrowException:
        raise CorruptDataError(f"{path}: not a valid Parquet file") from None


def read_row_groups(
    folder: Path, file: FileRef, columns: Sequence[str] | None = None
) -> Iterator[pa.Table]:
    """Yield each row group as a table. Raises CorruptDataError, StoreError."""
    source = open_parquet(folder, file)
    try:
        for group in range(source.metadata.num_row_groups):
            yield source.read_row_group(group, columns=columns, use_threads=False)
    except (OSError, pa.ArrowException) as error:
        raise CorruptDataError(
            f"{folder / file[0]}: cannot be read: {' '.join(str(error).split())}"
        ) from None
    finally:
        source.close()


# ---- file contents -------------------------------------------------------------------------------


def write_frontier(folder: Path, stem: str, block: Block, durable: bool) -> FileRef:
    """Write one partition's states of a BFS level, given in discovery order. Raises StoreError."""
    parts = [block.take(slice(lo, lo + BLOCK_STATES)) for lo in range(0, len(block), BLOCK_STATES)]
    rows = [{"states": len(part), **part.to_columns()} for part in parts]
    return write_table(
        folder,
        f"frontier/{stem}",
        pa.Table.from_pylist(rows, BLOCK_SCHEMA),
        # One block per row group, so that a reader holds only one in memory.
        row_group=1,
        durable=durable,
    )


def read_frontier(folder: Path, file: FileRef) -> Iterator[Block]:
    """Yield the blocks of a frontier file. Raises CorruptDataError, StoreError."""
    for table in read_row_groups(folder, file):
        for row in table.to_pylist():
            yield block_from_columns(row)


def read_labels(folder: Path, file: FileRef) -> U64:
    """Return the labels (encoded paths) of a file's states. Raises CorruptDataError, StoreError."""
    cells = [
        cell
        for table in read_row_groups(folder, file, ["labels"])
        for cell in table["labels"].to_pylist()
    ]
    return np.frombuffer(b"".join(cells), np.uint64).copy()


def write_fingerprints(folder: Path, stem: str, fingerprints: U64, durable: bool) -> FileRef:
    """Write fingerprints, which must be sorted, to a new file. Raises StoreError."""
    return write_table(
        folder,
        f"visited/{stem}",
        pa.table([fingerprints], schema=FINGERPRINT_SCHEMA),
        row_group=FINGERPRINTS_PER_ROW_GROUP,
        durable=durable,
    )


def read_fingerprints(folder: Path, file: FileRef) -> Iterator[U64]:
    """Yield sorted fingerprints, one row group at a time. Raises CorruptDataError, StoreError."""
    for table in read_row_groups(folder, file):
        yield table["print"].combine_chunks().to_numpy()


def write_values(
    folder: Path, stem: str, values: Sequence[SerializedValue], durable: bool
) -> FileRef:
    """Write values of state variables, given in order of cluster-wide ID. Raises StoreError."""
    slots = [value.slot for value in values]
    keys = [value.key for value in values]
    data = [value.data for value in values]
    return write_table(
        folder,
        f"tables/{stem}-values",
        pa.table([slots, keys, data], schema=VALUE_SCHEMA),
        durable=durable,
    )


def read_values(folder: Path, file: FileRef) -> list[SerializedValue]:
    """Return a file's values in order of cluster-wide ID. Raises CorruptDataError, StoreError."""
    return [
        SerializedValue(row["slot"], row["key"], row["data"])
        for table in read_row_groups(folder, file)
        for row in table.to_pylist()
    ]


def write_changes(folder: Path, stem: str, changes: Mapping[int, Change], durable: bool) -> FileRef:
    """Write the effects of steps to a new file, with one row per changed slot. Raises StoreError.

    An effect that changes nothing gets one row, with slot -1.
    """
    rows = [(key, *entry) for key, entries in changes.items() for entry in entries or [(-1, 0, 0)]]
    columns = [[row[i] for row in rows] for i in range(4)]
    return write_table(
        folder, f"tables/{stem}-changes", pa.table(columns, schema=CHANGE_SCHEMA), durable=durable
    )


def read_changes(folder: Path, file: FileRef) -> dict[int, Change]:
    """Return the step effects kept for cycle detection. Raises CorruptDataError, StoreError."""
    changes: dict[int, Change] = {}
    for table in read_row_groups(folder, file):
        for key, slot, before, after in zip(
            *(column.to_pylist() for column in table.columns), strict=True
        ):
            # Slot -1 is the placeholder row of a step that changes nothing.
            changes.setdefault(key, []).extend([(slot, before, after)] if slot >= 0 else [])
    return changes


# ---- the manifest --------------------------------------------------------------------------------


class DistributedManifest(Manifest):
    """The checkpoint manifest of a distributed search."""

    format_name = formats.FRONTIER
    owner_description = "--engine spark and this version"

    def prepare(self) -> None:
        """Create the folder and a subfolder for each kind of file. Raises StoreError."""
        super().prepare()
        for name in FOLDERS:
            (self.folder / name).mkdir(0o700, exist_ok=True)  # states keep secrets unmasked

    def discard(self) -> None:
        """Delete the checkpoint of the current search."""
        (self.folder / MANIFEST).unlink(missing_ok=True)
        self.remove_unlisted(set())

    def remove_unlisted(self, listed: set[str]) -> None:
        """Delete superseded files and those of abandoned task attempts."""
        for name in FOLDERS:
            for path in (self.folder / name).glob("*.parquet*"):
                if OWN_FILE.fullmatch(path.name) and f"{name}/{path.name}" not in listed:
                    path.unlink(missing_ok=True)
