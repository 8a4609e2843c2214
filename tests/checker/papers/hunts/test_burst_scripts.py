"""The moves of which each pattern of burst consists."""

from dataclasses import replace
from functools import cache
from random import Random

import pytest

from roamcheck.checker.families.bursts import Limit
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.families.runs import Placement, Setup
from roamcheck.checker.papers.hunts import bursts
from roamcheck.checker.papers.hunts.bursts import (
    CROWD,
    LONG_BURST,
    Burst,
    BurstDriver,
    Pattern,
    first_burst,
    patterns_of,
)
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.swarm import UNIFORM

CHAIN = {"b1": None, "b2": "b1", "b3": "b2"}
ENDING = "detach attach publish"  # of every burst


@cache
def hunter():
    hunt = make_hunt(brokers=range(1, 6), protocol="mft-pubsub-r")
    return Hunter(replace(hunt, burst_limits=(Limit(4, "mine.py", 1),)))


def driver_of(seed=0, home="b1", filters=("f1",)):
    setup = Setup(CHAIN, {"s1": Placement(home, filters)}, {"p1": "b3", "p2": "b3"})
    return BurstDriver(hunter().hunt, UNIFORM, Random(seed), hunter().start(setup))


def actions(driver):
    return " ".join(action for action, _, _ in driver.network.run().moves)


@pytest.mark.parametrize(
    ("pattern", "start", "expected"),
    [
        (Pattern(("publish",)), {}, "publish " * 6),
        (Pattern(("publish",), "away"), {}, "detach publish publish attach " + "publish " * 4),
        (Pattern(("publish",), "cut"), {}, "link-down publish publish merge " + "publish " * 4),
        (Pattern(("client-move",)), {}, "detach attach " * 2 + "publish detach attach " * 2),
        (Pattern(("migrate",)), {}, "migrate " * 2 + "publish migrate " * 2),
        (Pattern(("link-down",)), {}, "link-down merge " * 2 + "publish link-down merge " * 2),
        (Pattern(CROWD), {"home": None}, "attach " + "publish " * 3),
    ],
)
def test_the_moves_of_a_race_free_burst_of_two(pattern, start, expected):
    driver = driver_of(**start)
    driver.run_bursts(Burst(pattern, 2), is_race_free=True)
    assert actions(driver) == expected + ENDING
    assert (driver.network.enabled, driver.network.away, driver.network.failures) == ([], [], {})


def test_a_run_of_bursts_ends_at_rest(monkeypatch):
    driver = driver_of()
    monkeypatch.setattr(driver, "burst", lambda _: driver.take(("detach", "s1", "")))
    driver.run_bursts(None, is_race_free=True)
    assert (actions(driver), driver.network.enabled) == ("detach attach", [])


@pytest.mark.parametrize(
    ("step", "is_held"),
    [
        (("deliver", "b2", "b1"), True),
        (("deliver", "s1", "b1"), False),
        (("deliver", "b1", "b2"), False),
        (("notice", "b2", "b1"), False),
        (("timeout", "b3", "b2"), True),
    ],
)
def test_a_busy_broker_reads_nothing_from_brokers(step, is_held):
    driver = driver_of()
    driver.obstruct(Pattern(("publish",), "busy"))
    assert driver.is_held(step) == is_held


@pytest.mark.parametrize(("coin", "expected"), [(0.59, "link-down link-down"), (0.6, "")])
def test_the_links_of_a_busy_broker_mostly_fail(monkeypatch, coin, expected):
    driver = driver_of(home="b2")
    driver.obstruct(Pattern(("publish",), "busy"))
    monkeypatch.setattr(driver, "random", lambda: coin)
    monkeypatch.setattr(driver, "repeat", lambda kinds: None)
    driver.race()
    assert actions(driver) == expected


def test_a_burst_gets_one_of_the_two_smallest_networks_that_suit_it():
    hunt = hunter().hunt
    sizes = {True: set(), False: set()}
    for turn in range(10 * len(patterns_of(hunt))):
        burst, setup = first_burst(hunt, turn * hunt.burst_period, Random(turn))
        sizes[burst.pattern.kinds == ("migrate",)].add(len(setup.parents))
    assert sizes == {True: {3, 4}, False: {2, 3}}


@pytest.mark.parametrize(("length", "sizes"), [(LONG_BURST, {2, 3}), (LONG_BURST + 1, {2})])
def test_a_long_burst_gets_the_smallest_network(monkeypatch, length, sizes):
    monkeypatch.setattr(bursts, "draw_burst", lambda _, pattern, rng: Burst(pattern, length))
    setups = (first_burst(hunter().hunt, 0, Random(seed))[1] for seed in range(20))
    assert {len(setup.parents) for setup in setups} == sizes
