"""Run and time `roamcheck prove` for every protocol under both sets of readings.

python benchmarks/proofs.py [--keep] [PROTOCOL ...]

--keep writes benchmarks/results/proofs.json. The stored rows of other protocols stay. Times are
CPU seconds. The proofs of the abstract protocol are shared, and count towards their first row.
"""

from __future__ import annotations

import argparse
import json
import platform
import sys
import time
from pathlib import Path

import z3

from roamcheck import __version__
from roamcheck.checker.papers.proofs.formatting import as_record
from roamcheck.checker.papers.proofs.prover import Prover, select_readings
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS

RESULTS = Path(__file__).parent / "results" / "proofs.json"


def main() -> int:
    """Return 1 if any verdict is unknown."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--keep", action="store_true", help="write the results")
    parser.add_argument("protocols", nargs="*", default=list(PROTOCOLS), metavar="PROTOCOL")
    args = parser.parse_args()
    rows = []
    prover = Prover()
    clock = time.process_time()
    for label in NAMED_SETS:
        for protocol in args.protocols:
            for proof in prover.prove(protocol, *select_readings(label, {}, protocol)):
                proof.seconds = time.process_time() - clock
                clock += proof.seconds
                record = as_record(proof)
                del record["readings"]
                if "unbounded" in record:  # keep the figures, and leave the prose to `prove`
                    kept = ("proved", "obligations", "refinement")
                    record["unbounded"] = {key: record["unbounded"][key] for key in kept}
                rows.append(record)
                reached = record["explorer"]
                where = (
                    ""
                    if reached is None
                    else f"{reached.get('scenario', 'not reached')} {reached.get('length', '')}"
                )
                print(
                    f"{proof.seconds:6.1f} s  {label:8} {protocol:16} {proof.property:24}"
                    f" {proof.verdict:14} {proof.paths:>8,} {where}",
                    flush=True,
                )
    print(f"{sum(row['seconds'] for row in rows):.1f} s in all")
    if args.keep:
        stored = json.loads(RESULTS.read_text(encoding="utf-8"))["proofs"]
        rows += [row for row in stored if row["protocol"] not in args.protocols]
        rows.sort(
            key=lambda row: ([*NAMED_SETS].index(row["set"]), [*PROTOCOLS].index(row["protocol"]))
        )
        seconds = round(sum(row["seconds"] for row in rows), 1)
        versions = {
            "roamcheck": __version__,
            "python": platform.python_version(),
            "z3": z3.get_version_string(),
        }
        text = json.dumps(
            {"seconds": seconds, "versions": versions, "proofs": rows}, indent=1, ensure_ascii=False
        )
        RESULTS.write_text(text + "\n", encoding="utf-8")
    return int(any(row["verdict"] == "unknown" for row in rows))


if __name__ == "__main__":
    sys.exit(main())
