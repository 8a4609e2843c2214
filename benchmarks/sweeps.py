"""Measure a sweep's throughput on Spark, and on all cores without Spark.

    python benchmarks/sweeps.py [--jobs N] [--rounds N] [--keep]
    python benchmarks/sweeps.py --only cores [--delivery-seeds N] [--rounds N] [--keep]

Throughput: whole `roamcheck sweep` commands alternate, and each Spark run is compared with the mean
of the single-process runs before and after it. Every job checks two-phase commit with five
workers.

Cores: a measurement of delivery without Spark, with one worker and with all cores. Whole commands
alternate, and must store equal rows. The ratio is the median of all cores' time over one worker's.

--keep writes benchmarks/results/sweeps.json. Linux only.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import shutil
import subprocess
import sys
import time
from collections import Counter
from importlib import metadata
from pathlib import Path
from statistics import mean, median
from tempfile import TemporaryDirectory
from typing import Any

from harness import ROAMCHECK, processor, run_timed

from roamcheck.checker.sweeps.stores.storage import LocalStore, open_store

ROOT = Path(__file__).resolve().parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "sweeps.json"
MODEL = """
from two_phase_commit import two_phase_commit

def repeated(repetition=0):
    return two_phase_commit(5)
"""
STATES = 8_832
DELIVERY = "sweep --brokers 8 --loss 0,5%,20% --radio detected --master none --out out"


def run_sweep(master: str, jobs: int) -> float:
    """Return the seconds of a sweep. Exit unless each job found the expected number of states."""
    command = [sys.executable, "-m", "roamcheck", "sweep", "repeated.py:repeated", "--out=out"]
    command += [f"--master={master}", f"--set=repetition=1..{jobs}"]
    if master == "none":
        command.append("--workers=1")
    with TemporaryDirectory() as scratch:
        shutil.copy(ROOT / "examples" / "two_phase_commit.py", scratch)
        Path(scratch, "repeated.py").write_text(MODEL, encoding="utf-8")
        start = time.perf_counter()
        process = subprocess.run(command, cwd=scratch, stdout=subprocess.DEVNULL, check=False)
        seconds = time.perf_counter() - start
        if process.returncode:
            sys.exit(f"{master}: the sweep exited with code {process.returncode}")
        rows = open_store(Path(scratch, "out"), None).rows(["states"])
        counts = Counter(row["states"] for row in rows)
    if counts != {STATES: jobs}:
        sys.exit(f"{master}: expected {jobs} jobs of {STATES} states, got {counts}")
    print(f"{master}: {jobs:,} jobs of {STATES:,} states in {seconds:.1f} s", flush=True)
    return round(seconds, 2)


def median_ratio(single: list[float], spark: list[float]) -> float:
    """Return the median speedup of a Spark run over the two single-process runs around it."""
    return round(median(mean(single[i : i + 2]) / seconds for i, seconds in enumerate(spark)), 2)


def measure_throughput(master: str, jobs: int, rounds: int) -> dict[str, Any]:
    """Return the times of alternating commands, and their ratio."""
    run_sweep("none", 1)  # fills the file cache
    single, spark = [run_sweep("none", jobs)], []
    for _ in range(rounds):
        spark.append(run_sweep(master, jobs))
        single.append(run_sweep("none", jobs))
    return {
        "jobs": jobs,
        "states": STATES,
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


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--jobs", type=int, default=100, metavar="N", help="per throughput run")
    parser.add_argument("--rounds", type=int, default=1, metavar="N", help="of timed runs")
    parser.add_argument("--delivery-seeds", type=int, default=550, metavar="N")
    parser.add_argument("--cores", type=int, default=2, metavar="N", help="use local[N]")
    parser.add_argument("--only", choices=("throughput", "cores"))
    parser.add_argument("--keep", action="store_true")
    args = parser.parse_args()
    if min(args.jobs, args.rounds, args.cores, args.delivery_seeds) < 1:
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
    if args.only in (None, "cores"):
        record["delivery"] = measure_cores(args.delivery_seeds, args.rounds)
    print(json.dumps(record, indent=1))
    if args.keep:
        stored = json.loads(RESULTS.read_text(encoding="utf-8")) if args.only else {}
        kept = {part: stored[part] for part in ("throughput", "delivery") if part in stored}
        RESULTS.write_text(json.dumps(kept | record, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
