"""Reads a sweep's result rows from a local folder, as Arrow tables of bounded size.

If a job was repeated, its superseded rows are skipped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from roamcheck.checker.stored.sweeps.rows import RowUpgrade
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.sweeps.schema import JOBS
from roamcheck.checker.sweeps.stores.local_store import LocalStore, without
from roamcheck.checker.sweeps.stores.parquet import reporting_damage

BATCH_ROWS = 4096
# Maps a column's name to the struct fields to read from its lists. Empty means the whole column.
Columns = Mapping[str, Sequence[str]]
Filter = Callable[[pa.Table], Any]  # returns a mask


class JobBatches:
    """A reader of a local store's rows.

    Unlike `LocalStore.tables`, it can read just some fields of a list column, and so skip traces.
    """

    def __init__(self, store: LocalStore) -> None:
        self.upgrade = store.upgrade
        self.files = store.files()
        self.superseded = store.superseded()

    def read(self, columns: Columns, where: Filter | None = None) -> Iterator[pa.Table]:
        """Yield at least one table. `where` selects rows by their "number" and "seed"."""
        pending = [schema_of(columns).empty_table()]
        size = 0
        for path in self.files:
            keys = read_file(path, {"number": (), "seed": ()}, self.upgrade)
            if where and not any(pc.any(where(rows)).as_py() for _, rows in keys):
                continue
            for start, stored in read_file(path, columns, self.upgrade):
                rows = without(stored, self.superseded.get(path), start)
                pending.append(rows.filter(where(rows)) if where else rows)
                # Small files are joined, because each table costs its reader a fixed time.
                size += len(rows)
                if size >= BATCH_ROWS:
                    yield pa.concat_tables(pending)
                    del pending[1:]
                    size = 0
        yield pa.concat_tables(pending)


def schema_of(columns: Columns) -> pa.Schema:
    types = {name: JOBS.field(name).type for name in columns}
    for name, fields in columns.items():
        if fields:
            types[name] = pa.list_(pa.struct(f for f in types[name].value_type if f.name in fields))
    return pa.schema(types)


def read_file(path: Path, columns: Columns, upgrade: RowUpgrade) -> Iterator[tuple[int, pa.Table]]:
    """Yield (index of the first row, table) for each batch of a file."""
    schema = schema_of(columns)
    needed = upgrade.stored_columns(columns)
    with reporting_damage(path), path.open("rb") as file:
        parquet = pq.ParquetFile(file, pre_buffer=False, buffer_size=1 << 16)
        # The path of a field is like "traces.list.element.cause".
        leaves = [
            ".".join([name, *rest])
            for name, *rest in parquet.reader.column_paths
            if name in needed and (not columns.get(name) or {*rest} & {*columns[name]})
        ]
        start = 0
        for batch in parquet.iter_batches(BATCH_ROWS, columns=leaves, use_threads=False):
            yield start, upgrade.on_arrow(pa.Table.from_batches([batch]), schema).cast(schema)
            start += len(batch)
            check_interrupt()
