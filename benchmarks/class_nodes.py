"""Compare the CPU time of `roamcheck check` on class nodes and on frozen nodes.

    python benchmarks/class_nodes.py && python benchmarks/update_docs.py --only class-nodes

The two versions of a model alternate, so that a change in machine load affects both. Each time is
that of a whole command on one thread. Reduction is off, so that both explore the same states.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import shlex
import sys
from statistics import median

from engines import processor
from whole_command import ROOT, run_timed

import roamcheck

RESULTS = ROOT / "benchmarks" / "results" / "class_nodes.json"
FOLDERS = {"frozen": "examples", "class": "examples/classes"}
OPTIONS = "--no-reduction --workers 1 --json -"
STATES = {
    "two_phase_commit.py --set workers=6": 50_816,
    "paxos.py": 16_668,
    "lamport_mutex.py --set latest=6": 724_274,
}


def time_check(model: str, expected: int) -> float:
    """Return the CPU seconds of one command. Exit unless it passes with the expected count."""
    command = f"roamcheck check {model} {OPTIONS}"
    before = os.times()
    _, output = run_timed(f"{shlex.quote(sys.executable)} -m {command}", ROOT)
    after = os.times()
    if (states := json.loads(output)["states"]) != expected:
        sys.exit(f"{command}: expected {expected:,} states, got {states:,}")
    user = after.children_user - before.children_user
    return round(user + after.children_system - before.children_system, 2)


def measure(model: str, round_count: int) -> dict[str, object]:
    """Time both versions of a model, and print the median ratio."""
    rounds = [
        {kind: time_check(f"{folder}/{model}", STATES[model]) for kind, folder in FOLDERS.items()}
        for _ in range(round_count)
    ]
    ratio = median(times["class"] / times["frozen"] for times in rounds)
    print(f"{model}: class nodes take {ratio:.2f} times the CPU time", flush=True)
    return {"model": model, "states": STATES[model], "rounds": rounds}


def conditions() -> dict[str, object]:
    """Return the machine, its current load and the versions, for a result file."""
    return {
        "processor": processor(),
        "cores": os.cpu_count(),
        "load_average": round(os.getloadavg()[0], 1),
        "versions": {"roamcheck": roamcheck.__version__, "Python": platform.python_version()},
    }


def main() -> None:
    """Measure every model and write the result file."""
    parser = argparse.ArgumentParser(description="Compare class nodes with frozen nodes.")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each version (default: 3)")
    args = parser.parse_args()
    if args.rounds < 1:
        parser.error(f"--rounds must be at least 1, got {args.rounds}")
    machine, largest = conditions(), max(STATES, key=STATES.__getitem__)
    time_check(f"{FOLDERS['frozen']}/{largest}", STATES[largest])  # fills the kernel cache
    result = {
        **machine,
        "options": OPTIONS,
        "models": [measure(model, args.rounds) for model in STATES],
    }
    RESULTS.write_text(json.dumps(result, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
