"""Large runs are sparse or crowded, within the bounds that a hunt states."""

import pytest

from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts import hunter as hunter_module
from roamcheck.checker.papers.hunts.drawing import SMALL, ScenarioDriver
from roamcheck.checker.papers.hunts.hunter import Hunter


def hunter_of(**options):
    return Hunter(load_hunt(**{"protocol": "mft-pubsub-r", "strategy": "swarm", **options}).hunt)


@pytest.fixture
def setups_of(monkeypatch):
    """Return a function that draws the networks of a hunt's first seeds, but makes no moves."""
    monkeypatch.setattr(
        ScenarioDriver, "run_and_test_delivery", lambda driver, *_: driver.network.run()
    )

    def setups(seeds, **options):
        hunter = hunter_of(**options)
        return [hunter.run(seed).setup for seed in range(seeds)]

    return setups


def sizes(setups):
    return [(len(setup.parents), len(setup.subscribers)) for setup in setups]


def trees(setup):
    return [*setup.parents.values()].count(None)


def test_most_large_runs_are_sparse_and_some_are_crowded(setups_of):
    drawn = sizes(setups_of(200, brokers="8-32"))
    assert sum(subscribers <= 8 for _, subscribers in drawn) > 120
    assert 15 < drawn.count((32, 32)) < 45


@pytest.mark.parametrize(
    ("subscribers", "allowed"), [(None, range(1, 10)), (20, [20]), ("3-22", range(3, 23))]
)
def test_every_stated_size_is_drawn_and_no_other(subscribers, allowed, setups_of):
    drawn = sizes(setups_of(600, brokers="7-9", subscribers=subscribers))
    assert {brokers for brokers, _ in drawn} == {7, 8, 9}
    assert {count for _, count in drawn} <= {*allowed}
    assert {count for _, count in drawn} >= {*allowed[:16], allowed[-1]}
    assert subscribers or all(count <= brokers for brokers, count in drawn)


@pytest.mark.parametrize(
    ("options", "most"),
    [({}, 8), ({"moves": 10}, 4), ({"moves": 15}, 5), ({"kinds": ["migrate"]}, 1)],
)
def test_a_run_gets_only_those_further_trees_that_it_can_merge(options, most, setups_of):
    assert max(map(trees, setups_of(200, brokers=16, **options))) == most


def test_all_trees_merge_although_the_merges_overlap(monkeypatch):
    merge_trees = ScenarioDriver.merge_trees
    endings = []

    def watched(driver, most):
        merges = merge_trees(driver, most)
        network = driver.network
        endings.append((merges, len(network.overlay.component("b1")), len(network.enabled)))
        return merges

    monkeypatch.setattr(ScenarioDriver, "merge_trees", watched)
    hunter = hunter_of(brokers=12)
    assert not any(hunter.run(seed).failures for seed in range(30))
    assert max(merges for merges, _, _ in endings) >= 4
    assert {(brokers, pending) for _, brokers, pending in endings} == {(12, 0)}


@pytest.mark.parametrize(
    "options", [{"brokers": f"2-{SMALL}"}, {"brokers": 8, "strategy": "random"}]
)
def test_small_and_uniform_runs_are_neither_sparse_nor_crowded(options, setups_of, monkeypatch):
    before = setups_of(30, **options)
    monkeypatch.setattr(hunter_module, "SMALL", 1_000)
    assert setups_of(30, **options) == before
