"""Under notice = apart, each end of a link detects a disconnect in its own step."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from roamcheck import check, load, replay
from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.trace_format import loads
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.papers.scenario import as_data, from_data
from roamcheck.spec.messages import Pub
from roamcheck.spec.protocols import PROTOCOLS
from support.ideal_world import ideal_config
from support.runs import Run

APART = {"notice": "apart"}
TWO_LINKS = [["b1", "b2"], ["b2", "b3"]]


def cut(**options: Any) -> Run:
    """Return a run in which the link b1–b2 went down with e1 in flight."""
    moves = ("a: publish e1", "b: publish e2", "c: link-down b1 b2", "d: migrate b2 b1 after c")
    run = Run(
        [["b1", "b2"]], {"s1": {"at": "b2", "filters": ["f1"]}}, moves, assume=APART, **options
    )
    return run.do("publish p1 e1", "deliver p1 b1", "link-down b1–b2")


def test_undetected_disconnect_blocks_delivery() -> None:
    run = cut()
    assert (run["b1"].neighbours, run["b2"].neighbours) == (("b2",), ("b1",))
    assert run["(overlay)"].links == ()
    assert run.refused("deliver b1 b2") == "the link between b1 and b2 is up"
    assert sorted(run.offered("notice")) == ["notice b1 b2", "notice b2 b1"]
    assert not run.quiescent


def test_message_sent_on_a_half_open_link_is_returned() -> None:
    run = cut().do("publish p1 e2", "deliver p1 b1")
    assert [type(m) for m in run["b1→b2"]] == [Pub, Pub]
    run.do("notice b1 b2")
    assert (run["b1"].neighbours, run["b1"].queue("s1"), run["b1→b2"]) == ((), ("e1", "e2"), ())
    assert run["b2"].neighbours == ("b1",)
    assert not run.quiescent
    assert run.do("notice b2 b1").quiescent


def test_reconnect_waits_until_both_ends_have_detected_the_disconnect() -> None:
    run = cut()
    assert run.refused("migrate b2 b1") == "b2 has detected that its link to b1 is down"
    run.do("notice b2 b1")
    assert run.refused("migrate b2 b1") == "b1 has detected that its link to b2 is down"
    run.do("notice b1 b2", "migrate b2 b1")
    assert run["(overlay)"].links == (("b1", "b2"),)
    assert run.settle()["s1"].received == ("e1",)


def test_old_parent_detects_a_brokers_migration_in_a_later_step() -> None:
    run = Run(
        TWO_LINKS, {"s1": {"at": "b3", "filters": ["f1"]}}, ("a: migrate b3 b1",), assume=APART
    ).do("migrate b3 b1")
    assert (run["b3"].neighbours, run["b2"].neighbours) == (("b1",), ("b1", "b3"))
    assert run.offered("notice") == ["notice b2 b3"]
    run.do("notice b2 b3")
    assert run["b2"].neighbours == ("b1",)


def test_neighbours_detect_a_crash_separately() -> None:
    run = Run(
        TWO_LINKS, {"s1": {"at": "b3", "filters": ["f1"]}}, ("a: crash b2 durable",), assume=APART
    ).do("crash b2")
    assert (run["b1"].neighbours, run["b2"].neighbours, run["b3"].neighbours) == (
        ("b2",),
        (),
        ("b2",),
    )
    assert sorted(run.offered("notice")) == ["notice b1 b2", "notice b3 b2"]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_engines_agree_for_every_protocol_with_delayed_disconnect_detection(protocol: str) -> None:
    config = ideal_config(
        load_scenario("link-lost-and-found"), protocol=protocol, assumptions=APART
    )
    if config.why_not_applicable() is not None:
        config = ideal_config(
            load_scenario("shared-filter-unsubscribe"), protocol=protocol, assumptions=APART
        )
    model = config.model()
    slow, fast, reduced = (
        reference.explore(model),
        compiled.explore(model),
        compiled.explore(model, reduce=True),
    )
    assert slow.counts == fast.counts
    violated = [
        {name for name, verdict in exploration.verdicts.items() if isinstance(verdict, Violated)}
        for exploration in (slow, fast, reduced)
    ]
    assert violated[0] == violated[1] == violated[2]


@pytest.mark.parametrize(
    "scenario",
    [
        "free-star",
        "free-crash",
        "broker-moves-under-shared-filter",
        "link-lost-and-found",
        "merge-reroot",
    ],
)
def test_repaired_protocol_holds_when_link_ends_detect_disconnects_separately(
    scenario: str,
) -> None:
    exploration = compiled.explore(
        ideal_config(load_scenario(scenario), protocol="mft-pubsub-r", assumptions=APART).model()
    )
    assert exploration.complete
    assert {
        name for name, verdict in exploration.verdicts.items() if isinstance(verdict, Violated)
    } <= {"publisher-order"}


def test_disconnect_detection_setting_is_serialized_only_when_set() -> None:
    scenario = load_scenario("free-star")
    data = as_data(scenario)
    assert "notice" not in data["assume"]  # type: ignore[operator]
    data["assume"] = {**data["assume"], **APART}  # type: ignore[dict-item]
    reloaded = from_data(data, "again")
    assert reloaded.assume.notice == "apart"
    assert as_data(reloaded)["assume"] == data["assume"]


def test_trace_stores_the_disconnect_detection_setting_and_replays(tmp_path: Path) -> None:
    system = load("child-above-parent", protocol="mft-pubsub", assumptions=APART, world="ideal")
    trace = check(system).traces["no-routing-loop"]
    assert loads(trace.dumps(), "mine").header.assume.notice == "apart"
    trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl").length == trace.length
