"""Model how busy a swept hunt keeps a large cluster, and compare the model with local Spark.

    python benchmarks/cluster_model.py [--keep]

The real stages, `run_on_spark` and `TaskQueue` drive a first-in, first-out cluster in virtual time.
Its costs are measured first, on this machine. Then 16 real slots run a hunt whose seeds sleep
instead of computing, which needs idle cores. The script fails if the model is 15 points off.

The model leaves out start-up, shrinking, the final report, the network, contention for the disk,
and the limits of Spark's scheduler. --keep writes benchmarks/results/cluster_model.json.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from heapq import heappop, heappush
from importlib import metadata
from itertools import accumulate
from math import inf
from pathlib import Path
from statistics import mean, median
from tempfile import TemporaryDirectory
from time import perf_counter, process_time, sleep
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from harness import RESULTS, BenchmarkError, conditions, save_results

from roamcheck.checker.cluster.actions import Action, TaskProgress
from roamcheck.checker.sweeps.jobs import Batch, Job, JobList, signature
from roamcheck.checker.sweeps.plans.hunts.plan import SECONDS_PER_SEED, plan_hunts, stages
from roamcheck.checker.sweeps.plans.scenarios.jobs import Axes
from roamcheck.checker.sweeps.plans.sweep import SweepPlan, run_sweep
from roamcheck.checker.sweeps.runners import spark_runner
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.runners.tasks import Task
from roamcheck.checker.sweeps.stores import local_store
from roamcheck.checker.sweeps.stores.local_store import MAX_DRIVER_ROWS, READING_SLOTS, LocalStore
from roamcheck.checker.sweeps.stores.parquet import encode_table

SAMPLE_SEEDS = 400
REAL_SLOTS, REAL_SECONDS = 16, 25  # of sleep in each slot
TOLERANCE = 0.15
FOLDERS = ((5, 5000), (500, 50), (50, 5000))  # files, and rows in each
SPARK_FOLDERS = ((2, 2), (400, 2), (2, 2500))  # one slot reads rows far more slowly than the driver
SLOTS, SEEDS = 1000, (10**6, 10**7, 10**8)


@dataclass(frozen=True)
class Costs:
    """Seconds, apart from those of the seeds."""

    wave: float = 0  # for the driver to submit one
    poll: float = 0  # for the driver to ask for a wave's progress
    task: float = 0  # of a slot
    warm_up: float = 0  # of a slot, in each stage
    receive: float = 0  # for the driver to write a file that it was sent
    # Reading a stage's results: once, for each file, and for each row.
    driver_reads: Sequence[float] = (0, 0, 0)
    # On a shared disk, Spark reads a large stage instead. This is the driver's part and the slots'.
    spark_reads: Sequence[Sequence[float]] | None = None


class Wave:
    """Stands in for the `Action` that runs some tasks."""

    def __init__(self, cluster: Cluster, tasks: Sequence[Task], on_end: object) -> None:
        self.cluster = cluster
        self.total = len(tasks)
        self.done = 0
        self.receipts: spark_runner.Receipts = {}  # of the tasks that have begun
        cluster.advance(cluster.costs.wave)
        cluster.waiting += [(self, index, task) for index, task in enumerate(tasks)]
        cluster.fill_slots()

    @property
    def has_ended(self) -> bool:
        return self.done == self.total

    def progress(self) -> TaskProgress:
        self.cluster.advance(self.cluster.costs.poll)
        return TaskProgress(self.done, self.total, running=len(self.receipts) - self.done)

    def result(self) -> spark_runner.Receipts:
        self.cluster.advance(self.total * self.cluster.costs.receive)
        return self.receipts


class Cluster:
    """Slots in virtual time. It stands in for the session, and for the `Event` of a wave's end."""

    def __init__(self, slots: int, seed_seconds: Sequence[float], costs: Costs) -> None:
        self.slots = self.cold_slots = slots
        self.costs = costs
        self.sums = [0, *accumulate(seed_seconds)]
        self.now = 0.0
        self.files = self.rows = 0
        self.waiting: deque[tuple[Wave, int, Task]] = deque()
        self.running: list[tuple[float, int, Wave]] = []  # a heap, by the end of each task
        self.is_set = False
        self.store = LocalStore(Path("unused"), self)
        self.store.slots = slots
        self.store.watch = SimpleNamespace(poll=lambda _: None)

    def work_before(self, seed: int) -> float:
        """Return the seconds of all lower seeds. The measured times repeat."""
        rounds, rest = divmod(seed, len(self.sums) - 1)
        return rounds * self.sums[-1] + self.sums[rest]

    def fill_slots(self) -> None:
        while self.waiting and len(self.running) < self.slots:
            wave, index, task = self.waiting.popleft()
            setup = self.costs.warm_up if self.cold_slots > 0 else 0
            self.cold_slots -= 1
            elapsed, timings = 0.0, []
            for batch in task.batches:  # as in `run_task`
                start = self.work_before(batch.seeds.start) - setup
                limit = start + task.seconds - elapsed
                count = max(1, bisect_right(batch.seeds, limit, key=self.work_before))
                seconds = self.work_before(batch.seeds.start + count) - start
                timings.append((count, seconds))
                self.rows += count
                elapsed += seconds
                setup = 0
                if elapsed > task.seconds:
                    break
            wave.receipts[index] = timings, None, False, None
            self.files += 1
            heappush(self.running, (self.now + elapsed + self.costs.task, self.files, wave))

    def advance(self, seconds: float, until_set: bool = False) -> None:
        end = self.now + seconds
        while not (until_set and self.is_set):
            if not self.running or self.running[0][0] > end:
                self.now = end
                return
            self.now, _, wave = heappop(self.running)
            wave.done += 1
            if wave.has_ended:
                self.set()
            self.fill_slots()

    def wait(self, seconds: float) -> None:
        self.advance(seconds, until_set=True)

    def set(self) -> None:
        self.is_set = True

    def clear(self) -> None:
        self.is_set = False

    def run_stage(self, seeds: range) -> None:
        self.cold_slots = self.slots
        files_before = self.files
        batches = JobList([Batch(Job("", 0, None, cost=SECONDS_PER_SEED), seeds)])
        with patch.multiple(
            spark_runner, Action=Wave, Event=lambda: self, prepare_wave=lambda _, tasks, *__: tasks
        ):
            spark_runner.run_on_spark(self.store, batches, None, lambda _: None)
        files, rows = self.files - files_before, len(seeds)
        serial = self.costs.driver_reads
        if self.costs.spark_reads and rows > MAX_DRIVER_ROWS and self.slots >= READING_SLOTS:
            serial, parallel = self.costs.spark_reads
            self.now += np.dot(parallel, [1, files / self.slots, rows / self.slots])
        self.now += np.dot(serial, [1, files, rows])

    def hunt(self, seeds: int) -> dict[str, float]:
        for stage in stages(range(seeds)):
            self.run_stage(stage)
        busy = self.work_before(seeds) / self.slots / self.now
        return {"seeds": seeds, "seconds": self.now, "files": self.files, "busy": busy}


def timed(function: Callable[..., object], *arguments: object) -> float:
    start = perf_counter()
    function(*arguments)
    return perf_counter() - start


def hunt_plan(seeds: int) -> SweepPlan:
    """Return a hunt that finds nothing, as on most nights."""
    return plan_hunts(
        Axes(protocols=("mft-pubsub-r",)), (), range(seeds), {"brokers": range(2, 33)}
    )


def measure_tasks(store: LocalStore) -> Costs:
    """Time waves of one seed. Every other one starts a new process, as a stage does."""
    plan = hunt_plan(1)
    plan.prepare(store, resume=False)
    tasks = [Task([Batch(job, range(1)) for job in plan.jobs], inf)]
    waves, polls, overheads, runs = [], [], [], []
    for attempt in range(12):
        start = perf_counter()
        wave = spark_runner.prepare_wave(store, tasks, plan.execute, str(attempt // 2))
        action = Action(store.session, wave)
        waves.append(perf_counter() - start)
        ((_, seconds),) = action.result()[0][0]
        overheads.append(perf_counter() - start - waves[-1] - seconds)
        runs.append(seconds)
        polls.append(timed(action.progress))
    warm_up = max(0, median(runs[::2]) - median(runs[1::2]))
    return Costs(wave=median(waves), poll=median(polls), task=median(overheads), warm_up=warm_up)


def write_folder(folder: Path, sample: pa.Table, files: int, rows: int) -> float:
    """Store a finished hunt that repeats the sample. Return the seconds to write a file."""
    store = LocalStore(folder)
    plan = hunt_plan(files * rows)
    plan.prepare(store, resume=False)
    (job,) = plan.jobs
    table = sample.take(np.arange(rows) % len(sample))
    times = []
    for first in range(0, files * rows, rows):
        seeds = range(first, first + rows)
        # A resumed sweep refuses rows whose keys are not those of its own seeds.
        columns = {"seed": [*seeds], "job": [signature(job.key, seed) for seed in seeds]}
        for field in map(table.schema.field, columns):
            values = pa.array(columns[field.name], field.type)
            table = table.set_column(table.schema.get_field_index(field.name), field, values)
        times.append(timed(store.add_file, encode_table(table)))
    return median(times)


def measure_reads(
    scratch: Path, shapes: Sequence[tuple[int, int]], session: Any
) -> list[list[float]]:
    """Return the driver's and Spark's costs of reading, by resuming finished hunts."""

    class TimedStore(LocalStore):
        spark_seconds = 0.0

        def run(self, action: Callable[[], Any]) -> Any:
            start = perf_counter()
            result = super().run(action)
            self.spark_seconds += perf_counter() - start
            return result

    def resume(shape: tuple[int, int]) -> tuple[float, float]:
        store = TimedStore(scratch / str(shape), session)
        cpu_before = process_time()
        seconds = timed(run_sweep, hunt_plan(shape[0] * shape[1]), store, True)
        print(f"read {shape[0]} files of {shape[1]} rows in {seconds:.1f} s", file=sys.stderr)
        if session is None:
            return process_time() - cpu_before, 0
        return seconds - store.spark_seconds, store.spark_seconds

    resume(shapes[0])  # loads modules and classes
    sizes = [(1, files, files * rows) for files, rows in shapes]
    return np.linalg.solve(sizes, [*map(resume, shapes)]).clip(0).T.tolist()


def validate(store: LocalStore, sample: pa.Table, costs: Costs) -> dict[str, Any]:
    """Run a hunt whose seeds sleep for their measured times, on Spark and in the model."""
    times = sample["seconds"].to_pylist()
    (row,) = sample[:1].to_pylist()

    def execute(job: Job) -> dict[str, Any]:
        sleep(times[job.seed % len(times)])
        return row

    seeds = round(REAL_SLOTS * REAL_SECONDS / mean(times))
    model = Cluster(REAL_SLOTS, times, costs)
    # The model leaves out start-up, so a short hunt first starts the workers.
    rehearsal = LocalStore(store.path.with_name("rehearsal"), store.session)
    run_sweep(replace(hunt_plan(seeds // 6), execute=execute), rehearsal)
    load = os.getloadavg()[0]
    seconds = timed(run_sweep, replace(hunt_plan(seeds), execute=execute), store)
    busy = model.work_before(seeds) / REAL_SLOTS / seconds
    return {
        "slots": REAL_SLOTS,
        "load_before_and_after": [round(load, 1), round(os.getloadavg()[0], 1)],
        "real": {"seeds": seeds, "seconds": seconds, "files": len(store.files()), "busy": busy},
        "modelled": model.hunt(seeds),
    }


def measure(scratch: Path) -> dict[str, Any]:
    results = conditions(PySpark=metadata.version("pyspark"))
    run_sweep(hunt_plan(SAMPLE_SEEDS), LocalStore(scratch / "sample"))
    sample = pq.read_table(scratch / "sample" / "jobs").sort_by("seed")
    times = sample["seconds"].to_pylist()
    shapes = FOLDERS + SPARK_FOLDERS
    receive = max(write_folder(scratch / str(shape), sample, *shape) for shape in shapes)
    driver_reads, _ = measure_reads(scratch, FOLDERS, None)
    with (
        sweep_session("local[1]") as session,
        patch.multiple(local_store, MAX_DRIVER_ROWS=0, READING_SLOTS=0),
    ):
        tasks = measure_tasks(LocalStore(scratch / "tasks", session))
        spark_reads = measure_reads(scratch, SPARK_FOLDERS, session)
    spark_reads[0][2] = 0  # no row passes the driver, so this is noise
    shared = replace(tasks, driver_reads=driver_reads, spark_reads=spark_reads)
    with sweep_session(f"local[{REAL_SLOTS}]") as session:
        results["validation"] = validate(LocalStore(scratch / "real", session), sample, shared)
    unshared = replace(shared, receive=receive, spark_reads=None)
    for name, costs in ("shared", shared), ("unshared", unshared):
        hunts = [Cluster(SLOTS, times, costs).hunt(seeds) for seeds in SEEDS]
        results[name] = {"costs": asdict(costs), "hunts": hunts}
    return results | {"slots": SLOTS, "seconds_per_seed": mean(times)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--keep", action="store_true", help="store the results")
    args = parser.parse_args()
    with TemporaryDirectory() as scratch:
        results = measure(Path(scratch))
    print(json.dumps(results, indent=1))
    real, modelled = (results["validation"][name]["busy"] for name in ("real", "modelled"))
    if abs(real - modelled) > TOLERANCE:
        raise BenchmarkError(f"the slots were {real:.0%} busy, but the model says {modelled:.0%}")
    if args.keep:
        save_results(RESULTS / "cluster_model.json", results)


if __name__ == "__main__":
    main()
