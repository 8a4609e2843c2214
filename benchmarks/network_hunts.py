"""Measure the steps per CPU second of hunts of Babel, beside those of a simulation in SimPy.

Each figure is the median of whole commands, in alternating runs.
"""

from __future__ import annotations

import argparse
import json
import sys
from statistics import median

from doc_parts.tables import table
from harness import ROAMCHECK, ROOT, run_timed, warm_up

ROUNDS = 3
HUNT = (*ROAMCHECK, "hunt", "--workers", "1", "--json", "-")
EXAMPLES = ROOT / "examples" / "classes"
BABEL_SEEDS = {8: 60, 32: 12, 320: 1}  # by the number of nodes
SIMULATIONS = {"SimPy, bare": (), "SimPy, checking": ("--checking",)}


def beside_simpy(nodes: int, seeds: int) -> list[str]:
    """Return the speed of the hunt, then that of each simulation of as many steps."""
    babel = str(EXAMPLES / "babel.py")
    peer = [sys.executable, str(ROOT / "benchmarks" / "simpy_babel.py"), babel, str(nodes)]
    ours = []
    theirs: dict[str, list[float]] = {name: [] for name in SIMULATIONS}
    for _ in range(ROUNDS):
        run = run_timed([*HUNT, babel, f"--nodes={nodes}", f"--seeds={seeds}"])
        steps = json.loads(run.output)["steps"]
        ours.append(steps / run.cpu)
        for name, options in SIMULATIONS.items():
            theirs[name].append(steps / run_timed([*peer, str(steps), *options]).cpu)
    cells = [f"{median(ours):,.0f}"]
    for speeds in theirs.values():
        ratio = median(a / b for a, b in zip(ours, speeds, strict=True))
        cells.append(f"{median(speeds):,.0f} ({ratio:.2f}×)")
    return cells


def print_babel(sizes: list[int]) -> None:
    columns = [beside_simpy(nodes, BABEL_SEEDS[nodes]) for nodes in sizes]
    rows = [[*row] for row in zip(["roamcheck", *SIMULATIONS], *columns, strict=True)]
    print(f"\nBabel, in steps per CPU second\n\n{table(('Nodes', *map(str, sizes)), rows, 1)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--simpy", nargs="+", type=int, choices=BABEL_SEEDS, help="the numbers of nodes"
    )
    sizes = parser.parse_args().simpy
    warm_up()
    print_babel(sizes or [*BABEL_SEEDS])


if __name__ == "__main__":
    main()
