"""Compare states, CPU time and verdicts with and without partial-order reduction.

    python benchmarks/reductions.py [--least N] [--runs N] [--world ideal|real] [SCENARIO…]

Each time is the minimum of alternating runs.
"""

from __future__ import annotations

import argparse
import json
import sys
from pathlib import Path
from time import process_time
from typing import Any

from roamcheck import Result, check, load
from roamcheck.checker.core.verdicts.verdict import Violated
from roamcheck.model.papers.scenario import WORLDS

ROOT = Path(__file__).parent.parent


def timed(world: str, key: str, reduce: bool) -> tuple[Result, float]:
    """Return the result and the CPU seconds that it took."""
    name, protocol, readings = key.split()
    system = load(name, protocol=protocol, readings=readings, world=world)
    start = process_time()
    return check(system, reduce=reduce), process_time() - start


def measure(world: str, key: str, row: dict[str, Any], runs: int) -> dict[str, Any]:
    """Return states and seconds with and without reduction; assert equal verdicts."""
    seconds: dict[bool, list[float]] = {True: [], False: []}
    for reduce in [True, False] * runs:
        result, elapsed = timed(world, key, reduce)
        seconds[reduce].append(elapsed)
        counts = result.stats
        violated = {
            prop for prop, verdict in result.verdicts.items() if isinstance(verdict, Violated)
        }
        assert (violated, counts.quiescent) == (set(row["violated"]), row["quiescent"]), key
        if reduce:
            reduced_states = counts.states
        else:
            assert counts.states == row["states"], key
    return {
        "states": row["states"],
        "left": reduced_states,
        "factor": round(row["states"] / reduced_states, 2),
        "seconds": round(min(seconds[True]), 2),
        "without": round(min(seconds[False]), 2),
    }


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("scenario", nargs="*", help="default: all")
    parser.add_argument(
        "--least",
        type=int,
        default=10_000,
        help="states of the smallest scenario (default: 10,000; smaller ones are explored whole)",
    )
    parser.add_argument("--runs", type=int, default=3, help="of each (default: 3)")
    parser.add_argument("--world", choices=WORLDS, action="append", help="default: both")
    args = parser.parse_args()
    print(f"{'factor':>6}  {'states':>9}   {'left':>9}  {'with':>6}  {'without':>7}")
    for world in args.world or WORLDS:
        table = json.loads((ROOT / "tests" / "agreement" / f"{world}.json").read_text())
        for key, row in sorted(table.items(), key=lambda item: item[1]["states"]):
            wanted = not args.scenario or key.split()[0] in args.scenario
            if row["states"] < args.least or not wanted:
                continue
            result = measure(world, key, row, args.runs)
            print(
                f"{result['factor']:6.2f}  {result['states']:9,} → {result['left']:9,}"
                f"  {result['seconds']:4.2f} s  {result['without']:5.2f} s  {world} {key}",
                flush=True,
            )
    return 0


if __name__ == "__main__":
    sys.exit(main())
