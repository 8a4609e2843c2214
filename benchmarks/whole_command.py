"""Time a user-written model against its Promela twin, from source file to verdict.

    python benchmarks/whole_command.py && python benchmarks/update_docs.py --only speed

The tools alternate, so that a change in machine load affects both. Each runs on one core with its
default reductions. Spin's time includes `spin -a` and gcc. roamcheck's includes starting Python and
loading its kernels, but not compiling them, which happens once per machine.
"""

from __future__ import annotations

import json
import os
import platform
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from time import perf_counter

from engines import processor
from spin import pan

import roamcheck

ROOT = Path(__file__).resolve().parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "whole_command.json"
ROUNDS = 3
STATES = 724_274
CHECK = "roamcheck check examples/lamport_mutex.py --set latest=6 --workers 1 --json -"
TWIN = "lamport_mutex.pml"
SPIN = (f"spin -DLATEST=6 -a {TWIN}", "gcc -O2 -DSAFETY -w -o pan pan.c", "./pan -m100000")


def run_timed(command: str, folder: Path) -> tuple[float, str]:
    """Return a command's wall time in seconds and its output. Exit if it fails."""
    start = perf_counter()
    process = subprocess.run(
        shlex.split(command), cwd=folder, capture_output=True, text=True, check=False
    )
    if process.returncode:
        sys.exit(f"{command}: exit code {process.returncode}\n{process.stdout}{process.stderr}")
    return perf_counter() - start, process.stdout


def require_state_count(tool: str, states: int) -> None:
    """Exit unless the tool explored the expected state space."""
    if states != STATES:
        sys.exit(f"{tool}: expected {STATES:,} states, got {states:,}")


def time_roamcheck() -> float:
    """Return the wall time of `roamcheck check`."""
    seconds, output = run_timed(f"{shlex.quote(sys.executable)} -m {CHECK}", ROOT)
    require_state_count("roamcheck", json.loads(output)["states"])
    return round(seconds, 3)


def time_spin() -> dict[str, float]:
    """Return the wall time of all three Spin commands, and of the verifier alone."""
    with TemporaryDirectory() as folder:
        shutil.copy(pan.HERE / TWIN, folder)
        steps = [run_timed(command, Path(folder)) for command in SPIN]
    verifier_seconds, output = steps[-1]
    require_state_count("Spin", pan.counts(output)[0])
    total = sum(seconds for seconds, _ in steps)
    return {"spin": round(total, 3), "verifier": round(verifier_seconds, 3)}


def main() -> None:
    """Measure, write the result file and print the median ratio."""
    if missing := pan.missing():
        sys.exit(missing)
    load = os.getloadavg()[0]
    time_roamcheck()  # warm-up: fills the kernel cache
    rounds = [{"roamcheck": time_roamcheck(), **time_spin()} for _ in range(ROUNDS)]
    result = {
        "processor": processor(),
        "cores": os.cpu_count(),
        "load_average": round(load, 1),
        "versions": {
            "roamcheck": roamcheck.__version__,
            "Python": platform.python_version(),
            "Spin": run_timed("spin -V", ROOT)[1].split()[2],
            "gcc": run_timed("gcc -dumpversion", ROOT)[1].strip(),
        },
        "commands": {"roamcheck": CHECK, "spin": " && ".join(SPIN)},
        "states": STATES,
        "rounds": rounds,
    }
    RESULTS.write_text(json.dumps(result, indent=1) + "\n", encoding="utf-8")
    ratio = median(times["roamcheck"] / times["spin"] for times in rounds)
    print(f"roamcheck takes {ratio:.2f} times as long as Spin (median of {ROUNDS} rounds)")


if __name__ == "__main__":
    main()
