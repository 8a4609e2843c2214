"""Compare Z3's scenario enumeration with a brute-force count.

    python benchmarks/counts.py [--most N] [--alone N] [--keep]

The bounds go up to five brokers, two subscribers, two moves and one event. They allow all kinds of
move if that gives at most --most labelled scenarios, or else each pair of kinds, or else each kind.
Unordered moves of one kind have the higher limit --alone. Larger bounds are listed as skipped.
--keep writes benchmarks/results/counts.json after each bound, and reuses its counts.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import combinations, product
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parent.parent
sys.path.insert(0, str(ROOT / "tests"))

from roamcheck.checker.explorer.enumeration.generator import enumerate_scenarios  # noqa: E402
from roamcheck.checker.explorer.enumeration.space import (  # noqa: E402
    DEFAULT_KINDS,
    KINDS,
    EnumerationBounds,
    ScenarioSize,
    actions,
)
from support import brute_force  # noqa: E402

RESULTS = ROOT / "benchmarks" / "results" / "counts.json"
SHAPES = {1: 1, 2: 1, 3: 2, 4: 4, 5: 9}  # the number of rooted trees of each size
ORDERS = {n: sum(1 for _ in brute_force.orders(n)) for n in range(4)}


@dataclass(frozen=True)
class Case:
    """Bounds, and the number of labelled scenarios within them."""

    bounds: EnumerationBounds
    labelled: int


def case(size: ScenarioSize, kinds: tuple[int, ...], ordered: bool) -> Case:
    placed = size.brokers ** (size.subscribers + size.publishers)
    orders = ORDERS[size.units] if ordered else 1
    return Case(
        EnumerationBounds((size,), kinds, ordered=ordered),
        SHAPES[size.brokers] * placed * len(actions(size, kinds)) ** size.moves * orders,
    )


def cases(limit: int) -> Iterator[Case]:
    """Yield, for each size and ordering, the largest sets of move kinds that stay within
    `limit`.
    """
    for brokers, subscribers, moves, events in product(range(1, 6), range(3), range(3), range(2)):
        size = ScenarioSize(
            brokers, 1, subscribers, events, min(1, subscribers + events), events, moves
        )
        for ordered in (True, False) if size.units > 1 else (False,):
            for width in (len(DEFAULT_KINDS), 2, 1):
                candidates = [
                    case(size, kinds, ordered) for kinds in combinations(DEFAULT_KINDS, width)
                ]
                if max(candidate.labelled for candidate in candidates) <= limit or width == 1:
                    yield from candidates
                    break
            if moves == 0:
                break


def compare(candidate: Case) -> dict[str, Any]:
    """Count one case in both ways, and print the result."""
    start = time.monotonic()
    enumerated = sum(1 for _ in enumerate_scenarios(candidate.bounds))
    between = time.monotonic()
    counted = brute_force.burnside_count(candidate.bounds.sizes[0], candidate.bounds)
    sign, seconds = "=" if enumerated == counted else "≠", time.monotonic() - between
    print(
        f"{candidate.bounds}: {enumerated:,} {sign} {counted:,};"
        f" {between - start:.1f} s, {seconds:.1f} s",
        flush=True,
    )
    return {"enumerated": enumerated, "counted": counted}


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--most", type=int, default=100_000, metavar="N")
    parser.add_argument("--alone", type=int, default=450_000, metavar="N")
    parser.add_argument("--keep", action="store_true")
    options = parser.parse_args()
    before = (
        json.loads(RESULTS.read_text(encoding="utf-8"))["bounds"]
        if options.keep and RESULTS.exists()
        else []
    )
    known = {
        json.dumps({**row, "enumerated": 0, "counted": 0}): row
        for row in before
        if "counted" in row
    }
    rows: list[dict[str, Any]] = []
    for candidate in cases(options.most):
        size, bounds = candidate.bounds.sizes[0], candidate.bounds
        row: dict[str, Any] = {
            "brokers": size.brokers,
            "subscribers": size.subscribers,
            "events": size.events,
            "moves": size.moves,
            "kinds": [KINDS[kind] for kind in bounds.kinds],
            "ordered": bounds.ordered,
            "labelled": candidate.labelled,
        }
        if candidate.labelled <= (
            options.most if bounds.ordered or len(bounds.kinds) > 1 else options.alone
        ):
            row = known.get(json.dumps({**row, "enumerated": 0, "counted": 0})) or {
                **row,
                **compare(candidate),
            }
        rows.append(row)
        if options.keep:  # include the stored rows that are still to come
            save_results([*rows, *before[len(rows) :]], options.most)
    if options.keep:
        save_results(rows, options.most)
    compared = [row for row in rows if "counted" in row]
    scenarios, skipped, mismatches = (
        sum(row["counted"] for row in compared),
        len(rows) - len(compared),
        count_mismatches(rows),
    )
    print(
        f"{len(compared)} bounds counted, {mismatches} differ; {scenarios:,} scenarios; {skipped}"
        " skipped"
    )
    return 1 if mismatches else 0


def count_mismatches(rows: list[dict[str, Any]]) -> int:
    return sum(row.get("enumerated") != row.get("counted") for row in rows)


def save_results(rows: list[dict[str, Any]], limit: int) -> None:
    record = {
        "what": " ".join((__doc__ or "").split("\n")[0].split()),
        "most": limit,
        "differ": count_mismatches(rows),
        "bounds": rows,
    }
    RESULTS.write_text(json.dumps(record, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    sys.exit(main())
