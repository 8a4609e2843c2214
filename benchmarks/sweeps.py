"""Compare a sweep on two Spark cores with one process, and time its first result.

    python benchmarks/sweeps.py [--every N] [--master URL] [--keep]
    python benchmarks/sweeps.py --table DIR    summarize a finished sweep for the docs

The input is every second scenario with three brokers, one subscriber, one event and two unordered
moves, under two protocols, two sets of readings and three radios: 2,304 jobs. The rows are asserted
to be equal. The work is timed with a running session and loaded kernels, and the whole command
separately. The single process runs before and after Spark, to cancel drift. Overhead is the core
time per job beyond the job's own. --keep writes benchmarks/results/sweeps.json.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from importlib import metadata
from pathlib import Path
from typing import Any

from roamcheck.app.commands.enumerate import scenario_name, scenario_title
from roamcheck.checker.pubsub.enumeration.generator import enumerate_scenarios
from roamcheck.checker.pubsub.enumeration.space import (
    CLIENT_MOVE,
    LINK_DOWN,
    MIGRATE,
    Bounds,
    Size,
    to_scenario,
)
from roamcheck.checker.pubsub.sweep.driver import ChunkRunner, ChunkTask, run_in_process, run_sweep
from roamcheck.checker.pubsub.sweep.folder import SweepFolder
from roamcheck.checker.pubsub.sweep.jobs import Axes, Job, JobLimits, Radio, Source, make_jobs
from roamcheck.checker.pubsub.sweep.spark_executor import SETTINGS, spark_runner
from roamcheck.checker.pubsub.sweep.worker import worker_caches
from roamcheck.checker.spark.session import spark_session

RESULTS = Path(__file__).parent / "results" / "sweeps.json"
TABLE = RESULTS.with_name("sweep_table.json")
BOUNDS = Bounds((Size(brokers=3, moves=2),), (CLIENT_MOVE, LINK_DOWN, MIGRATE), ordered=False)
PROTOCOLS = ("mft-pubsub", "modular")
AXES = Axes(
    PROTOCOLS,
    ("printed", "amended"),
    radios=(Radio("reliable", 0), Radio("detected", 1), Radio("silent", 1)),
)
BUDGET = JobLimits(max_states=20_000, seeds=(0,), examples=50)
CORES = 2
STARTS = 3  # the median is reported
# The scenarios for measuring the time to the first result.
FIRST = ("figure-1b", "child-above-parent", "client-there-and-back")


def sources(every: int) -> Iterator[Source]:
    """Yield every nth enumerated scenario."""
    for number, candidate in enumerate(enumerate_scenarios(BOUNDS, ())):
        if number % every == 0:
            yield Source(
                "enumerated",
                to_scenario(
                    candidate, scenario_name(candidate.size, number), scenario_title(candidate)
                ),
            )


def timed(folder: Path, jobs: Sequence[Job], run: ChunkRunner) -> tuple[float, SweepFolder]:
    """Run the jobs, and return the seconds and the output folder."""
    output = SweepFolder(folder)
    output.prepare({"benchmark": "sweeps"}, jobs, False)
    start_time = time.perf_counter()
    run_sweep(ChunkTask(output, BUDGET), jobs, run, lambda phase, text: None)
    return time.perf_counter() - start_time, output


def time_single_process(folder: Path, jobs: Sequence[Job]) -> tuple[float, float, SweepFolder]:
    """Run the jobs in this process; return wall seconds, CPU seconds and the output folder."""
    cpu_seconds = time.process_time()
    seconds, output = timed(folder, jobs, run_in_process)
    cpu_seconds = time.process_time() - cpu_seconds
    print(f"one process: {seconds:.1f} s, {cpu_seconds:.1f} s of the processor", flush=True)
    return seconds, cpu_seconds, output


def comparable_rows(folder: SweepFolder) -> tuple[list[dict[str, Any]], float]:
    """Return all rows without their timings, and the sum of the timings."""
    rows = [*folder.rows("jobs"), *folder.rows("violations")]
    return rows, sum(row.pop("seconds", 0.0) for row in rows)


def tree_cpu_seconds() -> float:
    """Return the CPU seconds used by this process and its live descendants."""
    processes: dict[int, tuple[int, float]] = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):  # the process has exited
            fields = path.read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()
            processes[int(path.parent.name)] = (
                int(fields[1]),
                (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"),
            )
    tree, grown = {os.getpid()}, True
    while grown:
        children = {process for process, (parent, _) in processes.items() if parent in tree} - tree
        tree, grown = tree | children, bool(children)
    return sum(processes[process][1] for process in tree)


def first_result(master: str) -> tuple[float, float]:
    """Seconds from the start of the command to the first file of results, and to its end."""
    with tempfile.TemporaryDirectory() as scratch:
        start_time = time.perf_counter()
        command = [
            sys.executable,
            "-m",
            "roamcheck",
            "sweep",
            *FIRST,
            "--readings",
            "all",
            "--out",
            "out",
            "--master",
            master,
        ]
        process = subprocess.Popen(command, cwd=scratch, stdout=subprocess.DEVNULL)
        first = None
        while process.poll() is None:
            if first is None and SweepFolder(Path(scratch) / "out").finished_chunks():
                first = time.perf_counter() - start_time
            time.sleep(0.02)
        total = time.perf_counter() - start_time
        assert process.returncode == 1, process.returncode
        return first if first is not None else total, total


def measure(every: int, master: str) -> dict[str, Any]:
    """Run the benchmark and return its record."""
    jobs = list(make_jobs(sources(every), AXES))
    print(f"{len(jobs):,} jobs", flush=True)
    worker_caches()
    with tempfile.TemporaryDirectory() as scratch:
        before, used, plain = time_single_process(Path(scratch) / "plain", jobs)
        rows, _ = comparable_rows(plain)
        done = sum("outcome" in row for row in rows)
        start_time = time.perf_counter()
        with spark_session(master, SETTINGS, fast_start=True) as session:
            start = time.perf_counter() - start_time
            warm, _ = timed(Path(scratch) / "warm", jobs[: 4 * CORES], spark_runner(session))
            used_by_all = tree_cpu_seconds()
            parallel, folder = timed(Path(scratch) / "spark", jobs, spark_runner(session))
            used_by_all = tree_cpu_seconds() - used_by_all
        spark_rows, seconds = comparable_rows(folder)
        assert spark_rows == rows, "the rows differ"
        after, used_after, _ = time_single_process(Path(scratch) / "again", jobs)
    sequential, overhead = (before + after) / 2, (parallel * CORES - seconds) / done
    summary = (
        f"{parallel:.1f} s, {used_by_all:.1f} s of the processor, {sequential / parallel:.2f} ×;"
        f" {overhead * 1e3:.1f} ms overhead a job"
    )
    print(f"{master}: {summary}", flush=True)
    starts = [first_result(master) for _ in range(STARTS)]
    first, total = sorted(starts)[STARTS // 2]
    print(
        f"a session begins in {start:.1f} s; a command's first result after {first:.1f} s, its end"
        f" after {total:.1f} s",
        flush=True,
    )
    return {
        "scenarios": (
            "enumerated: 3 brokers, 1 subscriber, 1 publication, 2 moves (client-move, link-down,"
            " migrate) in any order"
        ),
        "every": every,
        "protocols": PROTOCOLS,
        "readings": AXES.readings,
        "radios": [str(radio) for radio in AXES.radios],
        "jobs": done,
        "one process before and after, s": [round(before, 2), round(after, 2)],
        "one process before and after, CPU s": [round(used, 2), round(used_after, 2)],
        "spark, s": round(parallel, 2),
        "spark, CPU s": round(used_by_all, 2),
        "ratio": round(sequential / parallel, 2),
        "seconds of the jobs on spark": round(seconds, 2),
        "overhead per job, ms": round(overhead * 1e3, 2),
        "session, s": round(start, 2),
        "first tasks, s": round(warm, 2),
        "first result, s": [round(first, 2) for first, _ in starts],
        "small command, s": round(total, 2),
        "load before": round(os.getloadavg()[2], 2),
    }


def summarize(folder: SweepFolder) -> dict[str, Any]:
    """Count the violating and undecided scenarios by protocol, readings, radio and property.

    A violation counts whether the exhaustive search or any seed found it. A scenario without one is
    undecided if its exhaustive search was incomplete.
    """
    manifest = folder.manifest()
    assert manifest is not None
    radios, seeds = tuple(manifest["asked"]["radios"]), manifest["asked"]["seeds"]
    names = ("protocol", "readings", "radio", "property")
    explored, searches, groups = 0, Counter[int](), dict[tuple[str, ...], dict[int, set[str]]]()
    for row in folder.rows(
        "jobs", ["number", "seed", "complete", "outcome", "error", "verdicts", *names[:3]]
    ):
        assert row["error"] is None, row
        explored += row["seed"] is None and row["outcome"] != "not-applicable"
        if row["seed"] is not None or not row["complete"]:
            searches[row["number"]] += row["seed"] is not None
        if row["radio"] in radios:
            for verdict in row["verdicts"]:
                key = (*(row[name] for name in names[:3]), verdict["property"])
                groups.setdefault(key, {}).setdefault(row["number"], set()).add(verdict["verdict"])
    assert {*searches.values()} <= {seeds}, "the sweep is unfinished; use --resume"
    rows = []
    for key, verdicts in sorted(groups.items()):
        applicable = [outcomes for outcomes in verdicts.values() if outcomes != {"not-applicable"}]
        violated = sum("violated" in outcomes for outcomes in applicable)
        undecided = sum(
            "violated" not in outcomes and "holds" not in outcomes for outcomes in applicable
        )
        rows.append(
            {
                **dict(zip(names, key, strict=True)),
                "asked": len(applicable),
                "violated": violated,
                "undecided": undecided,
            }
        )
    summary = {"asked": manifest["asked"], "radios": radios, "questions": manifest["questions"]}
    return {**summary, "apply": explored, "searched": len(searches), "rows": rows}


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--every", type=int, default=2, metavar="N")
    parser.add_argument("--master", default=f"local[{CORES}]", metavar="URL")
    parser.add_argument("--keep", action="store_true")
    parser.add_argument("--table", metavar="DIR", type=Path)
    args = parser.parse_args()
    if args.table:
        table = summarize(SweepFolder(args.table))
        rows = ",\n".join(json.dumps(row) for row in table.pop("rows"))
        TABLE.write_text(f'{json.dumps(table)[:-1]}, "rows": [\n{rows}\n]}}\n', encoding="utf-8")
        return
    versions = {
        name: metadata.version(name)
        for name in ("roamcheck", "pyspark", "numpy", "numba", "pyarrow")
    }
    machine = {"python": platform.python_version(), **versions, "cores": os.cpu_count()}
    record = {"master": args.master, **measure(args.every, args.master), **machine}
    if args.keep:
        RESULTS.write_text(json.dumps(record, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
