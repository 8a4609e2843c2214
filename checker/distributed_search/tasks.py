"""The tasks that Spark executors run in a distributed breadth-first search of a model's states.

* `expand` computes the successors of one partition's frontier. It sends each successor to the
  partition that owns its fingerprint.
* `merge` drops the successors that were visited before, and writes the others as the next frontier.
* `scan` finds the edges that may lie on a cycle, after the search.

An `expand` task also reports its counts and violations. Spark may run a task twice, so the report
is shuffled with the successors: both then come from the same attempt.
"""

from __future__ import annotations

import gc
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa

from roamcheck.checker.cluster.failures import require_same_versions
from roamcheck.checker.engines.compiled.storage.arrays import U16, U64
from roamcheck.native import extension as kernels

from .blocks import BLOCK_COLUMNS, Block, block_from_columns, concatenate_blocks
from .expander import Expander, get_expander
from .files import (
    Change,
    FileRef,
    read_fingerprints,
    read_frontier,
    read_labels,
    read_values,
    write_fingerprints,
    write_frontier,
    write_table,
)
from .replica import ModelFactory
from .task_errors import FORWARDED, as_model_error, error_report
from .values import pack_values

MAX_VISITED_FILES = 8  # per partition; more are merged into one
SHUFFLE_SCHEMA = pa.schema(
    [("key", pa.int32()), *((name, pa.binary()) for name in BLOCK_COLUMNS), ("report", pa.binary())]
)
SHUFFLE_DDL = ", ".join(["key int", *(f"{name} binary" for name in BLOCK_COLUMNS), "report binary"])
RESULT_SCHEMA = pa.schema([("report", pa.binary()), ("extra", pa.binary())])
RESULT_DDL = "report binary, extra binary"
# Fingerprints and labels are stored as int64, since Spark has no unsigned integers.
EDGE_SCHEMA = pa.schema(
    [*((name, pa.int64()) for name in ("source", "target", "label")), ("depth", pa.int32())]
)

Report = dict[str, Any]
Batches = Iterable[pa.RecordBatch]


@dataclass(frozen=True, slots=True)
class LevelJob:
    """The input shared by all tasks of one BFS level."""

    search_id: str
    model_factory: ModelFactory
    signature: str  # a hash of the driver's model
    versions: Mapping[str, str]
    folder: Path
    shuffle_keys: tuple[int, ...]  # by partition: an integer that Spark routes to it
    depth: int  # the depth of the states to be expanded
    frontier: tuple[FileRef | None, ...]  # by partition
    visited: tuple[tuple[FileRef, ...], ...]  # by partition
    value_files: tuple[FileRef, ...]
    shared_counts: tuple[int, ...]  # number of shared value IDs per slot
    known_changes: U64  # change IDs
    violated: tuple[int, ...]  # indices of the properties that need no more checking
    rank_labels: bool  # replace labels by their ranks before expanding
    durable: bool  # fsync every file

    def expander(self, partition: int) -> Expander:
        """Return this process's expander, with all shared values loaded, ready for a new task.

        Raises VersionMismatchError, CorruptDataError, StoreError.
        """
        require_same_versions(self.versions)
        expander = get_expander(self.search_id, self.model_factory, self.signature)
        with expander.replica.imports():
            for file in self.value_files[expander.loaded_value_files :]:  # the list is append-only
                expander.value_ids.add_shared(read_values(self.folder, file))
                expander.loaded_value_files += 1
        frontier = self.frontier[partition]
        # A file is (name, size in bytes). The estimate assumes 32 bytes per state.
        file_size = 0 if frontier is None else frontier[1]
        expander.start_task(self.known_changes, self.violated, estimated_states=file_size // 32)
        gc.freeze()  # Spark collects garbage after every task; spare it the large tables
        return expander


def with_errors_reported(
    task: Callable[[LevelJob, int], Iterator[pa.RecordBatch]],
    job: LevelJob,
    partition: int,
    to_batch: Callable[[Report], pa.RecordBatch],
) -> Iterator[pa.RecordBatch]:
    """Yield the output of `task`, and turn a storage error or a model error into an error report.

    `to_batch` wraps that report in a row of the task's output schema.
    """
    try:
        yield from task(job, partition)
    except FORWARDED as error:
        yield to_batch(error_report(partition, error))


# ---- expand --------------------------------------------------------------------------------------


def expand(job: LevelJob, batches: Batches) -> Iterator[pa.RecordBatch]:
    """For each partition number in `batches`, yield its states' successors and then its report."""
    for batch in batches:
        for partition in batch.column(0).to_pylist():
            yield from with_errors_reported(
                expand_partition, job, partition, lambda report: report_batch(job, report)
            )


def expand_partition(job: LevelJob, partition: int) -> Iterator[pa.RecordBatch]:
    """Yield the successor candidates of one partition's frontier, then its report."""
    file = job.frontier[partition]
    # "sent" and "bytes" count the successors that go into the shuffle, and their size.
    report = Report(part=partition, violations=[], failed=None, sent=0, bytes=0)
    expander = job.expander(partition)
    if file is not None:
        # A label encodes a state's path, and grows with depth. If labels would overflow, use each
        # state's rank in its level instead.
        ranks = label_ranks(job, partition) if job.rank_labels else None
        offset = 0
        for block in read_frontier(job.folder, file):
            labels = block.labels if ranks is None else ranks[offset : offset + len(block)]
            with expander.replica.imports(), as_model_error():
                candidates, violations, failed = expander.expand(
                    expander.to_chunk(block), labels, job.shared_counts
                )
            report["violations"] += violations
            offset += len(block)
            batch = block_batch(job, candidates)
            report["sent"] += len(candidates)
            report["bytes"] += batch.nbytes
            yield batch
            if failed is not None:
                # `failed` is a label: `parent label * number of steps + step index`.
                cause = expander.tables.causes[failed % len(expander.model.steps)]
                report["failed"] = (failed, type(cause).__name__, str(cause))
                break
    report["quiescent"] = expander.quiescence.states
    report["bounded"] = expander.quiescence.bounded
    report["observations"] = expander.replica.observations.collect()
    report["fired"] = expander.fired.tolist()
    report["changes"] = [*expander.changes.items()]
    yield report_batch(job, report)


def label_ranks(job: LevelJob, partition: int) -> U64:
    """Return the position of each of a partition's states in the BFS order of the whole level."""
    file = job.frontier[partition]
    labels = read_labels(job.folder, file) if file else np.empty(0, np.uint64)
    # Each file is sorted by label. So a rank is the state's position in its own file, plus the
    # number of smaller labels in each other file.
    ranks = np.arange(len(labels), dtype=np.uint64)
    for other, file in enumerate(job.frontier):
        if other != partition and file is not None:
            kernels.add_ranks(labels, read_labels(job.folder, file), ranks)
    return ranks


def partition_of(fingerprints: U64, partitions: int) -> U16:
    """Return the partition that owns each fingerprint."""
    # Scale the upper 32 bits to [0, partitions), which needs no division.
    upper = fingerprints >> np.uint64(32)
    return ((upper * np.uint64(partitions)) >> np.uint64(32)).astype(np.uint16)


def block_batch(job: LevelJob, candidates: Block) -> pa.RecordBatch:
    """Return the successors as rows for the shuffle, one row for each partition that owns some."""
    partitions = partition_of(candidates.fingerprints, len(job.shuffle_keys))
    order = np.argsort(partitions, kind="stable")
    bounds = np.searchsorted(partitions[order], np.arange(len(job.shuffle_keys) + 1))
    rows = [
        {
            "key": job.shuffle_keys[partition],
            **candidates.take(order[bounds[partition] : bounds[partition + 1]]).to_columns(),
        }
        for partition in range(len(job.shuffle_keys))
        if bounds[partition] < bounds[partition + 1]
    ]
    return pa.RecordBatch.from_pylist(rows, SHUFFLE_SCHEMA)


def report_batch(job: LevelJob, report: Report) -> pa.RecordBatch:
    """Wrap a report in a shuffle row addressed to its own partition."""
    return pa.RecordBatch.from_pylist(
        [{"key": job.shuffle_keys[report["part"]], "report": json.dumps(report).encode()}],
        SHUFFLE_SCHEMA,
    )


# ---- merge ---------------------------------------------------------------------------------------


def merge(job: LevelJob, batches: Batches) -> Iterator[pa.RecordBatch]:
    """Merge the shuffled blocks of each partition, and yield one result per partition."""
    blocks: dict[int, list[Block]] = {}
    reports: dict[int, Report] = {}
    for batch in batches:
        for i, key in enumerate(batch.column("key").to_pylist()):
            partition = job.shuffle_keys.index(key)
            # A row holds either the report of the partition's expansion or a block of successors.
            if batch.column("report")[i].is_valid:
                reports[partition] = json.loads(batch.column("report")[i].as_py())
            else:
                columns = {name: batch.column(name)[i].as_buffer() for name in BLOCK_COLUMNS}
                blocks.setdefault(partition, []).append(block_from_columns(columns))

    def merged(job: LevelJob, partition: int) -> Iterator[pa.RecordBatch]:
        yield merge_partition(job, partition, blocks.pop(partition, []), reports[partition])

    for partition in reports:
        yield from with_errors_reported(merged, job, partition, result_batch)


def merge_partition(
    job: LevelJob, partition: int, blocks: list[Block], report: Report
) -> pa.RecordBatch:
    """Write a partition's unvisited successors as its next frontier, and return the driver's row.

    `blocks` hold the successors that were shuffled to the partition. Among duplicates, the one with
    the smallest label (the earliest discovery) is kept. `report` comes from the task that expanded
    the partition, and is completed here. Raises StoreError, CorruptDataError.
    """
    report |= {
        "states": 0,
        "received": sum(map(len, blocks)),
        "frontier": None,
        "visited": job.visited[partition],
    }
    # No successor arrived, or the expansion failed and the driver will raise its error.
    if not blocks or "error" in report:
        return result_batch(report)
    block = concatenate_blocks(blocks)
    blocks.clear()  # frees their memory
    selected = np.empty(len(block), np.int64)
    count = kernels.select_least_labels(
        block.fingerprints, block.labels, np.argsort(block.fingerprints), selected
    )
    selected = selected[:count]
    fingerprints = block.fingerprints[selected]
    is_visited = np.zeros(len(selected), np.uint8)
    for run in chain.from_iterable(
        read_fingerprints(job.folder, file) for file in job.visited[partition]
    ):
        kernels.mark_visited(fingerprints, run, is_visited)
    selected, fingerprints = selected[is_visited == 0], fingerprints[is_visited == 0]
    # A frontier file is sorted by label. `fingerprints` stays sorted by value.
    new = block.take(selected[np.argsort(block.labels[selected])])
    report["states"] = len(new)
    report["quiescent"] += int(np.count_nonzero(new.flags & kernels.QUIESCENT))
    # The flags were needed only to count the quiescent states, and are not stored.
    new.flags = np.empty(0, np.uint8)
    if len(new):
        stem = f"{job.depth + 1:05}-{partition:03}"
        report["frontier"] = write_frontier(job.folder, stem, new, job.durable)
        report["visited"] = extend_visited(job, partition, stem, fingerprints)
    return result_batch(report, pack_values(block.extra_values))


def extend_visited(job: LevelJob, partition: int, stem: str, fingerprints: U64) -> list[FileRef]:
    """Add sorted fingerprints to a partition's visited set, and return its new list of files.

    `stem` begins the name of the new file. Once there are `MAX_VISITED_FILES` files, all are merged
    into one. Raises StoreError, CorruptDataError.
    """
    runs = job.visited[partition]
    if len(runs) < MAX_VISITED_FILES:
        return [*runs, write_fingerprints(job.folder, stem, fingerprints, job.durable)]
    merged = np.concatenate(
        [fingerprints, *chain.from_iterable(read_fingerprints(job.folder, run) for run in runs)]
    )
    merged.sort()
    return [write_fingerprints(job.folder, stem, merged, job.durable)]


def result_batch(report: Report, extra_values: bytes = b"") -> pa.RecordBatch:
    """Return a row for the driver: a report, and the values that have no shared ID yet."""
    return pa.RecordBatch.from_pylist(
        [{"report": json.dumps(report).encode(), "extra": extra_values}], RESULT_SCHEMA
    )


# ---- cycles --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class EdgeScan:
    """The input of `scan`: the files of states, and the step effects whose edges are wanted."""

    job: LevelJob
    frontiers: tuple[tuple[FileRef | None, ...], ...]  # by depth and partition
    deltas: U64  # sorted XORs of source and target fingerprints
    changes: tuple[Change, ...] | None  # None if there are too many for prefiltering states


def scan(task: EdgeScan, batches: Batches) -> Iterator[pa.RecordBatch]:
    """Write the edges that may lie on a cycle, and yield a report for each file written."""

    def scan_partition(job: LevelJob, partition: int) -> Iterator[pa.RecordBatch]:
        expander = job.expander(partition)
        for depth, files in enumerate(task.frontiers):
            file = files[partition]
            if file is None:
                continue
            edge_batches = [
                matching_edges(task, expander, block, depth)
                for block in read_frontier(job.folder, file)
            ]
            table = pa.Table.from_batches(edge_batches, EDGE_SCHEMA)
            if table.num_rows:
                edges = write_table(job.folder, f"tables/{depth:05}-{partition:03}-edges", table)
                yield result_batch({"part": partition, "edges": edges, "count": table.num_rows})

    for batch in batches:
        for partition in batch.column(0).to_pylist():
            yield from with_errors_reported(scan_partition, task.job, partition, result_batch)


def matching_edges(task: EdgeScan, expander: Expander, block: Block, depth: int) -> pa.RecordBatch:
    """Return the edges from a block's states that may lie on a cycle. Raises CorruptDataError.

    Each is (source fingerprint, target fingerprint, source label, `depth`). If `task.changes` is
    given, only the states in which one of those changes could apply are expanded.
    """
    if task.changes is not None:
        block = block.take(expander.rows_admitting(block, task.changes))
    batch = expander.to_chunk(block)
    if len(batch):
        source, target = expander.edges_with_deltas(batch, task.deltas)
    else:
        source, target = np.empty(0, np.uint32), np.empty(0, np.uint64)
    columns = [
        # Fingerprints and labels are stored as int64, since Spark has no unsigned integers.
        column.view(np.int64)
        for column in (block.fingerprints[source], target, block.labels[source])
    ]
    return pa.record_batch([*columns, np.full(len(source), depth, np.int32)], schema=EDGE_SCHEMA)


# ---- warm-up -------------------------------------------------------------------------------------


def warm_up_executor(versions: Mapping[str, str], batches: Batches) -> Iterator[pa.RecordBatch]:
    """Verify that this executor has the given package `versions`. Raises VersionMismatchError."""
    require_same_versions(versions)
    # Spark collects garbage after every task. Make the collector skip the loaded modules.
    gc.freeze()
    yield from batches


def probe_folder(probe: Path, batches: Batches) -> Iterator[pa.RecordBatch]:
    """Yield a row unless this executor sees the driver's file `probe` and can write next to it."""
    is_shared = os.path.exists(probe) and os.access(probe.parent, os.W_OK)
    for batch in batches:
        if not is_shared:
            yield batch
