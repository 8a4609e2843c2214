"""Count the runs of a hunt until its first failure, under the default strategy and `swarm`.

    python benchmarks/first_failures.py [--starts 50]

Each start is one `search --seed`. Nothing is shrunk, and the counts are the same on any machine.
"""

from __future__ import annotations

import argparse
from statistics import geometric_mean
from typing import Any

from roamcheck.checker.hunts.search import seeds_from
from roamcheck.checker.papers.hunts.hunt import DEFAULT_MOVES, make_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.support.options import STRATEGIES

BROKERS = range(2, 9)
# Chosen by how often `swarm` finds them: from every second run to every twentieth.
MUTANTS = ("mftr-3-l61-first-only", "mftr-3-l38-base-ahead", "mftr-4-l92-never", "mftr-3-l46-never")
BUGS: dict[str, dict[str, Any]] = {
    "mft-pubsub": {"protocol": "mft-pubsub"},
    **{name: {"protocol": "mft-pubsub-r", "mutant": name} for name in MUTANTS},
}


def runs_to_failure(hunter: Hunter, start: int) -> int:
    runs = enumerate(map(hunter.run, seeds_from(start)), 1)
    return next(number for number, run in runs if run.failure is not None)


def typical_runs(options: dict[str, Any], strategy: str, starts: int) -> float:
    hunter = Hunter(make_hunt(brokers=BROKERS, moves=DEFAULT_MOVES, strategy=strategy, **options))
    with hunter.guarded():
        return geometric_mean(runs_to_failure(hunter, start) for start in range(starts))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--starts", type=int, default=50)
    starts = parser.parse_args().starts
    print(f"{'geometric mean of the runs':44}{STRATEGIES[0]:>12}{'swarm':>8}{'ratio':>8}")
    ratios = []
    for name, options in BUGS.items():
        default = typical_runs(options, STRATEGIES[0], starts)
        swarm = typical_runs(options, "swarm", starts)
        ratios.append(default / swarm)
        print(f"{name:44}{default:12.1f}{swarm:8.1f}{ratios[-1]:8.2f}", flush=True)
    print(f"{'all':64}{geometric_mean(ratios):8.2f}")


if __name__ == "__main__":
    main()
