"""Give each test its tier, from the record that `make measure` writes.

A *row* is a test function with one choice of its parameters. CI may drop rows, but hardly ever a
whole function: a test of soundness runs the same branches as an ordinary check, and its value is
in its assertion.

The record has a line for each function, so that a diff shows when one leaves CI:

    tests/spec/test_example.py
      test_a quick
      test_b slow 2.7
      test_c integration 0b2a03=1.1 slow 0116ce=1.4 01295d=3

The first tier of a line is the earliest in which the function runs. Parameters stand as checksums,
since their text would take a megabyte. A row that is not listed is quick, so a new or renamed one
runs in every tier until it has been measured.
"""

from collections import defaultdict
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

RECORD = Path(__file__).parents[1] / "costs.txt"
HEADING = "# Written by `make measure`, in CPU seconds. support/tiers.py explains the lines."
TIERS = QUICK, INTEGRATION, SLOW = "quick", "integration", "slow"
SAMPLE_SECONDS = 2  # CI spends so much on any function
# Each function in these keeps a row at any cost, as if it were marked `sampled_in_ci`.
SAMPLED_FOLDERS = (
    "tests/agreement/",
    "tests/checker/papers/scopes/",
    "tests/checker/scopes/",
    "tests/compat/",
)
# The rows of a table over these run the same branches, but each guards another verdict.
UNSAMPLED_PARAMETERS = {"prop", "invariant", "protocol", "rule", "reading", "readings", "layer"}


class Row(NamedTuple):
    file: str
    function: str
    checksum: str  # of its parameters, if it has any


class Cost(NamedTuple):
    tier: str = QUICK
    seconds: float = 0


def key_of(node_id):
    file, _, name = node_id.partition("::")
    function, _, parameters = name.partition("[")
    return Row(file, function, parameters and f"{crc32(parameters.encode()) >> 8:06x}")


def row_of(item):
    """xdist adds its group to the item's own id."""
    return key_of(f"{item.parent.nodeid}::{item.name}")


def read_costs(path=RECORD):
    costs = {}
    for line in path.read_text(encoding="utf-8").splitlines()[1:]:
        if not line.startswith(" "):
            file = line
            continue
        function, *words = line.split()
        for word in words:
            if word in TIERS:
                tier = word
            else:
                checksum, _, seconds = word.rpartition("=")
                costs[Row(file, function, checksum)] = Cost(tier, float(seconds))
    return costs


def write_costs(costs, path=RECORD):
    files = defaultdict(lambda: defaultdict(dict))
    for row, cost in sorted(costs.items()):
        times = files[row.file][row.function].setdefault(cost.tier, [])
        if cost.tier != QUICK:
            times.append(f"{row.checksum}={round(cost.seconds, 1):g}".removeprefix("="))
    lines = [HEADING]
    for file, functions in files.items():
        lines.append(file)
        for function, times in functions.items():
            words = (word for tier in TIERS if tier in times for word in (tier, *times[tier]))
            lines.append(f"  {function} {' '.join(words)}")
    path.write_text("\n".join([*lines, ""]), encoding="utf-8")


def with_guarantees(items, recorded):
    """Return the cost of each item's row, with the rows that CI must run moved into it.

    Each collection applies this too, so a new mark or a deleted row needs no new measurement.
    """
    costs = {}
    by_function = defaultdict(dict)
    for item in items:
        row = row_of(item)
        cost = recorded.get(row, Cost())
        if item.get_closest_marker("unfit_for_ci"):
            costs[row] = cost._replace(tier=SLOW)
            continue
        if cost.tier == SLOW and is_required(item):
            cost = cost._replace(tier=INTEGRATION)
        if cost.tier == QUICK and item.get_closest_marker("needs"):
            cost = cost._replace(tier=INTEGRATION)
        costs[row] = cost
        by_function[row.file, row.function][row] = item
    for rows in by_function.values():
        if all(costs[row].tier == SLOW for row in rows):
            cheapest = min(rows, key=lambda row: costs[row].seconds)
            if costs[cheapest].seconds <= SAMPLE_SECONDS or is_sampled(rows[cheapest]):
                costs[cheapest] = costs[cheapest]._replace(tier=INTEGRATION)
    return costs


def assign_tiers(items, recorded):
    costs = with_guarantees(items, recorded)
    for item in items:
        if (tier := costs[row_of(item)].tier) != QUICK:
            item.add_marker(tier)


def is_required(item):
    if hasattr(item, "callspec") and UNSAMPLED_PARAMETERS & item.callspec.params.keys():
        return True
    return item.nodeid.startswith("tests/regression/") or bool(item.get_closest_marker("in_ci"))


def is_sampled(item):
    return item.nodeid.startswith(SAMPLED_FOLDERS) or bool(item.get_closest_marker("sampled_in_ci"))
