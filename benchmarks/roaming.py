"""Check the 2012 framework's options (no replay, single matching) where a subscriber roams.

python benchmarks/roaming.py        # writes tests/agreement/roaming.json
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from roamcheck import check
from roamcheck.checker.papers.config import ScenarioConfig, make_config
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.papers.scenario import Scenario
from roamcheck.spec.readings import PHOENIX

TABLES = Path(__file__).parent.parent / "tests" / "agreement"
RESULTS = TABLES / "roaming.json"
CHOICES = ("unwanted every-broker", "wanted first-broker", "unwanted first-broker")


def roams(scenario: Scenario) -> bool:
    """Return whether a subscriber can reattach."""
    moves = (move.do == "attach" and move.subscriber for move in scenario.moves)
    return scenario.free.client_moves > 0 or any(moves)


def row_config(key: str) -> ScenarioConfig:
    """Return the configuration for a key: scenario, protocol, replay and matching."""
    name, protocol, replay, matching = key.split()
    reading = {"replay": replay, "matching": matching}
    return make_config(load_scenario(name), protocol=protocol, reading=reading)


def row_of(key: str) -> dict[str, Any]:
    """Return the state count and the lengths of the shortest counterexamples."""
    result = check(ScenarioSystem(row_config(key)), reduce=False)
    assert result.stats.complete
    return {
        "states": result.stats.states,
        "violated": {
            name: verdict.counterexample.length
            for name, verdict in result.verdicts.items()
            if isinstance(verdict, Violated)
        },
    }


def main() -> None:
    keys = [
        f"{name} {protocol} {choice}"
        for name in bundled_scenarios()
        if roams(load_scenario(name))
        for protocol in PHOENIX
        for choice in CHOICES
    ]
    rows = {key: row_of(key) for key in keys if row_config(key).why_not_applicable() is None}
    RESULTS.write_text(json.dumps(rows, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
