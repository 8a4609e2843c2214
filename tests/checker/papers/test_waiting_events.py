"""Giving up events excuses no broken replay, and an honest design is not doubted."""

import re
from pathlib import Path

import pytest

from roamcheck import check, hunt
from support import giving_up_designs
from support.commands import roamcheck

RACE = Path(__file__).parents[3] / "examples/variants/race.toml"
ONLY_EXPIRES, NO_REPLAY = "only-expires:no-stranded-event", "never-judged:delivered"
SCOPE = {"brokers": 2, "kinds": ["client-move"], "workers": 1}
HUNT = {"brokers": "2-3", "kinds": ["client-move"], "examples": 20, "workers": 1}
DOUBTS = {
    "never": {ONLY_EXPIRES, NO_REPLAY},
    "last_hop": {ONLY_EXPIRES},
    "idle_retry": {ONLY_EXPIRES},
    "awaiting": {ONLY_EXPIRES},
    "staged_last_hop": {ONLY_EXPIRES},
    "chatty": {ONLY_EXPIRES},
    "shelved_last_hop": {ONLY_EXPIRES},
    "pulled_in_vain": {ONLY_EXPIRES},
    "at_once": {NO_REPLAY},
    "on_return": {NO_REPLAY},
    "dead_until_swept": {ONLY_EXPIRES},  # honest, but it looks like a broken replay
    **{name: set() for name in ("plain", "staged", "paced", "polled", "handshake", "shelved")},
    "one_slot": set(),
    "pulled": set(),
}


def design(name):
    return f"{giving_up_designs.__file__}:{name}"


def doubts(result):
    return {each.label for each in result.warnings} & {ONLY_EXPIRES, NO_REPLAY}


def count_of(result):
    (note,) = (each for each in result.warnings if each.code == "given-up")
    return note


@pytest.mark.parametrize("name", DOUBTS)
def test_a_scope_doubts_only_lazy_designs(name):
    result = check(protocol=design(name), **SCOPE)
    assert doubts(result) == DOUBTS[name]
    assert result.ok == (not DOUBTS[name])
    assert ("stranded-event" in result.warning_traces) == (ONLY_EXPIRES in DOUBTS[name])


@pytest.mark.parametrize(
    ("name", "expected"),
    [("never", {ONLY_EXPIRES, NO_REPLAY}), ("everything", {NO_REPLAY}), ("handshake", set())],
)
def test_a_hunt_doubts_only_lazy_designs(name, expected):
    result = hunt(protocol=design(name), **HUNT)
    assert doubts(result) == expected
    assert ("stranded-event" in result.warning_traces) == (ONLY_EXPIRES in expected)


@pytest.mark.parametrize("engine", ["reference", "tabled"])
def test_a_scenario_doubts_a_queue_that_is_replayed_in_part(engine):
    result = check(RACE, protocol=design("first_only"), engine=engine)
    assert doubts(result) == {ONLY_EXPIRES}
    assert result["no-stranded-event"].undecided
    assert "stranded-event" not in result.properties


def test_the_doubts_trace_replays_and_the_doubt_can_be_accepted(tmp_path):
    command = "check", RACE, "--protocol", design("never")
    done = roamcheck(*command, cwd=tmp_path)
    assert done.returncode == 3
    (trace,) = tmp_path.rglob("*.stranded-event.jsonl")
    assert roamcheck("replay", trace, "--protocol", design("never"), cwd=tmp_path).returncode == 0
    accepted = roamcheck(*command, "--accept", ONLY_EXPIRES, cwd=tmp_path)
    assert accepted.returncode == 0
    assert "2 of 2 events given up" in accepted.stdout


def test_the_count_tells_whether_an_event_had_a_route():
    assert "none while the next hop" in count_of(check(protocol=design("plain"), **SCOPE))
    assert "1 while the next hop" in count_of(check(protocol=design("on_far_return"), **SCOPE))


def test_a_hunt_gives_the_share_of_events_that_were_given_up():
    note = count_of(hunt(protocol=design("plain"), **HUNT))
    count, total, share = re.match(r"(\d+) of (\d+) events given up \((.+)%\)", note).groups()
    assert 0 < int(count) < int(total)
    assert float(share) == pytest.approx(100 * int(count) / int(total), abs=0.05)
    assert "(100.0%)" in count_of(hunt(protocol=design("everything"), **HUNT))


def test_a_sweep_names_the_seed_of_the_doubt(tmp_path):
    options = "--brokers=2-3", "--seeds=20", "--kinds=client-move", "--protocol", design("never")
    done = roamcheck("sweep", *options, "--master=none", "--out=out", cwd=tmp_path)
    assert done.returncode == 3
    seed = re.search(r"--seed\s+(\d+)", done.stderr)[1]
    assert ONLY_EXPIRES in doubts(
        hunt(protocol=design("never"), seed=int(seed), **HUNT | {"examples": 1})
    )
