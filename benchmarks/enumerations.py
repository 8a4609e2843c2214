"""Check every scenario with four brokers, one subscriber, one event and two moves.

    python benchmarks/enumerations.py [--workers N]      about one CPU hour
    python benchmarks/enumerations.py --of READINGS=FILE…  from `check --enumerate --json`

At least one move is a broker migration. The printed readings run with return-to=table.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

BOUNDS = ("--brokers", "4", "--moves", "2", "--where", "a migration")
READINGS = ("printed", "amended")


def run_enumeration(readings: str, workers: int) -> Path:
    """Run `check --enumerate`, and return the path of its JSON output."""
    path = Path(tempfile.mkdtemp()) / f"{readings}.json"
    arguments = [
        "check",
        "--enumerate",
        *BOUNDS,
        "--yes",
        "--world",
        "ideal",
        "--readings",
        readings,
        *(["--reading", "return-to=table"] if readings == "printed" else []),
        "--workers",
        str(workers),
        "--json",
        str(path),
    ]
    subprocess.run(
        [sys.executable, "-m", "roamcheck", *arguments, "--traces", str(path.parent / "traces")],
        check=False,
    )
    return path


def summary(path: Path) -> dict[str, Any]:
    """Return the output's final record, with the causes counted by property."""
    with path.open(encoding="utf-8") as lines:
        *_, last = lines
    totals = json.loads(last)
    causes: dict[str, int] = {}
    for cause in totals.pop("causes"):
        causes[cause["property"]] = causes.get(cause["property"], 0) + 1
    return {**totals, "causes": causes}


def main() -> None:
    """Print a line for each set of readings."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--of", nargs="+", default=[], metavar="READINGS=FILE")
    args = parser.parse_args()
    files = dict(pair.split("=", 1) for pair in args.of) or {
        readings: str(run_enumeration(readings, args.workers)) for readings in READINGS
    }
    summaries = {readings: summary(Path(path)) for readings, path in files.items()}
    for readings, totals in summaries.items():
        causes = sum(totals["causes"].values())
        print(
            f"{readings}: {totals['scenarios']:,} scenarios, {totals['violating']:,} violate,"
            f" {causes:,} causes, {totals['seconds']:,.0f} s"
        )


if __name__ == "__main__":
    main()
