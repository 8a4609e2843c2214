"""Summarize the output of `roamcheck evaluate` for the findings.

    roamcheck evaluate C2 C4 C8 --seeds 5 --speeds 2,10 --protocols mft-pubsub,mft-pubsub-r,aodv \\
        --out small.d
    roamcheck evaluate C2 C4 C8 --seeds 5 --speeds 2,10 --protocols mft-pubsub-r \\
        --set publisher_acks=1 --set replay_acks=1 --out small-acks.d
    python benchmarks/evaluation.py small.d small-acks.d [DIR…]

The further folders hold C16 with `--seeds 3`, and C32 with `--seeds 1`. Writes the medians to
benchmarks/results/evaluation.json and evaluation-acks.json, for docs/findings/radio.md.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from roamcheck.app.cli.commands.papers.evaluate import group_by_cell
from roamcheck.app.cli.commands.papers.radio_simulation import medians
from roamcheck.checker.stored.sweeps.layouts import evaluation_records

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results"
ACKS = ("publisher_acks", "replay_acks")


def write_medians(file_name: str, records: Sequence[Mapping[str, Any]]) -> None:
    """Write a row per cell. Without records, the file is kept."""
    if not records:
        return
    groups = group_by_cell(sorted(records, key=lambda record: record["seed"]))
    rows = [
        {
            "configuration": name,
            "speed": speed,
            "protocol": protocol,
            "runs": len(runs),
            **{key: round(value, 4) for key, value in medians(runs).items()},
            "overall_rates": [run["overall_rate"] for run in runs if "overall_rate" in run],
        }
        for (name, speed, protocol), runs in groups.items()
    ]
    text = ",\n".join(json.dumps(row) for row in rows)
    (RESULTS / file_name).write_text(f"[\n{text}\n]\n", encoding="utf-8")


def main() -> None:
    runs = [record for folder in sys.argv[1:] for record in evaluation_records(Path(folder))]
    with_acks = [run for run in runs if all(map(run["world"].get, ACKS))]
    records = [run for run in runs if not any(map(run["world"].get, ACKS))]
    write_medians("evaluation.json", records)
    write_medians("evaluation-acks.json", with_acks)


if __name__ == "__main__":
    main()
