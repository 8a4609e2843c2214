"""Summarize the output of `roamcheck evaluate` for the findings.

    roamcheck evaluate --set shadow=0 --out evaluation.d
    python benchmarks/evaluation.py evaluation.d [DIR…]

Writes medians to benchmarks/results/evaluation.json, and figures of the speeds at which every
configuration was run to docs/pictures/.
"""

from __future__ import annotations

import json
import sys
import tempfile
from pathlib import Path

from roamcheck.app.commands.evaluate import group_by_cell, save_figures
from roamcheck.app.commands.radio_simulation import medians
from roamcheck.checker.sweeps.report.migration import read_grid_lines
from roamcheck.simulator.parameters import CONFIGURATIONS

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "evaluation.json"
SHOWN = (
    "figure-5-delivery-rate",
    "overall-delivery-rate",
    "figure-8b-max-hops",
    "figure-9-messages",
)


def main() -> None:
    records = [record for folder in sys.argv[1:] for _, record in read_grid_lines(Path(folder))]
    groups = group_by_cell(records)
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
    RESULTS.write_text(f"[\n{text}\n]\n", encoding="utf-8")
    complete_speeds = {
        speed
        for _, speed, _ in groups
        if CONFIGURATIONS.keys() <= {name for name, other, _ in groups if other == speed}
    }
    with tempfile.TemporaryDirectory() as folder:
        save_figures(
            Path(folder),
            [record for record in records if record["set"]["speed"] in complete_speeds],
        )
        for path in Path(folder).glob("*.svg"):
            if path.stem in SHOWN:
                (ROOT / "docs" / "pictures" / path.name).write_bytes(path.read_bytes())


if __name__ == "__main__":
    main()
