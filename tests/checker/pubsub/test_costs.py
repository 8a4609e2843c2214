"""What a protocol costs over all runs: the formulas on still trees, a brute search, and runs that
have no end.
"""

from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import replace
from typing import Any

import pytest

from roamcheck.checker.files import load_scenario
from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.costs import Chain, Cost, cost
from roamcheck.model.interface import Disabled, Model, Step, StepKind, fire
from roamcheck.model.pubsub.build import build
from roamcheck.model.scenario import Scenario, from_data
from roamcheck.spec.errors import (
    UsageError,
)

TREES = {  # links, and the ends of a longest way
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


def still(links: str, ends: str) -> Scenario:
    """s subscribes, p publishes, and s unsubscribes, one after the other."""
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
def test_still_trees_cost_what_the_formulas_say(tree: str, protocol: str) -> None:
    """PF12 §4.1: Δ_SUB, Δ_UNS and Δ_PUB for a tree of diameter d."""
    links, ends = TREES[tree]
    scenario = still(links, ends)
    w = make_config(scenario).world()
    d = max(w.net.ground.distance(u, v) for u in w.broker for v in w.broker)
    found = cost(make_config(scenario, protocol=protocol))
    assert isinstance(found, Cost)
    assert found.chains == {
        "SUB": Chain(1, d, d + 1),
        "PUB": Chain(2, d, d + 1),
        "UNS": Chain(1, d, d + 1),
    }
    brokers = len(w.broker)
    assert found.messages == brokers + (2 + d) + brokers


@pytest.mark.parametrize(
    ("figure", "scenario", "protocol", "messages"),
    [
        ("2a", "figure-1a", "modular", 13),
        ("2b", "figure-1b", "modular", 12),
        ("3", "figure-1a", "mft-pubsub", 2),
        ("4", "figure-1b", "mft-pubsub", 13),
    ],
)
def test_no_run_costs_more_than_the_papers_figure(
    figure: str, scenario: str, protocol: str, messages: int
) -> None:
    found = cost(make_config(load_scenario(scenario), protocol=protocol, world="ideal"))
    assert isinstance(found, Cost)
    assert found.messages == messages, figure


def test_single_matching_matches_once() -> None:
    asked = make_config(
        still(*TREES["fork"]), protocol="phoenix", reading={"matching": "first-broker"}
    )
    found = cost(asked)
    assert isinstance(found, Cost)
    assert found.chains["PUB"] == Chain(2, 3, 1)


def brute(asked: Any) -> tuple[int, Chain]:
    """The most messages, and the longest chain of an event, over every run: by a search for states
    that know how much was sent and how far each copy of an event has come.
    """
    w = asked.world()
    model = build(w, ())
    ways = w.channel
    start = (model.initial_states[0], 0, tuple((way, ()) for way in ways), ())
    seen, frontier, most, longest = {start}, [start], 0, Chain(0, 0, 0)
    for state, sent, far, came in frontier:  # grows
        most = max(most, sent)
        for step in model.steps:
            after = fire(model, step, state)
            if isinstance(after, Disabled):
                continue
            now, here = {way: list(some) for way, some in far}, dict(came)
            given = dict(step.arguments)
            if step.action == "deliver":
                way = given["from"], given["to"]
                one, message = now[way].pop(0), state[ways[way]][0]
                between = not {*way} - {*w.broker}
                works = way[1] in w.broker and type(message).__name__ == "Pub"
                one = Chain(one[0] + (not between), one[1] + between, one[2] + works)
                if hasattr(message, "event"):
                    here[way[1], message.event] = one
                    longest = max(longest, one, key=lambda chain: (chain[0] + chain[1], *chain[1:]))
            more = sent
            for way, slot in ways.items():
                if step.action != "deliver" and len(after[slot]) < len(state[slot]):
                    now[way] = []  # it went with the link
                for message in after[slot][len(now[way]) :]:
                    event = getattr(message, "event", None)
                    now[way].append(here.get((way[0], event), Chain(0, 0, 0)))
                    more += 1
            following = (
                after,
                more,
                tuple((way, tuple(some)) for way, some in now.items()),
                tuple(sorted(here.items())),
            )
            if following not in seen:
                seen.add(following)
                frontier.append(following)
    return most, longest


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
def test_a_brute_search_finds_the_same(scenario: str, protocol: str) -> None:
    asked = make_config(load_scenario(scenario), protocol=protocol, world="ideal")
    if asked.why_not_applicable() is None:
        found = cost(asked)
        assert isinstance(found, Cost)
        assert (found.messages, found.chains["PUB"]) == brute(asked)


def test_an_event_that_goes_round_has_no_longest_chain() -> None:
    found = cost(make_config(load_scenario("child-above-parent")))
    assert isinstance(found, Cost)
    assert (found.messages, found.chains["PUB"]) == (None, None)
    assert found.chains["BMIG"] == Chain(0, 2, 2)


def test_too_many_states_are_no_answer() -> None:
    asked = make_config(load_scenario("client-migration-publish"))
    assert cost(asked, 490) == "there are more than 490 states"
    assert isinstance(cost(asked, 491), Cost)


def test_a_step_that_fails_is_no_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(w: Any, properties: Any) -> Model:
        model = build(w, properties)
        return replace(model, steps=(Step("break", (), StepKind.PROTOCOL, lambda at: 1 / 0),))

    monkeypatch.setattr("roamcheck.checker.pubsub.costs.build", broken)
    found = cost(make_config(load_scenario("client-migration")))
    assert str(found).startswith("a step fails: break()")


@pytest.mark.parametrize(
    ("scenario", "says"),
    [
        ("client-there-and-back-instant", "--cost counts what is on links"),
        ("restless-ring", "--cost counts no heartbeats"),
    ],
)
def test_what_it_cannot_count_is_refused(scenario: str, says: str) -> None:
    with pytest.raises(UsageError, match=says):
        cost(make_config(load_scenario(scenario)))


# ---- check --cost --------------------------------------------------------------------------------


def check(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "roamcheck", "check", *words, "--cost"],
        capture_output=True,
        text=True,
        check=False,
    )


def test_the_command_tells_the_cost_as_a_table_and_as_json() -> None:
    """The messages are those that the papers count for Figure 2a."""
    words = "figure-1a", "--protocol", "modular", "--world", "ideal"
    table = check(*words, "--tell", "none", "--property", "well-formed")
    assert "messages in a run: at most 13;" in table.stdout
    assert table.stdout.splitlines()[-1].split() == ["BMIG", "0", "6", "6"]
    record = json.loads(check(*words, "--json", "-").stdout)
    chain = {"client_links": 0, "broker_links": 6, "matchings": 6}
    assert record["cost"] == {"messages": 13, "chains": {"BMIG": chain}}


def test_the_command_says_where_it_stops() -> None:
    words = "client-migration-publish", "--max-states", "100"
    assert "cost unknown: there are more than 100 states" in check(*words).stdout
    record = json.loads(check(*words, "--json", "-").stdout)
    assert record["cost"] == {"unknown": "there are more than 100 states"}


@pytest.mark.parametrize(
    "words",
    [
        ("client-migration", "--world", "both"),
        ("client-migration", "--mutant", "rp16-1-l12-no-match"),
        ("mine.py",),
        ("client-migration", "--client-links", "instant"),
    ],
)
def test_the_command_refuses_what_does_not_go_together_in_one_line(words: tuple[str, ...]) -> None:
    ran = check(*words)
    assert ran.returncode == 2
    assert ran.stdout == ""
    (line,) = ran.stderr.splitlines()
    assert "--cost" in line
