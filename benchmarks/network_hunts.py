"""Measure the steps per CPU second of hunts, against those of `routing` without further keywords.

Each figure is the median of whole commands, in alternating runs.
"""

from __future__ import annotations

import json
from statistics import median

from doc_parts.tables import table
from harness import ROAMCHECK, ROOT, run_timed, warm_up

ROUNDS = 3
EXAMPLES = ROOT / "examples" / "classes"
ROUTING = (f"{ROOT}/benchmarks/models/routing_with.py:routing_with", "--nodes=16", "--examples=40")
HUNTS = {
    "`routing`, 16 nodes": ROUTING,
    "with `capacity=1000`": (*ROUTING, "--set=capacity=1000"),
    'with `transport="tcp"`': (*ROUTING, "--set=transport=tcp"),
    "`babel`, 32 nodes, on a clock": (str(EXAMPLES / "babel.py"), "--nodes=32", "--examples=4"),
}


def speed(arguments: tuple[str, ...]) -> float:
    command = [*ROAMCHECK, "hunt", *arguments, "--json", "-"]
    run = run_timed(command, env={"PYTHONPATH": str(ROOT / "examples")})
    return float(json.loads(run.output)["steps"] / run.cpu)


def main() -> None:
    warm_up()
    rounds = [[*map(speed, HUNTS.values())] for _ in range(ROUNDS)]
    rows = [
        [
            name,
            f"{median(speeds[number] for speeds in rounds):,.0f}",
            f"{median(speeds[number] / speeds[0] for speeds in rounds):.2f}",
        ]
        for number, name in enumerate(HUNTS)
    ]
    print(f"\nHunts of a network\n\n{table(('hunt', 'steps per CPU second', 'ratio'), rows, 1)}")


if __name__ == "__main__":
    main()
