"""Compare the CPU time of `roamcheck check` on class nodes and on frozen nodes.

    python benchmarks/class_nodes.py && python benchmarks/update_docs.py --only class-nodes

The two versions of a model alternate, so that a change in machine load affects both. Each time is
that of a whole command on one thread. Reduction is off, so that both explore the same states.
"""

from __future__ import annotations

import argparse
import json
import sys
from statistics import median

import harness

FOLDERS = {"frozen": "examples", "class": "examples/classes"}
OPTIONS = "--no-reduction --workers 1 --json -"
STATES = {
    "two_phase_commit.py --set workers=6": 50_816,
    "paxos.py": 16_668,
    "lamport_mutex.py --set latest=6": 724_274,
}


def time_check(model: str, expected: int) -> float:
    """Return the CPU seconds of one command, which must pass with the expected count."""
    file, *options = f"{model} {OPTIONS}".split()
    run = harness.run_timed([*harness.ROAMCHECK, "check", str(harness.ROOT / file), *options])
    harness.require_states(model, json.loads(run.output)["states"], expected)
    return round(run.cpu, 2)


def measure(model: str, round_count: int) -> dict[str, object]:
    """Time both versions of a model, and print the median ratio."""
    rounds = [
        {kind: time_check(f"{folder}/{model}", STATES[model]) for kind, folder in FOLDERS.items()}
        for _ in range(round_count)
    ]
    ratio = median(times["class"] / times["frozen"] for times in rounds)
    print(f"{model}: class nodes take {ratio:.2f} times the CPU time", flush=True)
    return {"model": model, "states": STATES[model], "rounds": rounds}


def main() -> None:
    """Measure every model and write the result file."""
    parser = argparse.ArgumentParser(description="Compare class nodes with frozen nodes.")
    parser.add_argument("--rounds", type=harness.round_count, default=3, help="default: 3")
    args = parser.parse_args()
    result = {**harness.conditions(), "options": OPTIONS}
    try:
        harness.warm_up()
        result["models"] = [measure(model, args.rounds) for model in STATES]
    except harness.BenchmarkError as error:
        sys.exit(f"error: {error}")
    harness.save_results(harness.RESULTS / "class_nodes.json", result)


if __name__ == "__main__":
    main()
