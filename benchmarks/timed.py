"""Compare the states per CPU second of a timed network with those of an untimed one.

    python benchmarks/timed.py && python benchmarks/update_docs.py --only timed

The models alternate, so that a change in machine load affects both. Each time is that of a whole
command on one thread, without reduction.
"""

from __future__ import annotations

import json
from statistics import median

from class_nodes import OPTIONS, conditions, time_check
from whole_command import ROOT, ROUNDS

RESULTS = ROOT / "benchmarks" / "results" / "timed.json"
FISCHER = "benchmarks/fischer.py"
STATES = {FISCHER: 1_280_646, "examples/two_phase_commit.py --set workers=8": 1_745_408}


def main() -> None:
    """Measure both models, write the result file and print their rates."""
    machine = conditions()
    time_check(FISCHER, STATES[FISCHER])  # fills the kernel cache
    rounds = [{model: time_check(model, STATES[model]) for model in STATES} for _ in range(ROUNDS)]
    result = {**machine, "options": OPTIONS, "states": STATES, "rounds": rounds}
    RESULTS.write_text(json.dumps(result, indent=1) + "\n", encoding="utf-8")
    for model, states in STATES.items():
        seconds = median(times[model] for times in rounds)
        print(f"{model}: {states / seconds:,.0f} states per CPU second")


if __name__ == "__main__":
    main()
