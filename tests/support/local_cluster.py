"""Runs the distributed search without Spark: sequential tasks, and a dict as the shuffle."""

from __future__ import annotations

import json
import pickle
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import pyarrow as pa
from pyspark.cloudpickle.cloudpickle import _DYNAMIC_CLASS_TRACKER_BY_ID

from roamcheck.checker.core.results.result import Result
from roamcheck.checker.distributed_search.engine import run_search
from roamcheck.checker.distributed_search.files import DistributedManifest
from roamcheck.checker.distributed_search.frontier import DistributedSearch
from roamcheck.checker.distributed_search.replica import Replica
from roamcheck.checker.distributed_search.tasks import EdgeScan, LevelJob, expand, merge, scan
from roamcheck.checker.distributed_search.values import unpack_values
from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model.interface import Model


def partition_input(partition: int) -> list[Any]:
    return [pa.record_batch({"id": [partition]})]


def parse_results(batches: Iterable[Any]) -> list[Any]:
    return [
        (json.loads(row["report"]), unpack_values(row["extra"]))
        for batch in batches
        for row in batch.to_pylist()
    ]


class LocalCluster:
    """An in-process stand-in for `SparkCluster`. Calls `before_level` with each level's job."""

    def __init__(
        self, partitions: int, before_level: Callable[[LevelJob], None] = lambda job: None
    ) -> None:
        self.partitions, self.before_level = partitions, before_level
        self.shuffle_keys = tuple(100 + partition for partition in range(partitions))

    def require_shared(self, folder: Path) -> None:
        assert folder.is_dir()

    def watch(self, observe: Callable[[], None]) -> None:
        self.observe = observe

    def run_level(self, job: LevelJob) -> list[Any]:
        self.before_level(job)
        self.observe()
        arrived: dict[int, list[Any]] = {key: [] for key in self.shuffle_keys}
        for partition in range(self.partitions):
            for batch in expand(job, partition_input(partition)):
                for row in range(batch.num_rows):
                    arrived[batch.column("key")[row].as_py()].append(batch.slice(row, 1))
        return [
            result
            for key in self.shuffle_keys
            for result in parse_results(merge(job, arrived[key]))
        ]

    def scan(self, task: EdgeScan) -> list[Any]:
        return [
            report
            for partition in range(self.partitions)
            for report, _ in parse_results(scan(task, partition_input(partition)))
        ]


class PicklingCluster(LocalCluster):
    """Pickles each job, so that the tasks load their own copy of the model."""

    def run_level(self, job: LevelJob) -> list[Any]:
        _DYNAMIC_CLASS_TRACKER_BY_ID.clear()  # or unpickling would return the driver's classes
        return super().run_level(pickle.loads(pickle.dumps(job)))


def comparable_result(result: Result) -> tuple[Any, ...]:
    """Return the parts of a result on which all engines must agree."""
    data = result.to_json()
    keys = ("states", "transitions", "depth", "quiescent", "complete", "properties", "warnings")
    return {key: data[key] for key in keys}, {n: str(trace) for n, trace in result.traces.items()}


def explore(
    model: Model,
    folder: Path,
    partitions: int = 3,
    resume: bool = False,
    cluster: LocalCluster | None = None,
    **limits: Any,
) -> Exploration:
    """Run the distributed engine in this process."""
    manifest = DistributedManifest(folder, {"model": model.name}, resume)
    return run_search(
        DistributedSearch(
            Replica(model),
            lambda: model,
            cluster or LocalCluster(partitions),
            manifest,
            False,
            **limits,
        ),
        None,
    )
