"""Measure a sweep's throughput on Spark, and how the driver's memory grows with its size.

    python benchmarks/sweeps.py [--jobs N] [--rounds N] [--memory-jobs SMALL LARGE] [--keep]
    python benchmarks/sweeps.py --only seeds [--seeds SMALL LARGE]
    python benchmarks/sweeps.py --only cores [--delivery-seeds N] [--rounds N] [--keep]

Throughput: whole `roamcheck sweep` commands alternate, and each Spark run is compared with the mean
of the single-process runs before and after it. Every job checks two-phase commit with five
workers.

Memory: the peak resident size of the driver's Python process and of its JVM, for trivial jobs.

Seeds: the same for the random searches of a trivial model. Each sweep is killed when it has stored
a third of them, resumed and reported on, and every seed must then be counted once.

Cores: a measurement of delivery without Spark, with one worker and with all cores. Whole commands
alternate, and must store equal rows. The ratio is the median of all cores' time over one worker's.

--keep writes benchmarks/results/sweeps.json, except with --only seeds. Linux only.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from importlib import metadata
from pathlib import Path
from statistics import mean, median
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from distributed import sample_usage
from harness import ROAMCHECK, processor, run_timed

from roamcheck.checker.sweeps.stores.parquet import count_rows, read_rows
from roamcheck.checker.sweeps.stores.storage import LocalStore, open_store

ROOT = Path(__file__).resolve().parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "sweeps.json"
TYPICAL = """
from two_phase_commit import two_phase_commit

def repeated(repetition=0):
    return two_phase_commit(5)
"""
TRIVIAL = """
from dataclasses import dataclass
from roamcheck import Network

@dataclass(frozen=True)
class Idle:
    def receive(self, sender, message):
        return self

def repeated(repetition=0):
    return Network({"a": Idle()}, [], [])
"""
# One random run in sixty begins with the three messages that violate the property.
RACE = """
from dataclasses import dataclass
from roamcheck import Network, Tell

@dataclass(frozen=True)
class Log:
    seen: tuple = ()

    def receive(self, sender, message):
        return Log((*self.seen, message))

def is_not_reversed(log):
    return log.seen != (4, 3, 2)

def race():
    moves = [Tell("log", number) for number in range(5)]
    return Network({"log": Log()}, [], moves, always=[is_not_reversed])
"""
STATES = {TRIVIAL: 1, TYPICAL: 8_832}
POLL_SECONDS = 0.1
DELIVERY = "sweep --brokers 8 --loss 0,5%,20% --radio detected --master none --out out"


class Run(NamedTuple):
    """The cost of one command."""

    seconds: float
    peaks: dict[str, float]  # megabytes, by kind of process


def run_sweep(master: str, jobs: int, model: str, *, sample_memory: bool = False) -> Run:
    """Run `roamcheck sweep`, and exit unless each job found the expected number of states."""
    command = [sys.executable, "-m", "roamcheck", "sweep", "repeated.py:repeated", "--out=out"]
    command += [f"--master={master}", f"--set=repetition=1..{jobs}"]
    if master == "none":
        command.append("--workers=1")
    peaks: dict[str, float] = {}
    with TemporaryDirectory() as scratch:
        shutil.copy(ROOT / "examples" / "two_phase_commit.py", scratch)
        Path(scratch, "repeated.py").write_text(model, encoding="utf-8")
        start = time.perf_counter()
        with subprocess.Popen(command, cwd=scratch, stdout=subprocess.DEVNULL) as process:
            while sample_memory and process.poll() is None:
                sample_usage(process.pid, peaks, {})
                with suppress(subprocess.TimeoutExpired):
                    process.wait(POLL_SECONDS)
        seconds = time.perf_counter() - start
        if process.returncode:
            sys.exit(f"{master}: the sweep exited with code {process.returncode}")
        rows = open_store(Path(scratch, "out"), None).rows(["states"])
        counts = Counter(row["states"] for row in rows)
    if counts != {STATES[model]: jobs}:
        sys.exit(f"{master}: expected {jobs} jobs of {STATES[model]} states, got {counts}")
    print(f"{master}: {jobs:,} jobs of {STATES[model]:,} states in {seconds:.1f} s", flush=True)
    return Run(round(seconds, 2), peaks)


def median_ratio(single: list[float], spark: list[float]) -> float:
    """Return the median speedup of a Spark run over the two single-process runs around it."""
    return round(median(mean(single[i : i + 2]) / seconds for i, seconds in enumerate(spark)), 2)


def measure_throughput(master: str, jobs: int, rounds: int) -> dict[str, Any]:
    """Return the times of alternating commands, and their ratio."""
    run_sweep("none", 1, TYPICAL)  # fills the file cache
    single, spark = [run_sweep("none", jobs, TYPICAL).seconds], []
    for _ in range(rounds):
        spark.append(run_sweep(master, jobs, TYPICAL).seconds)
        single.append(run_sweep("none", jobs, TYPICAL).seconds)
    return {
        "jobs": jobs,
        "states": STATES[TYPICAL],
        "single": {"seconds": single},
        "spark": {"seconds": spark},
        "ratio": median_ratio(single, spark),
    }


def run_delivery(seeds: int, *options: str) -> tuple[float, list[dict[str, Any]]]:
    """Return the seconds of a sweep of delivery, and its rows without their times."""
    with TemporaryDirectory() as scratch:
        command = [*ROAMCHECK, *DELIVERY.split(), f"--seeds={seeds}", *options]
        seconds = run_timed(command, Path(scratch)).wall
        rows = [row | {"seconds": None} for row in LocalStore(Path(scratch, "out")).rows()]
    print(f"{' '.join(options) or 'all cores'}: {len(rows):,} runs in {seconds:.1f} s", flush=True)
    return round(seconds, 2), sorted(rows, key=lambda row: row["job"])


def measure_cores(seeds: int, rounds: int) -> dict[str, Any]:
    """Return the times of alternating sweeps with one worker and all cores, and their ratio."""
    run_delivery(1)  # fills the file cache
    single, shared = [], []
    for _ in range(rounds):
        seconds, expected = run_delivery(seeds, "--workers=1")
        single.append(seconds)
        seconds, rows = run_delivery(seeds)
        shared.append(seconds)
        if rows != expected:
            sys.exit("the rows depend on the number of workers")
    return {
        "command": f"{DELIVERY} --seeds {seeds}",
        "one_worker": {"seconds": single},
        "all_cores": {"seconds": shared},
        "ratio": round(median(b / a for a, b in zip(single, shared, strict=True)), 2),
    }


def measure_memory(master: str, jobs: int) -> dict[str, float]:
    """Return the driver's peak memory in megabytes, and the command's time."""
    run = run_sweep(master, jobs, TRIVIAL, sample_memory=True)
    python, jvm = round(run.peaks["driver"]), round(run.peaks["java"])
    return {"jobs": jobs, "python": python, "jvm": jvm, "seconds": run.seconds}


def watch(
    command: list[str], folder: str, should_kill: Callable[[], bool] = lambda: False
) -> dict[str, float]:
    """Run a roamcheck command. Return its peak megabytes by kind of process, and CPU seconds."""
    peaks: dict[str, float] = {}
    cpu_seconds: dict[int, float] = {}
    command = [sys.executable, "-m", "roamcheck", *command]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            sample_usage(process.pid, peaks, cpu_seconds)
            if should_kill():
                process.kill()
            with suppress(subprocess.TimeoutExpired):
                process.wait(5 * POLL_SECONDS)
    if process.returncode not in (0, 1, -signal.SIGKILL):
        sys.exit(f"{command[3]} exited with code {process.returncode}")
    return peaks | {"driver_cpu": cpu_seconds[process.pid], "cpu": sum(cpu_seconds.values())}


def measure_seeds(master: str, seeds: int) -> dict[str, float]:
    """Return what a sweep costs that is killed and resumed, and what its report does."""
    sweep = ["sweep", "race.py", "--out=out", f"--master={master}", f"--seeds={seeds}"]
    sweep += ["--max-states=1", "--examples=1", "--steps=3", "--strategy=random"]
    with TemporaryDirectory() as scratch:
        Path(scratch, "race.py").write_text(RACE, encoding="utf-8")
        store = LocalStore(Path(scratch, "out"))
        rows_of = cache(count_rows)
        killed = watch(sweep, scratch, lambda: sum(map(rows_of, store.files())) > seeds // 3)
        kept = sum(map(rows_of, store.files()))
        resumed = watch([*sweep, "--resume"], scratch)
        report = watch(["report", "out", f"--master={master}", "--json=report.json"], scratch)
        require_each_seed_once(store, Path(scratch, "report.json"), seeds)
        files = [path for path in store.path.rglob("*") if path.is_file()]
        result = {
            "seeds": seeds,
            "kept": kept,
            "python": round(max(killed["driver"], resumed["driver"])),
            "jvm": round(max(killed.get("java", 0), resumed.get("java", 0))),
            "report_python": round(report["driver"]),
            "driver_cpu": round(killed["driver_cpu"] + resumed["driver_cpu"], 1),
            "cpu": round(killed["cpu"] + resumed["cpu"]),
            "report_cpu": round(report["cpu"]),
            "files": len(files),
            "bytes": sum(path.stat().st_size for path in files),
            "grid_bytes": (store.path / "grid.jsonl").stat().st_size,
        }
    print(result, flush=True)
    return result


def require_each_seed_once(store: LocalStore, report: Path, seeds: int) -> None:
    """Exit unless the Parquet files, `grid.jsonl` and the report all count each seed once."""
    rows = (row for path in store.files() for row in read_rows(path, ["seed"]))
    stored = sorted(row["seed"] for row in rows if row["seed"] is not None)
    record = json.loads((store.path / "grid.jsonl").read_text(encoding="utf-8"))
    listed = len(record["searches"]) + sum(record.get("searches_omitted", {}).values())
    totals = json.loads(report.read_text(encoding="utf-8"))["totals"]
    reported = sum(row["jobs"] for row in totals if row["searched"])
    if stored != [*range(seeds)] or listed != seeds or reported != seeds:
        sys.exit(
            f"of {seeds} seeds, {len(stored)} are stored, {listed} listed, {reported} reported"
        )


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--jobs", type=int, default=100, metavar="N", help="per throughput run")
    parser.add_argument("--rounds", type=int, default=1, metavar="N", help="of timed runs")
    parser.add_argument("--delivery-seeds", type=int, default=550, metavar="N")
    parser.add_argument("--memory-jobs", type=int, nargs=2, default=(2_000, 20_000), metavar="N")
    parser.add_argument("--seeds", type=int, nargs=2, default=(10_000, 1_000_000), metavar="N")
    parser.add_argument("--cores", type=int, default=2, metavar="N", help="use local[N]")
    parser.add_argument("--only", choices=("throughput", "memory", "seeds", "cores"))
    parser.add_argument("--keep", action="store_true")
    args = parser.parse_args()
    if (
        min(args.jobs, args.rounds, args.cores, args.delivery_seeds, *args.memory_jobs, *args.seeds)
        < 1
    ):
        parser.error("all numbers must be positive")
    return args


def main() -> None:
    args = parse_arguments()
    master = f"local[{args.cores}]"
    record: dict[str, Any] = {
        "master": master,
        "python": platform.python_version(),
        **{name: metadata.version(name) for name in ("roamcheck", "pyspark", "pyarrow")},
        "processor": processor(),
        "cores": os.cpu_count(),
        "load_average": round(os.getloadavg()[0], 1),
    }
    if args.only in (None, "throughput"):
        record["throughput"] = measure_throughput(master, args.jobs, args.rounds)
    if args.only in (None, "memory"):
        record["memory"] = [measure_memory(master, jobs) for jobs in args.memory_jobs]
    if args.only in (None, "cores"):
        record["delivery"] = measure_cores(args.delivery_seeds, args.rounds)
    if args.only == "seeds":
        record["seeds"] = [measure_seeds(master, seeds) for seeds in args.seeds]
    print(json.dumps(record, indent=1))
    if args.keep and args.only != "seeds":
        stored = json.loads(RESULTS.read_text(encoding="utf-8")) if args.only else {}
        kept = {
            part: stored[part] for part in ("throughput", "memory", "delivery") if part in stored
        }
        RESULTS.write_text(json.dumps(kept | record, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
