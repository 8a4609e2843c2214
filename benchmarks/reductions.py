"""What the reductions leave of each bundled scenario of 10,000 states or more, and how long it
takes with them and without, with every verdict compared.

    python benchmarks/reductions.py [--keep] [--least N] [--runs N] [--world ideal|real] [SCENARIO…]
            --keep writes benchmarks/results/reductions.json

Seconds are those of the processor, the least of some runs that take turns.
"""

from __future__ import annotations

import argparse
import json
import sys
from pathlib import Path
from time import process_time
from typing import Any

from roamcheck import Result, check, load
from roamcheck.checker.verdict import Violated
from roamcheck.model.scenario import WORLDS

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "reductions.json"


def timed(world: str, key: str, reduce: bool) -> tuple[Result, float]:
    """Return the result and the CPU seconds that it took."""
    name, protocol, readings = key.split()
    system = load(name, protocol=protocol, readings=readings, world=world)
    begun = process_time()
    return check(system, reduce=reduce), process_time() - begun


def measure(world: str, key: str, row: dict[str, Any], runs: int) -> dict[str, Any]:
    """States and seconds with reductions and without; asserts the verdicts."""
    seconds: dict[bool, list[float]] = {True: [], False: []}
    for reduce in [True, False] * runs:
        result, took = timed(world, key, reduce)
        seconds[reduce].append(took)
        counts = result.stats
        found = {prop for prop, of in result.verdicts.items() if isinstance(of, Violated)}
        assert (found, counts.quiescent) == (set(row["violated"]), row["quiescent"]), key
        if reduce:
            left, used = counts.states, list(result.stats.reductions)
        else:
            assert counts.states == row["states"], key
    return {
        "states": row["states"],
        "left": left,
        "factor": round(row["states"] / left, 2),
        "reductions": used,
        "seconds": round(min(seconds[True]), 2),
        "without": round(min(seconds[False]), 2),
    }


def main() -> int:
    """Answers the exit code."""
    words = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    words.add_argument("scenario", nargs="*", help="default: all")
    words.add_argument(
        "--least",
        type=int,
        default=10_000,
        help="states of the smallest scenario (default: 10,000; smaller ones are explored whole)",
    )
    words.add_argument("--runs", type=int, default=3, help="of each (default: 3)")
    words.add_argument("--world", choices=WORLDS, action="append", help="default: both")
    words.add_argument("--keep", action="store_true", help="write the results")
    given = words.parse_args()
    found: dict[str, dict[str, Any]] = {}
    print(f"{'factor':>6}  {'states':>9}   {'left':>9}  {'with':>6}  {'without':>7}")
    for world in given.world or WORLDS:
        table = json.loads((ROOT / "tests" / "agreement" / f"{world}.json").read_text())
        for key, row in sorted(table.items(), key=lambda item: item[1]["states"]):
            wanted = not given.scenario or key.split()[0] in given.scenario
            if row["states"] < given.least or not wanted:
                continue
            one = found[f"{world} {key}"] = measure(world, key, row, given.runs)
            print(
                f"{one['factor']:6.2f}  {one['states']:9,} → {one['left']:9,}"
                f"  {one['seconds']:4.2f} s  {one['without']:5.2f} s  {world} {key}",
                flush=True,
            )
    if given.record:
        RESULTS.write_text(json.dumps(found, indent=1) + "\n", encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
