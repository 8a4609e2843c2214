"""Worst-case costs, validated against the papers' formulas and a brute-force search."""

from __future__ import annotations

import json
import subprocess
from dataclasses import replace
from typing import Any

import pytest

from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.costs import Chain, Cost, worst_case_cost
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.model.interface import Disabled, Model, Step, StepKind, fire
from roamcheck.model.papers.build import build
from roamcheck.model.papers.scenario import Scenario, from_data
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck
from support.endings import flat

TREES = {  # links, and the endpoints of a longest path
    "one broker": ("", "b1 b1"),
    "two": ("b1-b2", "b1 b2"),
    "three in a row": ("b1-b2 b2-b3", "b1 b3"),
    "four in a row": ("b1-b2 b2-b3 b3-b4", "b4 b1"),
    "five in a row": ("b1-b2 b2-b3 b3-b4 b4-b5", "b1 b5"),
    "six in a row": ("b1-b2 b2-b3 b3-b4 b4-b5 b5-b6", "b1 b6"),
    "star of four": ("b1-b2 b1-b3 b1-b4", "b2 b4"),
    "star of six, as measured in 2012": ("b1-b2 b1-b3 b1-b4 b1-b5 b1-b6", "b2 b3"),
    "fork": ("b1-b2 b2-b3 b3-b4 b3-b5", "b1 b5"),
    "the papers' Figure 1": ("b1-b2 b1-b3 b2-b4 b2-b5 b3-b6 b3-b7", "b4 b7"),
}


def static_scenario(links: str, ends: str) -> Scenario:
    """Return a static tree on which s subscribes, p publishes and s unsubscribes, in that order."""
    at_p, at_s = ends.split()
    one_by_one = [
        {"id": "publish", "do": "publish", "event": "e"},
        {
            "id": "leave",
            "do": "unsubscribe",
            "subscriber": "s",
            "filter": "f",
            "after": ["publish"],
        },
    ]
    data = {
        "format": "roamcheck-scenario/1",
        "name": "still",
        "network": {"leaders": ["b1"], "links": [link.split("-") for link in links.split()]},
        "filters": {"f": {"temperature": {"gt": 0}}},
        "subscribers": {"s": {"at": at_s, "filters": ["f"]}},
        "publishers": {"p": {"at": at_p}},
        "events": {"e": {"from": "p", "attributes": {"temperature": 1}}},
        "start": {"subscriptions": "none"},
        "moves": [{**move, "when": "quiescent"} for move in one_by_one],
    }
    return from_data(data, "still")


@pytest.mark.parametrize("protocol", ["phoenix", "mft-pubsub"])
@pytest.mark.parametrize("tree", TREES)
def test_message_costs_in_a_static_broker_tree_match_published_formulas(
    tree: str, protocol: str
) -> None:
    """PF12 §4.1: Δ_SUB, Δ_UNS and Δ_PUB for a tree of diameter d."""
    links, ends = TREES[tree]
    scenario = static_scenario(links, ends)
    layout = make_config(scenario).layout()
    d = max(layout.initial_overlay.distance(u, v) for u in layout.broker for v in layout.broker)
    result = worst_case_cost(make_config(scenario, protocol=protocol))
    assert isinstance(result, Cost)
    assert result.chains == {
        "SUB": Chain(1, d, d + 1),
        "PUB": Chain(2, d, d + 1),
        "UNS": Chain(1, d, d + 1),
    }
    brokers = len(layout.broker)
    assert result.messages == brokers + (2 + d) + brokers


@pytest.mark.parametrize(
    ("figure", "scenario", "protocol", "messages"),
    [
        ("2a", "figure-1a", "modular", 13),
        ("2b", "figure-1b", "modular", 12),
        ("3", "figure-1a", "mft-pubsub", 2),
        ("4", "figure-1b", "mft-pubsub", 13),
    ],
)
def test_message_count_matches_published_figure(
    figure: str, scenario: str, protocol: str, messages: int
) -> None:
    result = worst_case_cost(make_config(load_scenario(scenario), protocol=protocol, world="ideal"))
    assert isinstance(result, Cost)
    assert result.messages == messages, figure


def test_matching_at_the_first_broker_only_costs_one_filter_match_per_publication() -> None:
    config = make_config(
        static_scenario(*TREES["fork"]), protocol="phoenix", reading={"matching": "first-broker"}
    )
    result = worst_case_cost(config)
    assert isinstance(result, Cost)
    assert result.chains["PUB"] == Chain(2, 3, 1)


def brute_force_cost(config: Any) -> tuple[int, Chain]:
    """Return the maximum message count and the longest event chain.

    Runs BFS over states extended with the number of sent messages and each event copy's chain.
    """
    layout = config.layout()
    model = build(layout, ())
    channels = layout.channel
    start = (model.initial_states[0], 0, tuple((channel, ()) for channel in channels), ())
    seen, frontier, max_messages, longest = {start}, [start], 0, Chain(0, 0, 0)
    for state, sent, in_flight, arrived in frontier:  # grows
        max_messages = max(max_messages, sent)
        for step in model.steps:
            after = fire(model, step, state)
            if isinstance(after, Disabled):
                continue
            next_in_flight, next_arrived = (
                {channel: list(chains) for channel, chains in in_flight},
                dict(arrived),
            )
            arguments = dict(step.arguments)
            if step.action == "deliver":
                channel = arguments["from"], arguments["to"]
                current, message = next_in_flight[channel].pop(0), state[channels[channel]][0]
                is_broker_link = not {*channel} - {*layout.broker}
                is_matching = channel[1] in layout.broker and type(message).__name__ == "Pub"
                current = Chain(
                    current[0] + (not is_broker_link),
                    current[1] + is_broker_link,
                    current[2] + is_matching,
                )
                if hasattr(message, "event"):
                    next_arrived[channel[1], message.event] = current
                    longest = max(
                        longest, current, key=lambda chain: (chain[0] + chain[1], *chain[1:])
                    )
            next_sent = sent
            for channel, slot in channels.items():
                if step.action != "deliver" and len(after[slot]) < len(state[slot]):
                    next_in_flight[channel] = []  # lost when the link went down
                for message in after[slot][len(next_in_flight[channel]) :]:
                    event = getattr(message, "event", None)
                    next_in_flight[channel].append(
                        next_arrived.get((channel[0], event), Chain(0, 0, 0))
                    )
                    next_sent += 1
            successor = (
                after,
                next_sent,
                tuple((channel, tuple(chains)) for channel, chains in next_in_flight.items()),
                tuple(sorted(next_arrived.items())),
            )
            if successor not in seen:
                seen.add(successor)
                frontier.append(successor)
    return max_messages, longest


@pytest.mark.parametrize("protocol", ["phoenix", "mft-pubsub", "modular"])
@pytest.mark.parametrize(
    "scenario",
    [
        "client-there-and-back",
        "client-migration-publish",
        "late-joiner",
        "broker-migration-publish",
    ],
)
def test_worst_case_message_cost_matches_brute_force_search(scenario: str, protocol: str) -> None:
    config = make_config(load_scenario(scenario), protocol=protocol, world="ideal")
    if config.why_not_applicable() is None:
        result = worst_case_cost(config)
        assert isinstance(result, Cost)
        assert (result.messages, result.chains["PUB"]) == brute_force_cost(config)


def test_routing_loop_has_unbounded_message_cost() -> None:
    result = worst_case_cost(make_config(load_scenario("child-above-parent")))
    assert isinstance(result, Cost)
    assert (result.messages, result.chains["PUB"]) == (None, None)
    assert result.chains["BMIG"] == Chain(0, 2, 2)


def test_worst_case_message_cost_is_unknown_beyond_state_limit() -> None:
    config = make_config(load_scenario("client-migration-publish"))
    assert worst_case_cost(config, 490) == "there are more than 490 states"
    assert isinstance(worst_case_cost(config, 491), Cost)


def test_worst_case_message_cost_is_unknown_if_a_step_raises(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def broken(layout: Any, properties: Any) -> Model:
        model = build(layout, properties)
        return replace(model, steps=(Step("break", (), StepKind.PROTOCOL, lambda at: 1 / 0),))

    monkeypatch.setattr("roamcheck.checker.papers.costs.build", broken)
    result = worst_case_cost(make_config(load_scenario("client-migration")))
    assert str(result).startswith("a step fails: break()")


@pytest.mark.parametrize(
    ("scenario", "message"),
    [
        ("client-there-and-back-instant", "--cost needs queued client links"),
        ("restless-ring", "--cost does not support heartbeat overlays"),
    ],
)
def test_message_cost_analysis_rejects_instant_links_and_heartbeat_overlays(
    scenario: str, message: str
) -> None:
    with pytest.raises(UsageError, match=message):
        worst_case_cost(make_config(load_scenario(scenario)))


# ---- check --cost --------------------------------------------------------------------------------


def check(*args: str) -> subprocess.CompletedProcess[str]:
    return roamcheck("check", *args, "--cost")


def test_cost_option_prints_table_and_json() -> None:
    """The message count is the one that the papers give for Figure 2a."""
    args = "figure-1a", "--protocol", "modular", "--world", "ideal"
    table = check(*args, "--tell", "none", "--property", "well-formed")
    assert "messages in a run: at most 13;" in table.stdout
    assert "BMIG 0 6 6 PASSED" in flat(table.stdout)
    record = json.loads(check(*args, "--json", "-").stdout)
    chain = {"client_links": 0, "broker_links": 6, "matchings": 6}
    assert record["cost"] == {"messages": 13, "chains": {"BMIG": chain}}


def test_cost_option_reports_reaching_the_state_limit() -> None:
    args = "client-migration-publish", "--max-states", "100"
    assert "cost unknown: there are more than 100 states" in check(*args).stdout
    record = json.loads(check(*args, "--json", "-").stdout)
    assert record["cost"] == {"unknown": "there are more than 100 states"}


@pytest.mark.parametrize(
    "args",
    [
        ("client-migration", "--world", "both"),
        ("client-migration", "--mutant", "rp16-1-l12-no-match"),
        ("mine.py",),
        ("client-migration", "--client-links", "instant"),
    ],
)
def test_cost_option_rejects_incompatible_options_in_one_line(args: tuple[str, ...]) -> None:
    process = check(*args)
    assert process.returncode == 2
    assert process.stdout == ""
    (line,) = process.stderr.splitlines()
    assert "--cost" in line
