"""Every bundled scenario in which a subscriber roams, without replay and with single matching.

`roaming.json` is written by benchmarks/roaming.py.
"""

from __future__ import annotations

import json
from typing import Any

import pytest
from roaming import RESULTS, asked, roams, row_of

from roamcheck.checker.engines.memoized import MemoizedSearch
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.pubsub.build import build

ROWS = json.loads(RESULTS.read_text(encoding="utf-8"))
QUICK = 3_000  # states


def cases(*choices: str) -> list[Any]:
    """The keys of these choices; those of large scenarios are marked slow."""
    return [
        pytest.param(key, marks=[] if row["states"] <= QUICK else [pytest.mark.slow], id=key)
        for key, row in ROWS.items()
        if not choices or key.endswith(choices)
    ]


def test_every_scenario_with_a_roaming_subscriber_is_there() -> None:
    names = [name for name in bundled_scenarios() if roams(load_scenario(name))]
    applies = [
        name
        for name in names
        if not asked(f"{name} mft-pubsub wanted first-broker").why_not_applicable()
    ]
    assert list(dict.fromkeys(key.split()[0] for key in ROWS)) == applies


@pytest.mark.parametrize("key", cases())
@pytest.mark.integration
def test_the_shortest_counterexamples_are_these(key: str) -> None:
    assert row_of(key) == ROWS[key]


def test_single_matching_differs_where_filters_change_alone() -> None:
    differ = {key.split()[0] for key, row in ROWS.items() if "same-matching" in row["violated"]}
    assert differ == {"filters-change-while-away"}


def arrived(key: str) -> set[Any]:
    """What each subscriber has, wherever nothing is left to do."""
    world = asked(key).world()
    search = MemoizedSearch(build(world, ()), None, None, False)
    search.explore(None)
    return {
        tuple(frozenset(search.values[row[slot]].received) for slot in world.subscriber.values())
        for row, quiescent in zip(search.states, search.quiescent, strict=True)
        if quiescent
    }


@pytest.mark.parametrize("key", cases("wanted first-broker"))
@pytest.mark.integration
def test_the_same_arrives_in_the_end_whoever_matches(key: str) -> None:
    assert arrived(key) == arrived(key.replace("first-broker", "every-broker"))
