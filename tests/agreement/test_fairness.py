"""Every local engine decides liveness as the oracle does, with draws and with `strongly_fair`."""

from collections import Counter
from functools import cache
from itertools import cycle

import pytest

from roamcheck import check
from roamcheck.checker.core.zones import check as zones
from roamcheck.checker.engines.liveness import luck
from roamcheck.model.classes.merging import Merger
from roamcheck.model.compiler import strong_fairness
from roamcheck.nodes.choice_trees import Chooser, Fork, riskless
from support.oracle.comparison import ONE_SEARCH
from support.oracle.explorer import TooLarge, explore
from support.oracle.gamblers import (
    faulty_network,
    gambling_network,
    mule_network,
    timed_network,
    with_players,
)
from support.tables import sample

SEEDS = 18
MAX_STATES = 80
ENGINES = {"reference": {"engine": "reference"}, "memoized": {}, "compiled": {"debug": True}}


@cache
def small_graph(seed, generate=gambling_network):
    """Return the oracle's graph of this seed's first network that is small, but not tiny."""
    for attempt in range(100):
        try:
            graph = explore(generate(100 * seed + attempt), MAX_STATES)
        except TooLarge:
            continue
        if len(graph.states) > 3:
            return graph
    raise AssertionError(f"seed {seed} has no small network")


def checked(graph, **options):
    return check(with_players(graph.network), **ONE_SEARCH, **options)


def statuses(result):
    return {name: result[name].status for name in result}


def assert_agreement(graph, engines=ENGINES):
    expected = graph.verdicts()
    for engine in engines:
        assert statuses(checked(graph, **ENGINES[engine])) == expected, engine


@pytest.mark.parametrize(("seed", "engine"), list(zip(range(SEEDS), cycle(ENGINES))))
def test_each_engine_agrees_with_the_oracle(seed, engine):
    assert_agreement(small_graph(seed), [engine])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(100))
def test_all_engines_agree_with_the_oracle(seed):
    assert_agreement(small_graph(seed))


@pytest.mark.parametrize("seeds", [range(4), pytest.param(range(4, 40), marks=pytest.mark.slow)])
def test_zones_agree_with_the_oracle(seeds, monkeypatch):
    monkeypatch.setattr(zones, "TRIAL_STATES", 1)
    monkeypatch.setattr(zones, "FEW_TICKS", 0)
    by_zones = 0
    for seed in seeds:
        graph = small_graph(seed, timed_network)
        result = checked(graph)
        assert statuses(result) == graph.verdicts(), seed
        by_zones += "zones" in result.stats.reductions
    assert by_zones >= len(seeds) / 2


@pytest.mark.parametrize("seed", sample(range(30), rows=2))
def test_every_engine_agrees_with_the_oracle_on_recurring_contacts(seed):
    assert_agreement(small_graph(seed, mule_network))


@pytest.mark.parametrize("seed", sample(range(30), rows=3))
def test_strong_fairness_agrees_with_the_oracle_under_dialling_and_faults(seed):
    graph = small_graph(seed, faulty_network)
    assert statuses(check(graph.network, **ONE_SEARCH)) == graph.verdicts()


@pytest.mark.parametrize("assumption", ["drawn", "instance"], ids=["draws", "strongly_fair"])
def test_each_assumption_changes_a_verdict_in_a_tenth_of_the_networks(assumption):
    graphs = [small_graph(seed) for seed in range(SEEDS)]
    changed = [each for each in graphs if each.without(assumption).verdicts() != each.verdicts()]
    assert len(changed) >= SEEDS / 10


def test_both_verdicts_are_common():
    counts = Counter(
        each for seed in range(SEEDS) for each in small_graph(seed).verdicts().values()
    )
    assert min(counts["holds"], counts["violated"]) >= counts.total() / 5


# ---- Planted faults ------------------------------------------------------------------------------


def choose_is_fair(monkeypatch):
    def is_fair(tree, exits, fair):
        return riskless(tree, exits, Chooser.SCHEDULER)

    monkeypatch.setattr(luck, "riskless", is_fair)


def draws_are_unfair(monkeypatch):
    monkeypatch.setattr(luck.Luck, "is_needed", lambda *_: False)


def draw_makes_later_choices_fair(monkeypatch):
    def lucky(tree, is_after_draw=False):
        """Yield the branches of a tree, with every choice that follows a draw left to chance."""
        for branch in tree:
            if not isinstance(branch, Fork):
                yield branch
                continue
            chooser = Chooser.DRAW if is_after_draw else branch.chooser
            options = (frozenset(lucky(each, chooser is Chooser.DRAW)) for each in branch.options)
            yield Fork(chooser, frozenset(options))

    monkeypatch.setattr(luck, "riskless", lambda tree, *rest: riskless([*lucky(tree)], *rest))


def dict_orders_share_one_tree(monkeypatch):
    monkeypatch.setattr(Merger, "tree", lambda *_: None)


def timer_ignores_its_links(monkeypatch):
    def instance(layout, step, context, original=strong_fairness.instance):
        if step.action == "timeout":
            return step.fairness_class(context)
        return original(layout, step, context)

    monkeypatch.setattr(strong_fairness, "instance", instance)


def one_instance_stands_for_its_action(monkeypatch):
    monkeypatch.setattr(strong_fairness, "instance", lambda layout, step, context: step.action)


# Each fault, with the first seed whose network shows it.
FAULTS = {
    choose_is_fair: (0, gambling_network),
    draws_are_unfair: (0, gambling_network),
    draw_makes_later_choices_fair: (0, gambling_network),
    dict_orders_share_one_tree: (49, gambling_network),
    timer_ignores_its_links: (7, mule_network),
    one_instance_stands_for_its_action: (7, gambling_network),
}


@pytest.mark.parametrize("plant", FAULTS)
def test_the_comparison_notices_a_planted_fault(plant, monkeypatch):
    graph = small_graph(*FAULTS[plant])
    assert statuses(checked(graph)) == graph.verdicts()
    plant(monkeypatch)
    assert statuses(checked(graph)) != graph.verdicts()
