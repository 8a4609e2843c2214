"""Model how busy a swept hunt keeps a large cluster, and compare the model with local Spark.

    python benchmarks/cluster_model.py

The real stages, `run_on_spark` and `TaskQueue` drive a first-in, first-out cluster in virtual time.
Its costs are measured first, on this machine. Then 16 real slots run a hunt whose seeds sleep
instead of computing, which needs idle cores. The script fails if the model is 15 points off.

The hunt finds nothing, and no task is retried. The model leaves out start-up, the network,
contention for the disk, and the limits of Spark's scheduler. "busy" is the share of the slots' time
that the seeds take, and "busy_with_summary" also counts the wait for the closing summary.
"""

from __future__ import annotations

import argparse
import json
import os
import pickle
import sys
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from heapq import heappop, heappush
from importlib import metadata
from itertools import accumulate
from math import ceil, inf
from operator import itemgetter
from pathlib import Path
from statistics import mean, median
from tempfile import TemporaryDirectory
from time import perf_counter, process_time, sleep
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import numpy as np
import pyarrow as pa
from harness import BenchmarkError, conditions

from roamcheck.checker.cluster.actions import Action, TaskProgress
from roamcheck.checker.sweeps.jobs import Batch, Job, JobList
from roamcheck.checker.sweeps.plans.hunts.plan import SECONDS_PER_SEED, plan_hunts, stages
from roamcheck.checker.sweeps.plans.hunts.results import COLUMNS, merge_tallies, tally, tally_tables
from roamcheck.checker.sweeps.plans.hunts.verdict import judge_hunts
from roamcheck.checker.sweeps.plans.scenarios.jobs import Axes
from roamcheck.checker.sweeps.plans.sweep import SweepPlan, run_phases, run_sweep
from roamcheck.checker.sweeps.report.summary import expect_hunt_summary, hunt_summary
from roamcheck.checker.sweeps.runners import spark_runner
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.runners.tasks import Task
from roamcheck.checker.sweeps.schema import JOBS, JobRow
from roamcheck.checker.sweeps.stores.local_store import FileTotals, LocalStore
from roamcheck.checker.sweeps.stores.parquet import encode_table, to_table
from roamcheck.checker.sweeps.stores.store import Query
from roamcheck.checker.verdicts.gate import Gate

SAMPLE_SEEDS = 400
REAL_SLOTS, REAL_SECONDS = 16, 25  # of sleep in each slot
TOLERANCE = 0.15
SLOTS, SEEDS = 1000, (10**6, 10**7, 10**8)
WAVE_FILES = ceil(SLOTS / spark_runner.WAVES_PER_CLUSTER)
FOLDER_FILES = (2 * WAVE_FILES, 64 * WAVE_FILES)  # the driver's costs are measured at these sizes


@dataclass(frozen=True)
class Costs:
    """Seconds, apart from those of the seeds."""

    wave: float = 0  # for the driver to submit one
    poll: float = 0  # for the driver to ask for a wave's progress
    task: float = 0  # of a slot
    row: float = 0  # of a slot, to pass on, encode and total one seed's row
    warm_up: float = 0  # of a slot, in each stage
    receive: float = 0  # for the driver to take a task's totals, and to write a file that was sent
    # The driver's work while all slots wait: once, and for each file stored so far.
    barrier: Sequence[float] = (0, 0)  # after each stage
    ending: Sequence[float] = (0, 0)  # after the last stage, with the export of traces
    summary: Sequence[float] = (0, 0)


class Wave:
    """Stands in for the `Action` that runs some tasks."""

    def __init__(self, cluster: Cluster, tasks: Sequence[Task], on_end: object) -> None:
        self.cluster = cluster
        self.total = len(tasks)
        self.done = 0
        self.receipts: dict[int, Any] = {}  # of the tasks that have begun
        cluster.advance(cluster.costs.wave)
        cluster.waiting += [(self, index, task) for index, task in enumerate(tasks)]
        cluster.fill_slots()

    @property
    def has_ended(self) -> bool:
        return self.done == self.total

    def progress(self) -> TaskProgress:
        self.cluster.advance(self.cluster.costs.poll)
        return TaskProgress(self.done, self.total, running=len(self.receipts) - self.done)

    def result(self) -> spark_runner.WaveResult:
        self.cluster.advance(self.total * self.cluster.costs.receive)
        return self.receipts, {}


class Cluster:
    """Slots in virtual time. It stands in for the session, and for the `Event` of a wave's end."""

    def __init__(self, slots: int, seed_seconds: Sequence[float], costs: Costs) -> None:
        self.slots = self.cold_slots = slots
        self.costs = costs
        self.sums = [0, *accumulate(seconds + costs.row for seconds in seed_seconds)]
        self.now = 0.0
        self.files = self.rows = 0
        self.waiting: deque[tuple[Wave, int, Task]] = deque()
        self.running: list[tuple[float, int, Wave]] = []  # a heap, by the end of each task
        self.is_set = False
        self.store = LocalStore(Path("unused"), self)
        self.store.slots = slots
        self.store.watch = SimpleNamespace(poll=lambda _: None)

    def work_before(self, seed: int) -> float:
        """Return the seconds of all lower seeds and their rows. The measured times repeat."""
        rounds, rest = divmod(seed, len(self.sums) - 1)
        return rounds * self.sums[-1] + self.sums[rest]

    def seed_work(self, seeds: int) -> float:
        return self.work_before(seeds) - seeds * self.costs.row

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
        batches = JobList([Batch(Job("", 0, None, cost=SECONDS_PER_SEED), seeds)])
        with patch.multiple(
            spark_runner, Action=Wave, Event=lambda: self, prepare_wave=lambda _, tasks, *__: tasks
        ):
            spark_runner.run_on_spark(self.store, batches, None, lambda _: None)
        self.now += np.dot(self.costs.barrier, [1, self.files])

    def hunt(self, seeds: int) -> dict[str, float]:
        for stage in stages(range(seeds), self.slots):
            self.run_stage(stage)
        self.now += np.dot(self.costs.ending, [1, self.files])
        summary = np.dot(self.costs.summary, [1, self.files])
        work = self.seed_work(seeds) / self.slots
        return {
            "seeds": seeds,
            "seconds": self.now,
            "summary_seconds": summary,
            "files": self.files,
            "busy": work / self.now,
            "busy_with_summary": work / (self.now + summary),
        }


def timed(function: Callable[..., object], *arguments: object) -> float:
    start = perf_counter()
    function(*arguments)
    return perf_counter() - start


def cpu_timed(function: Callable[..., object], *arguments: object) -> float:
    start = process_time()
    function(*arguments)
    return process_time() - start


def expect_summary(store: LocalStore) -> list[Query]:
    """Prepare for the closing summary, as the command does. Return the queries for the tasks."""
    expect_hunt_summary(store, is_brief=True)
    store.expect(tally_tables, COLUMNS, merge_tallies)
    return [store.span_query, *store.totals]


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
    queries = expect_summary(store)
    waves, polls, overheads, runs = [], [], [], []
    for attempt in range(12):
        start = perf_counter()
        wave = spark_runner.prepare_wave(store, tasks, plan.execute, str(attempt // 2), queries)
        action = Action(store.session, wave)
        waves.append(perf_counter() - start)
        ((_, seconds),) = action.result()[0][0][0]
        overheads.append(perf_counter() - start - waves[-1] - seconds)
        runs.append(seconds)
        polls.append(timed(action.progress))
    warm_up = max(0, median(runs[::2]) - median(runs[1::2]))
    return Costs(wave=median(waves), poll=median(polls), task=median(overheads), warm_up=warm_up)


def measure_row(rows: Sequence[JobRow], queries: Sequence[Query]) -> float:
    """Return a slot's CPU seconds for each row that it stores."""

    def store_rows() -> None:
        table = to_table([pickle.loads(pickle.dumps(row)) for row in rows], JOBS)
        FileTotals.of(table, queries, len(encode_table(table)))

    return median(cpu_timed(store_rows) for _ in range(5)) / len(rows)


def measure_folder(folder: Path, sample: pa.Table, files: int, is_shared: bool) -> list[float]:
    """Return the driver's CPU seconds for a hunt whose files each repeat the sample.

    They are those of receiving all files, of a barrier, of the ending and of the summary.
    """
    store = LocalStore(folder)
    plan = hunt_plan(files * len(sample))
    plan.prepare(store, resume=False)
    queries = expect_summary(store)
    content = encode_table(sample)
    totals = FileTotals.of(sample, queries, len(content))
    (span,), *others = totals.results

    def task_output(index: int) -> SimpleNamespace:
        seeds = range(index * len(sample), (index + 1) * len(sample))
        own = totals._replace(results=[[span._replace(seeds=seeds)], *others])
        name = store.add_file(content).name if is_shared else None
        receipt = json.dumps([index, [[[len(seeds), 1.0]], None, False, None]])
        return SimpleNamespace(
            name=name, content=content, totals=pickle.dumps(own), receipt=receipt
        )

    def receive(outputs: list[SimpleNamespace]) -> None:
        _, received = store.run_wave(SimpleNamespace(collect=lambda: outputs))
        store.accept_totals(queries, received)

    def barrier() -> None:
        store.stored()
        store.tidy()
        tally(store)
        store.stored()

    def summary() -> None:
        judge_hunts(store, Gate())
        (hunt,) = hunt_summary(store, lambda _: None, is_brief=True).hunts
        if hunt["seeds"] != files * len(sample):
            raise BenchmarkError(f"the summary counts {hunt['seeds']:,} seeds")

    waves = (range(first, first + WAVE_FILES) for first in range(0, files, WAVE_FILES))
    return [
        sum(cpu_timed(receive, [*map(task_output, wave)]) for wave in waves),
        cpu_timed(barrier),
        cpu_timed(run_phases, plan, store, lambda _: None),
        cpu_timed(summary),
    ]


def measure_driver(scratch: Path, sample: pa.Table, is_shared: bool) -> dict[str, Any]:
    """Return the `Costs` that depend on the number of files."""
    sizes = (WAVE_FILES, *FOLDER_FILES)  # the first only loads modules
    _, *seconds = (measure_folder(scratch / str(n), sample, n, is_shared) for n in sizes)
    lines = np.linalg.solve([(1, files) for files in FOLDER_FILES], seconds).clip(0).T.tolist()
    (_, receive), barrier, ending, summary = lines
    return {"receive": receive, "barrier": barrier, "ending": ending, "summary": summary}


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
    expect_summary(rehearsal)
    expect_summary(store)
    run_sweep(replace(hunt_plan(seeds // 6), execute=execute), rehearsal)
    load = os.getloadavg()[0]
    seconds = timed(run_sweep, replace(hunt_plan(seeds), execute=execute), store)
    busy = model.seed_work(seeds) / REAL_SLOTS / seconds
    return {
        "slots": REAL_SLOTS,
        "load_before_and_after": [round(load, 1), round(os.getloadavg()[0], 1)],
        "real": {"seeds": seeds, "seconds": seconds, "files": len(store.files()), "busy": busy},
        "modelled": model.hunt(seeds),
    }


def measure(scratch: Path) -> dict[str, Any]:
    results = conditions(PySpark=metadata.version("pyspark"))
    run_sweep(hunt_plan(SAMPLE_SEEDS), LocalStore(scratch / "sample"))
    store = LocalStore(scratch / "sample")
    rows = sorted(store.rows(), key=itemgetter("seed"))
    sample = to_table(rows, JOBS)
    times = sample["seconds"].to_pylist()
    with sweep_session("local[1]") as session:
        tasks = measure_tasks(LocalStore(scratch / "tasks", session))
    tasks = replace(tasks, row=measure_row(rows, expect_summary(store)))
    shared = replace(tasks, **measure_driver(scratch / "shared", sample, is_shared=True))
    unshared = replace(tasks, **measure_driver(scratch / "unshared", sample, is_shared=False))
    print(f"shared: {shared}\nunshared: {unshared}", file=sys.stderr)
    with sweep_session(f"local[{REAL_SLOTS}]") as session:
        results["validation"] = validate(LocalStore(scratch / "real", session), sample, shared)
    for name, costs in ("shared", shared), ("unshared", unshared):
        hunts = [Cluster(SLOTS, times, costs).hunt(seeds) for seeds in SEEDS]
        results[name] = {"costs": asdict(costs), "hunts": hunts}
    return results | {"slots": SLOTS, "seconds_per_seed": mean(times)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.parse_args()
    with TemporaryDirectory() as scratch:
        results = measure(Path(scratch))
    print(json.dumps(results, indent=1))
    real, modelled = (results["validation"][name]["busy"] for name in ("real", "modelled"))
    if abs(real - modelled) > TOLERANCE:
        raise BenchmarkError(f"the slots were {real:.0%} busy, but the model says {modelled:.0%}")


if __name__ == "__main__":
    main()
