"""The papers' evaluation, run again: what FINDINGS.md shows of the runs that `evaluate` keeps.

    roamcheck evaluate --set shadow=0 --out evaluation.d
    python benchmarks/evaluation.py evaluation.d [more of them]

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
from roamcheck.checker.sweeps.grid import read_results
from roamcheck.simulator.parameters import CONFIGURATIONS

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "evaluation.json"
SHOWN = ("figure-5-delivery-rate", "figure-9-messages")


def main() -> None:
    found = [record for folder in sys.argv[1:] for record in read_results(Path(folder))]
    together = group_by_cell(found)
    rows = [
        {
            "configuration": name,
            "speed": speed,
            "protocol": protocol,
            "runs": len(runs),
            **{key: round(value, 4) for key, value in medians(runs).items()},
        }
        for (name, speed, protocol), runs in together.items()
    ]
    text = ",\n".join(json.dumps(row) for row in rows)
    RESULTS.write_text(f"[\n{text}\n]\n", encoding="utf-8")
    whole = {
        speed
        for _, speed, _ in together
        if CONFIGURATIONS.keys() <= {name for name, other, _ in together if other == speed}
    }
    with tempfile.TemporaryDirectory() as folder:
        save_figures(Path(folder), [record for record in found if record["set"]["speed"] in whole])
        for name in SHOWN:
            drawn = (Path(folder) / f"{name}.svg").read_text(encoding="utf-8")
            (ROOT / "docs" / "pictures" / f"{name}.svg").write_text(drawn, encoding="utf-8")


if __name__ == "__main__":
    main()
