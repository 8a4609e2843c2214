"""Give each test its tier, from the record that `make measure` writes.

A *row* is a test with one choice of its parameters. The record lists only the rows that are not
quick, so a new or renamed one runs in every tier until it has been measured. It names them by a
checksum, since their names would take a megabyte.
"""

from collections import defaultdict
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

RECORD = Path(__file__).parents[1] / "costs.txt"
HEADING = "# Written by `make measure`: FILE TIER CHECKSUM=CPU-SECONDS ...; see README.md."
UNTIMED = "?"


class Cost(NamedTuple):
    tier: str  # the marker, "integration" or "slow"
    seconds: float | None


def key_of(row):
    """Take a node id, as it is before xdist adds its group."""
    file, _, name = row.partition("::")
    return file, f"{crc32(name.encode()) >> 8:06x}"


def read_costs(path=RECORD):
    costs = {}
    for line in path.read_text(encoding="utf-8").splitlines()[1:]:
        file, tier, *entries = line.split()
        for entry in entries:
            checksum, seconds = entry.split("=")
            costs[file, checksum] = Cost(tier, None if seconds == UNTIMED else float(seconds))
    return costs


def write_costs(costs, path=RECORD):
    entries = defaultdict(list)
    for (file, checksum), (tier, seconds) in sorted(costs.items()):
        time = UNTIMED if seconds is None else f"{round(seconds, 1):g}"
        entries[file, tier].append(f"{checksum}={time}")
    lines = [" ".join([*key, *entries[key]]) for key in sorted(entries)]
    path.write_text("\n".join([HEADING, *lines, ""]), encoding="utf-8")


def assign_tiers(items, costs):
    for item in items:
        cost = costs.get(key_of(f"{item.parent.nodeid}::{item.name}"))
        if item.get_closest_marker("unfit_for_ci"):
            item.add_marker("slow")
        elif cost is not None:
            item.add_marker("integration" if is_required(item) else cost.tier)


def is_required(item):
    return item.nodeid.startswith("tests/regression/") or bool(item.get_closest_marker("in_ci"))
