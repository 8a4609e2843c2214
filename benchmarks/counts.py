"""Compare Z3's scenario enumeration with a brute-force count.

    python benchmarks/counts.py [--most N] [--alone N]

The bounds go up to five brokers, two subscribers, two moves and one event. They allow all kinds of
move if that gives at most --most labelled scenarios, or else each pair of kinds, or else each kind.
Unordered moves of one kind have the higher limit --alone. Larger bounds are skipped.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import combinations, product
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parent.parent
sys.path.insert(0, str(ROOT / "tests"))

from roamcheck.checker.papers.enumeration.generator import enumerate_scenarios  # noqa: E402
from roamcheck.checker.papers.enumeration.space import (  # noqa: E402
    DEFAULT_KINDS,
    EnumerationBounds,
    ScenarioSize,
    actions,
)
from support import brute_force  # noqa: E402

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
    options = parser.parse_args()
    rows, skipped = [], 0
    for candidate in cases(options.most):
        bounds = candidate.bounds
        limit = options.most if bounds.ordered or len(bounds.kinds) > 1 else options.alone
        if candidate.labelled <= limit:
            rows.append(compare(candidate))
        else:
            skipped += 1
    scenarios = sum(row["counted"] for row in rows)
    mismatches = sum(row["enumerated"] != row["counted"] for row in rows)
    print(
        f"{len(rows)} bounds counted, {mismatches} differ; {scenarios:,} scenarios;"
        f" {skipped} skipped"
    )
    return 1 if mismatches else 0


if __name__ == "__main__":
    sys.exit(main())
