"""Compare the Spark engine with the compiled engine on the same number of cores.

    python benchmarks/distributed.py [SCENARIO…] [--cores N] [--runs N] [--keep]

State counts are asserted. --keep writes benchmarks/results/distributed.json, with these keys:

* `seconds`: the search alone. `wall`: the whole process, including Spark's start.
* `processor`: CPU seconds of all processes. `level`: seconds per BFS level.
* `octets`: shuffled bytes per state.
* `java`, `python`, `driver`: peak MB of the JVM, the largest Python worker and the driver.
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
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path
from typing import Any

from harness import processor

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "distributed.json"
COUNTS = {  # states and transitions, confirmed by other checkers
    "peers-b": (29_463, 106_194),
    "peers-c": (88_389, 377_508),
    "peers-d": (324_051, 1_528_939),
    "peers-e": (2_723_367, 14_280_503),
    "peers-f": (21_728_178, None),
}
POLL_SECONDS = 0.2
TICKS = os.sysconf("SC_CLK_TCK")


def process_tree(root: int) -> Iterator[tuple[int, str]]:
    """Yield the PID and command line of `root` and of each descendant."""
    parents, command_lines = {}, {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                parents[int(entry.name)] = int(
                    (entry / "stat").read_text().rpartition(")")[2].split()[1]
                )
                command_lines[int(entry.name)] = (entry / "cmdline").read_text().replace("\0", " ")
            except OSError:  # the process has exited
                continue
    for pid in command_lines:
        ancestor = pid
        while ancestor in parents and ancestor != root:
            ancestor = parents[ancestor]
        if ancestor == root:
            yield pid, command_lines[pid]


def sample_usage(root: int, peaks: dict[str, float], cpu_seconds: dict[int, float]) -> None:
    """Update the peak memory and CPU time of the process tree."""
    for pid, command_line in process_tree(root):
        try:
            status = Path(f"/proc/{pid}/status").read_text()
            used = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        except OSError:
            continue
        kind = (
            "driver"
            if pid == root
            else "java"
            if "java" in command_line.split(" ")[0]
            else "python"
        )
        peak = next(
            (
                int(line.split()[1]) / 1024
                for line in status.splitlines()
                if line.startswith("VmHWM")
            ),
            0.0,
        )
        peaks[kind] = max(peaks.get(kind, 0.0), peak)
        cpu_seconds[pid] = (int(used[11]) + int(used[12])) / TICKS


def measure(scenario: str, *options: str) -> dict[str, Any]:
    """Run `roamcheck check` once, and return its counts and resource use."""
    peaks: dict[str, float] = {}
    cpu_seconds: dict[int, float] = {}
    with tempfile.TemporaryDirectory() as scratch:
        command = [
            sys.executable,
            "-m",
            "roamcheck",
            "check",
            scenario,
            "--reading=return-to=table",  # as in the checkers that confirmed COUNTS
            "--tell",
            "none",
            "--json",
            "-",
            *options,
        ]
        start = time.perf_counter()
        process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, cwd=scratch
        )
        while process.poll() is None:
            sample_usage(process.pid, peaks, cpu_seconds)
            time.sleep(POLL_SECONDS)
        wall = time.perf_counter() - start
        assert process.stdout is not None
        record = json.loads(process.stdout.read())
        manifest = Path(scratch) / "search.d" / "checkpoint.json"
        search = json.loads(manifest.read_text())["search"] if manifest.exists() else None
    states, transitions = COUNTS.get(scenario, (record["states"], record["transitions"]))
    assert record["complete"], record
    assert (record["states"], record["transitions"]) == (
        states,
        transitions or record["transitions"],
    ), record
    result = {
        "states": record["states"],
        "transitions": record["transitions"],
        "depth": record["depth"],
        "seconds": record["seconds"],
        "wall": round(wall, 1),
        "rate": round(record["states"] / record["seconds"]),
        "processor": round(sum(cpu_seconds.values()), 1),
        **{kind: round(peak) for kind, peak in sorted(peaks.items())},
    }
    if search is not None:
        result |= {
            "octets": round(search["octets"] / record["states"], 1),
            "sent": round(search["sent"] / record["states"], 2),
        }
        result["level"] = round(record["seconds"] / (record["depth"] + 1), 2)
    return result


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("scenarios", nargs="*", default=["peers-d", "peers-e"])
    parser.add_argument("--cores", type=int, default=2)
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument(
        "--keep", action="store_true", help=f"write them to {RESULTS.relative_to(ROOT)}"
    )
    args = parser.parse_args()
    cores, rows = str(args.cores), []
    for scenario in args.scenarios:
        for _ in range(args.runs):
            row = {
                "scenario": scenario,
                "tabled": measure(scenario, "--no-reduction", "--workers", cores),
                "spark": measure(
                    scenario,
                    "--engine",
                    "spark",
                    "--master",
                    f"local[{cores}]",
                    "--checkpoint",
                    "search.d",
                ),
                "load": round(os.getloadavg()[0], 1),
            }
            row["ratio"] = round(row["spark"]["rate"] / row["tabled"]["rate"], 3)
            row["processor"] = round(row["tabled"]["processor"] / row["spark"]["processor"], 3)
            rows.append(row)
            print(json.dumps(row, indent=1), flush=True)
    if args.keep:
        versions = {
            name: metadata.version(name) for name in ("roamcheck", "numpy", "pyspark", "pyarrow")
        }
        results = {
            "cores": args.cores,
            "processor": processor(),
            "python": platform.python_version(),
            **versions,
            "runs": rows,
        }
        RESULTS.write_text(json.dumps(results, indent=1) + "\n")


if __name__ == "__main__":
    main()
