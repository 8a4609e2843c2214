"""Compare the CPU time of two roamcheck commands that explore the same states.

    python benchmarks/pairs.py [class-nodes] [probability]

The two commands alternate, so that a change in machine load affects both.
"""

from __future__ import annotations

import argparse
import json
import sys
from dataclasses import dataclass
from statistics import median

import harness


@dataclass(frozen=True)
class Model:
    arguments: str  # they replace MODEL in both commands
    states: int
    exit_code: int = 0


@dataclass(frozen=True)
class Pair:
    commands: dict[str, str]  # by column; the ratio divides the second time by the first
    models: list[Model]


PAIRS = {
    # Reduction is off, so that both kinds of node explore the same states.
    "class-nodes": Pair(
        {
            "frozen nodes": "check examples/MODEL --no-reduction --workers 1",
            "class nodes": "check examples/classes/MODEL --no-reduction --workers 1",
        },
        [
            Model("two_phase_commit.py --set workers=6", 50_816),
            Model("paxos.py", 16_668),
            Model("lamport_mutex.py --set latest=6", 724_274),
        ],
    ),
    "probability": Pair(
        {
            "check": "check benchmarks/models/MODEL",
            "probability": "probability benchmarks/models/MODEL --loss 0.01",
        },
        [
            Model("transfers.py --set pairs=3 --set chunks=5", 132_651, exit_code=1),
            Model("transfers.py --set pairs=3 --set chunks=15 --set attempts=0", 97_336),
            Model("transfers.py --set chunks=10000", 100_001, exit_code=1),
        ],
    ),
}


def time_command(template: str, model: Model) -> float:
    """Return the CPU seconds of one command, which must give the expected count and exit code."""
    command, file, *options = template.replace("MODEL", model.arguments).split()
    arguments = [*harness.ROAMCHECK, command, str(harness.ROOT / file), *options, "--json", "-"]
    run = harness.run_timed(arguments, exit_code=model.exit_code)
    harness.require_states(model.arguments, json.loads(run.output)["states"], model.states)
    return round(run.cpu, 2)


def measure(pair: Pair, model: Model, round_count: int) -> None:
    """Time both commands on a model, and print the median ratio."""
    templates = pair.commands.values()
    rounds = [[time_command(each, model) for each in templates] for _ in range(round_count)]
    ratio = median(second / first for first, second in rounds)
    print(f"{model.arguments}: {ratio:.2f} times the CPU time", flush=True)


def main() -> None:
    """Measure the named pairs."""
    parser = argparse.ArgumentParser(description="Compare the CPU time of two commands.")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"default: {' '.join(PAIRS)}")
    parser.add_argument("--rounds", type=harness.round_count, default=3, help="default: 3")
    args = parser.parse_args()
    if unknown := set(args.names) - set(PAIRS):
        parser.error(f"no pair is called {min(unknown)}")
    try:
        harness.warm_up()
        for name in args.names or PAIRS:
            pair = PAIRS[name]
            for model in pair.models:
                measure(pair, model, args.rounds)
    except harness.BenchmarkError as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
