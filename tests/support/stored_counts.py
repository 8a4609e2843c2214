"""The reference explorer's results for every bundled configuration; see benchmarks/table.py.

A key names a scenario, a protocol and its readings. Most scenarios do not touch what tells two
protocols or readings apart, so most rows repeat another. One engine checks every row. The other
tests run only the distinct ones.
"""

import json
from pathlib import Path

from roamcheck.model.papers.scenario import WORLDS

FOLDER = Path(__file__).parents[1] / "agreement"
TABLES = {world: json.loads((FOLDER / f"{world}.json").read_text()) for world in WORLDS}


def distinct(table, max_states=float("inf")):
    """Return the rows without those that repeat an earlier result of their scenario."""
    first = {}
    for key, row in sorted(table.items()):
        if row["states"] <= max_states:
            first.setdefault((key.split()[0], json.dumps(row, sort_keys=True)), key)
    return {key: table[key] for key in first.values()}
