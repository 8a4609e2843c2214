"""Check the 2012 framework's options (no replay, single matching) where a subscriber roams.

    python benchmarks/roaming.py        # writes tests/agreement/roaming.json

The module also renders the findings' tables of these results and of hand-off costs.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from roamcheck import check
from roamcheck.checker.core.verdicts.verdict import Violated
from roamcheck.checker.loader import scenario_system
from roamcheck.checker.pubsub.config import ScenarioConfig, make_config
from roamcheck.checker.pubsub.costs import Chain, worst_case_cost
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.scenario import Scenario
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
    result = check(scenario_system(row_config(key)), reduce=False)
    assert result.stats.complete
    return {
        "states": result.stats.states,
        "violated": {
            name: verdict.counterexample.length
            for name, verdict in result.verdicts.items()
            if isinstance(verdict, Violated)
        },
    }


def differences() -> str:
    """Return a table of the scenarios on which replay or matching changes a result."""
    violated = {key: row["violated"] for key, row in json.loads(RESULTS.read_text()).items()}
    baseline = {
        key: row["violated"] for key, row in json.loads((TABLES / "real.json").read_text()).items()
    }
    lines = [
        "| scenario | `no-replay` | `delivered`, without replay | `same-matching` |",
        "|---|--:|--:|--:|",
    ]
    names = list(dict.fromkeys(key.split()[0] for key in violated))
    for name in names:
        protocol = next(p for p in PHOENIX if f"{name} {p} wanted first-broker" in violated)
        no_replay = violated[f"{name} {protocol} unwanted every-broker"]
        single_matching = violated[f"{name} {protocol} wanted first-broker"]
        with_replay = baseline[f"{name} {protocol} printed"].get("delivered", "holds")
        without = no_replay.get("delivered", "holds")
        if "no-replay" in no_replay or "same-matching" in single_matching or with_replay != without:
            cells = (
                no_replay.get("no-replay", "holds"),
                without if with_replay == without else f"{with_replay} → {without}",
                single_matching.get("same-matching", "holds"),
            )
            lines.append(f"| `{name}` | " + " | ".join(map(str, cells)) + " |")
    same = len(names) - len(lines) + 2
    return "\n".join([*lines, "", f"On {same} more of the {len(names)} scenarios nothing differs."])


HANDOFFS = {
    "figure-1a": "Figure 1a: a broker moves with its branch",
    "figure-1b": "Figure 1b: its child moves first",
    "client-migration": "a subscriber moves two brokers away",
    "client-migration-publish": "the same, and two events",
    "broker-migration-publish": "a broker moves, and one event",
    "child-above-parent": "a child becomes its parent's parent, and one event",
}
CONTENDERS = ("phoenix", "modular", "mft-pubsub", "mft-pubsub-r")


def handoffs() -> str:
    """Return a table of worst-case message counts and causal chains, on an ideal network."""
    lines = [
        "| | " + " | ".join(f"`{protocol}`" for protocol in CONTENDERS) + " |",
        "|---|" + "---|" * len(CONTENDERS),
    ]
    for name, title in HANDOFFS.items():
        cells = []
        for protocol in CONTENDERS:
            config = make_config(load_scenario(name), protocol=protocol, world="ideal")
            costs = "" if config.why_not_applicable() else worst_case_cost(config)
            if isinstance(costs, str):
                cells.append("–")
                continue
            chains = ", ".join(
                f"{kind} {format_chain(chain)}" for kind, chain in costs.chains.items()
            )
            cells.append(f"{'∞' if costs.messages is None else costs.messages}: {chains}")
        lines.append(f"| {title} | " + " | ".join(cells) + " |")
    return "\n".join(lines)


def format_chain(chain: Chain | None) -> str:
    return "∞" if chain is None else " + ".join(map(str, chain))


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
