"""A delivery failure in the radio simulation becomes a scenario and a short counterexample."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.simulator.radio.history import Attachment, DeliveryFailure, failure_scenario

BROKERS = ["b1", "b2", "b3"]
HISTORY = [
    Attachment(1.0, "b2", "b1"),
    Attachment(2.0, "b3", "b1"),
    Attachment(3.0, "p1", "b1"),
    Attachment(4.0, "s1", "b3"),
    Attachment(9.0, "b3", "b2"),
    Attachment(11.0, "s1", "b2"),
    Attachment(12.0, "b2", None),
]
LOST = DeliveryFailure("p1-10", "p1", "s1", 10.0)


def test_scenario_built_from_a_failed_delivery_lists_the_topology_changes_around_it() -> None:
    scenario = failure_scenario(LOST, BROKERS, HISTORY, 1, 2)
    assert scenario is not None
    assert scenario.links == (("b2", "b1"), ("b3", "b1"))
    assert [(m.do, m.broker or m.subscriber, m.to, m.link) for m in scenario.moves] == [
        ("migrate", "b3", "b2", None),
        ("publish", None, None, None),
        ("detach", "s1", None, None),
        ("attach", "s1", "b2", None),
        ("link-down", None, None, ("b2", "b1")),
    ]
    assert [m.after for m in scenario.moves[:2]] == [(), ("m1",)]


def test_root_broker_gaining_a_parent_in_simulation_is_extracted_as_a_tree_merge() -> None:
    scenario = failure_scenario(DeliveryFailure("p1-3", "p1", "s1", 3.5), BROKERS, HISTORY, 9, 0)
    assert scenario is not None
    assert [m.do for m in scenario.moves] == ["merge", "merge", "publish"]


def test_no_scenario_is_extracted_from_a_simulation_with_a_routing_loop() -> None:
    ring = [Attachment(1.0, "b1", "b2"), Attachment(1.5, "b2", "b1"), *HISTORY[2:4]]
    assert failure_scenario(LOST, BROKERS, ring, 0, 0) is None


def test_radio_simulation_saves_a_replayable_counterexample(tmp_path: Path) -> None:
    options = ["--speed", "10", "--set", "lasts=60", "--set", "publishes=40", "--seed", "3"]
    command = [sys.executable, "-m", "roamcheck"]
    simulated = subprocess.run(
        [*command, "simulate", "C8", "--seeds", "1", *options, "--log", tmp_path, "--json", "-"],
        capture_output=True, text=True, timeout=100,
    )  # fmt: skip
    trace = json.loads(simulated.stdout)["trace"]
    assert trace is not None
    replayed = subprocess.run([*command, "replay", trace], capture_output=True, timeout=100)
    assert replayed.returncode == 0
    load_scenario(trace.replace(".jsonl", ".toml"))
