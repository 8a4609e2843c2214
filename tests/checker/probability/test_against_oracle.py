"""On small networks and scenarios, `probability` agrees with a solver in exact fractions."""

from contextlib import suppress
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import cache

import pytest

from roamcheck import ALL, Inject, Network, RoamcheckError, check, load, probability
from roamcheck.nodes.errors import UsageError
from support.oracle.explorer import TooLarge
from support.oracle.generator import lossy_network, with_class_nodes
from support.oracle.odds import LossyScenario, Odds, explore_lossy
from support.tables import sample

SEEDS = (2, 11, 12, 17, 41, 46)  # with cycles, choices, crashes, duplicates, time and keys
MAX_STATES = 120


@cache
def solved(seed):
    network, loss = lossy_network(seed)
    graph = explore_lossy(network, loss, MAX_STATES)
    return network, loss, graph, graph.odds()


def assert_sound(result, odds):
    """Assert that the bounds of `result` contain the exact values."""
    for name, exact in odds.items():
        found = result[name].min_bounds, result[name].max_bounds
        for (lower, upper), (least, greatest) in zip(found, exact, strict=True):
            assert lower <= least <= greatest <= upper, (name, float(least), float(greatest))


def assert_tight(result, odds):
    """Assert that the bounds of `result` have six significant digits of the exact values."""
    for name, exact in odds.items():
        found = [*result[name].min_bounds, *result[name].max_bounds]
        assert found == pytest.approx([*map(float, exact.min + exact.max)], rel=1e-6, abs=0), name


def assert_agrees(seed, convert=lambda network: network):
    network, loss, _, odds = solved(seed)
    result = probability(convert(network), loss)
    assert_sound(result, odds)
    assert_tight(result, odds)


def test_concurrent_moves_agree_with_the_oracle():
    compared = 0
    for seed in range(20):
        network, loss = lossy_network(seed)
        network = replace(network, may=[Inject("a", "x")], at_most=ALL, concurrent_moves=1)
        with suppress(TooLarge, UsageError):  # some deferrals are refused
            odds = explore_lossy(network, loss, MAX_STATES).odds()
            assert_tight(probability(network, loss), odds)
            compared += 1
    assert compared >= 3


def assert_truncation_is_sound(seed):
    network, loss, graph, odds = solved(seed)
    for limit in ({"max_states": 1 + len(graph.states) // 2}, {"max_depth": 1 + seed % 5}):
        assert_sound(probability(network, loss, audit=0, **limit), odds)


def assert_holding_means_zero(seed):
    network, loss, _, odds = solved(seed)
    # A channel that loses everything is not fair.
    if isinstance(loss, dict) and 1 in loss.values():
        return
    verdicts = check(replace(network, losses=ALL), max_states=3_000, audit=0)
    for name in odds:
        if verdicts[name].status == "holds" and not verdicts[name].bounded:
            assert odds[name].max == (0, 0), name  # `assert_agrees` ties this to the product


@pytest.mark.parametrize("seed", sample(SEEDS, rows=3))
def test_random_networks_have_the_oracles_odds(seed):
    assert_agrees(seed)
    assert_truncation_is_sound(seed)
    assert_holding_means_zero(seed)


@pytest.mark.parametrize("seed", SEEDS[:1])
def test_class_nodes_have_the_oracles_odds(seed):
    assert_agrees(seed, with_class_nodes)


def test_many_random_networks_have_the_oracles_odds():
    for seed in range(40):
        try:
            assert_agrees(seed)
        except TooLarge:
            continue
        except RoamcheckError as error:
            if "losing it while it waits" not in str(error):
                raise


REPAIR = {"protocol": "mft-pubsub-r"}
ACKNOWLEDGED = {**REPAIR, "world": "ideal", "reading": {"acknowledged-links": "on"}}
LIVELOCK = {"protocol": "simple-routing", "mutant": "rp16-1-l3-sub-to-sender"}


@pytest.mark.parametrize(
    ("name", "options", "loss"),
    [
        ("overlap-queue", {}, 0.25),
        ("link-lost-and-found", REPAIR, {"b1": 0.25, ("b2", "b1"): 0.5}),
        ("loss-detected", {}, 1e-9),
        ("publish-while-cut", {}, 1),
        ("publish-while-cut", ACKNOWLEDGED, 0.25),
        ("loss-silent-event", ACKNOWLEDGED, 1),
        ("two-brokers-subscribe", LIVELOCK, 0.25),
        ("two-brokers-subscribe", LIVELOCK, {"b1": 0}),
    ],
)
def test_scenarios_have_the_oracles_odds(name, options, loss):
    system = load(name, **options)
    odds = system.with_random_losses(None).with_model(lambda m: LossyScenario(m, loss).odds())
    result = probability(system, loss)
    assert odds.keys() == result.properties.keys()
    assert_sound(result, odds)
    assert_tight(result, odds)
    assert_sound(probability(system, loss, audit=0, max_depth=4), odds)


@dataclass(frozen=True)
class Player:
    """Serves until a message comes back. The other end returns only the first."""

    serves: bool
    has_ball: bool = False

    def timers(self):
        return {"b": 1} if self.serves and not self.has_ball else {}

    def timeout(self, name):
        return self, [("b", "ball")]

    def receive(self, sender, message):
        is_first = not self.serves and not self.has_ball
        return replace(self, has_ball=True), [("a", "ball")] * is_first


def test_the_oracle_solves_a_cycle_as_in_closed_form():
    def served(b):
        return b.has_ball

    def returned(a):
        return a.has_ball

    nodes = {"a": Player(serves=True), "b": Player(serves=False)}
    network = Network(nodes, [("a", "b")], eventually_always=[served, returned], terminates=True)
    odds = explore_lossy(network, {("a", "b"): 0.5, ("b", "a"): 0.25}).odds()
    never, quarter = (Odds((p, p), (p, p)) for p in (0, Fraction(1, 4)))
    assert odds == {"served": never, "returned": quarter, "rests": quarter}
