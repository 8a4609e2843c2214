"""roamcheck and the oracle agree on the reachable node states and verdicts of random networks."""

from dataclasses import replace

import pytest

from roamcheck import ALL, check
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.memoized.partial_order import attempt
from support.oracle.comparison import actual, expected
from support.oracle.explorer import TooLarge, explore
from support.oracle.generator import (
    keyed_network,
    parallel_network,
    radio_network,
    random_network,
    restless_network,
    with_class_nodes,
)

BATCH = 25


def count_agreeing(seeds, max_states, generate=random_network, **options):
    """Compare both kinds of node on each network that is small enough. Return their number."""
    count = 0
    for seed in seeds:
        network = generate(seed)
        try:
            graph = explore(network, max_states)
        except TooLarge:
            continue
        if graph.states:  # otherwise `start` already exceeds the capacity
            result = expected(graph)
            assert actual(network, **options) == result, f"seed {seed}, frozen nodes"
            assert actual(with_class_nodes(network), **options) == result, f"seed {seed}, classes"
            count += 1
    return count


def test_small_networks_agree_with_the_oracle():
    assert count_agreeing(range(10, 20), max_states=60) >= 2


@pytest.mark.parametrize("first", [0, pytest.param(50, marks=pytest.mark.slow)])
def test_networks_agree_with_the_oracle(first):
    assert count_agreeing(range(first, first + BATCH), max_states=300) >= 3


@pytest.mark.parametrize(
    "options",
    [{"engine": "reference"}, pytest.param({"max_memory": 1 << 40}, marks=pytest.mark.slow)],
    ids=["reference", "compiled"],
)
def test_other_engines_agree_with_the_oracle(options):
    assert count_agreeing(range(1_000, 1_030), max_states=150, **options) >= 5


@pytest.mark.parametrize(
    ("first", "options"),
    [(0, {}), pytest.param(120, {"max_memory": 1 << 40}, marks=pytest.mark.slow)],
    ids=["memoized", "compiled"],
)
def test_keyed_budgets_agree_with_the_oracle(first, options):
    assert count_agreeing(range(first, first + 25), 200, keyed_network, **options) >= 5


@pytest.mark.parametrize(
    ("first", "options"),
    [
        pytest.param(20, {}, id="memoized", marks=pytest.mark.slow),
        pytest.param(40, {"engine": "reference"}, id="reference", marks=pytest.mark.slow),
        pytest.param(60, {"max_memory": 1 << 40}, id="compiled"),
    ],
)
def test_parallel_connections_agree_with_the_oracle(first, options):
    assert count_agreeing(range(first, first + 20), 150, parallel_network, **options) >= 2


@pytest.mark.parametrize(
    ("seeds", "options"),
    [
        pytest.param(range(40), {}, marks=pytest.mark.slow),
        (range(80, 105), {"max_memory": 1 << 40}),
    ],
    ids=["memoized", "compiled"],
)
def test_concurrent_moves_agree_with_the_oracle(seeds, options):
    assert count_agreeing(seeds, 150, restless_network, **options) >= 5


@pytest.mark.parametrize(
    ("first", "options"),
    [
        (0, {}),
        pytest.param(10, {"engine": "reference"}, marks=pytest.mark.slow),
        pytest.param(20, {"max_memory": 1 << 40}, marks=pytest.mark.slow),
    ],
    ids=["memoized", "reference", "compiled"],
)
def test_missing_acknowledgements_agree_with_the_oracle(first, options):
    assert count_agreeing(range(first, first + 8), 100, radio_network, **options) >= 2


@pytest.mark.parametrize(
    ("generate", "count"),
    [pytest.param(random_network, 100, marks=pytest.mark.slow), (radio_network, 40)],
)
def test_reduction_keeps_the_safety_verdicts(monkeypatch, generate, count):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 2)
    monkeypatch.setattr(attempt, "estimate_gain", lambda *_: 100)
    monkeypatch.setattr(attempt, "MAX_SHORTENING_STATES", 0)  # or the unreduced search would finish
    reducible = {
        "latency": None,
        "capacity": ALL,
        "eventually_always": (),
        "leads_to": (),
        "terminates": False,
    }
    reduced = 0
    for seed in range(count):
        network = replace(generate(seed), **reducible)
        network = replace(network, always=network.always[: seed % 2])
        try:
            graph = explore(network, max_states=200)
        except TooLarge:
            continue
        if not graph.states:  # a synchronous receiver defers what `start` sends
            continue
        result = check(network, strict=False)
        assert {name: result[name].status for name in result} == graph.verdicts(), f"seed {seed}"
        reduced += bool(result.stats.reductions)
    assert reduced >= 5
