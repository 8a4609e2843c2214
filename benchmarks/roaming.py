"""What the framework of 2012 adds, on every bundled scenario in which a subscriber roams: without
replay and with single matching, which properties are violated, and how soon.

    python benchmarks/roaming.py        # writes tests/agreement/roaming.json, in a minute or two

The test beside that file asks again.  FINDINGS.md shows a table of it, and one of what hand-offs
cost.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from roamcheck import check
from roamcheck.checker.loader import scenario_system
from roamcheck.checker.pubsub.config import ScenarioConfig, make_config
from roamcheck.checker.pubsub.costs import Chain, worst_case_cost
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.verdict import Violated
from roamcheck.model.scenario import Scenario
from roamcheck.spec.readings import PHOENIX

TABLES = Path(__file__).parent.parent / "tests" / "agreement"
RESULTS = TABLES / "roaming.json"
CHOICES = ("unwanted every-broker", "wanted first-broker", "unwanted first-broker")


def roams(scenario: Scenario) -> bool:
    """A subscriber may come back."""
    moves = (move.do == "attach" and move.subscriber for move in scenario.moves)
    return scenario.free.client_moves > 0 or any(moves)


def asked(key: str) -> ScenarioConfig:
    """The question of a row: scenario, protocol, replay and matching."""
    name, protocol, replay, matching = key.split()
    reading = {"replay": replay, "matching": matching}
    return make_config(load_scenario(name), protocol=protocol, reading=reading)


def row_of(key: str) -> dict[str, Any]:
    """How many states there are, and how long the shortest counterexamples."""
    result = check(scenario_system(asked(key)), reduce=False)
    assert result.stats.complete
    return {
        "states": result.stats.states,
        "violated": {
            name: verdict.counterexample.length
            for name, verdict in result.verdicts.items()
            if isinstance(verdict, Violated)
        },
    }


def differences(_: str) -> str:
    """A row for each scenario on which replay or matching makes a difference."""
    found = {key: row["violated"] for key, row in json.loads(RESULTS.read_text()).items()}
    usual = {
        key: row["violated"] for key, row in json.loads((TABLES / "real.json").read_text()).items()
    }
    lines = [
        "| scenario | `no-replay` | `delivered`, without replay | `same-matching` |",
        "|---|--:|--:|--:|",
    ]
    names = list(dict.fromkeys(key.split()[0] for key in found))
    for name in names:
        protocol = next(p for p in PHOENIX if f"{name} {p} wanted first-broker" in found)
        alone = found[f"{name} {protocol} unwanted every-broker"]
        once = found[f"{name} {protocol} wanted first-broker"]
        with_replay = usual[f"{name} {protocol} printed"].get("delivered", "holds")
        without = alone.get("delivered", "holds")
        if "no-replay" in alone or "same-matching" in once or with_replay != without:
            cells = (
                alone.get("no-replay", "holds"),
                without if with_replay == without else f"{with_replay} → {without}",
                once.get("same-matching", "holds"),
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


def handoffs(_: str) -> str:
    """The most messages of a run, and the longest chains, on an ideal network."""
    lines = [
        "| | " + " | ".join(f"`{protocol}`" for protocol in CONTENDERS) + " |",
        "|---|" + "---|" * len(CONTENDERS),
    ]
    for name, what in HANDOFFS.items():
        cells = []
        for protocol in CONTENDERS:
            of = make_config(load_scenario(name), protocol=protocol, world="ideal")
            found = "" if of.why_not_applicable() else worst_case_cost(of)
            if isinstance(found, str):
                cells.append("–")
                continue
            chains = ", ".join(f"{kind} {chained(chain)}" for kind, chain in found.chains.items())
            cells.append(f"{'∞' if found.messages is None else found.messages}: {chains}")
        lines.append(f"| {what} | " + " | ".join(cells) + " |")
    return "\n".join(lines)


def chained(chain: Chain | None) -> str:
    """2 + 3 + 4"""
    return "∞" if chain is None else " + ".join(map(str, chain))


PARTS = {"roaming": differences, "handoffs": handoffs}


def main() -> None:
    keys = [
        f"{name} {protocol} {choice}"
        for name in bundled_scenarios()
        if roams(load_scenario(name))
        for protocol in PHOENIX
        for choice in CHOICES
    ]
    rows = {key: row_of(key) for key in keys if asked(key).why_not_applicable() is None}
    RESULTS.write_text(json.dumps(rows, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
