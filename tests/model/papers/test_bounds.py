"""Static bounds on parents, client positions and footprints are sound and tight."""

from __future__ import annotations

from typing import Any

import pytest

from roamcheck.model.papers.bounds import possible_parents
from roamcheck.spec.messages import BrokerId
from support.runs import CHAIN, TWO, Run

B1, B2, B3, B4 = map(BrokerId, ("b1", "b2", "b3", "b4"))


def accessed_slots(run: Run, text: str) -> tuple[set[str], set[str]]:
    """Return the names of the slots that a step may read, and those it may append to."""
    footprint = run.step(text).footprint
    assert footprint.takes is None
    names = [spec.name for spec in run.model.layout.slots]
    return {names[slot] for slot in footprint.reads}, {names[slot] for slot in footprint.appends}


@pytest.mark.parametrize(
    ("options", "parents"),
    [
        ({}, {B1: (), B2: (B1,), B3: (B2,)}),
        ({"moves": ("a: migrate b3 b1",)}, {B1: (), B2: (B1,), B3: (B1, B2)}),
        (
            {"moves": ("a: migrate b3 b1", "b: crash b3 volatile")},
            {B1: (), B2: (B1,), B3: (B1, B2)},
        ),
        ({"free": {"broker-moves": 1}}, {B1: (B2, B3), B2: (B1, B3), B3: (B1, B2)}),
        ({"free": {"merges": 1}}, {B1: (B2, B3), B2: (B1, B3), B3: (B1, B2)}),
    ],
)
def test_possible_parents_of_a_broker_are_inferred_from_scenario_actions(
    options: Any, parents: dict[BrokerId, tuple[BrokerId, ...]]
) -> None:
    layout = Run(CHAIN, **options).layout
    assert {b: possible_parents(layout.scenario, b, layout.linkable[b]) for b in parents} == parents


def test_tree_merge_makes_every_neighbour_a_possible_parent_of_a_broker() -> None:
    layout = Run(TWO, {}, ("a: merge b6 b2",), leaders=("b1", "b3")).layout
    assert possible_parents(layout.scenario, B3, layout.linkable[B3]) == (B4,)
    assert possible_parents(layout.scenario, B2, layout.linkable[B2]) == (B1, BrokerId("b6"))


def test_possible_brokers_of_a_client_are_inferred_from_its_attach_actions() -> None:
    run = Run(moves=("a: attach s1 b1", "b: attach p1 b3"))
    assert (run.layout.possible_brokers("s1"), run.layout.possible_brokers("p1")) == (
        (B1, B3),
        (B1, B3),
    )
    assert Run(free={"client-moves": 1}).layout.possible_brokers("s1") == (B1, B2, B3)


def test_broker_migration_declares_access_to_all_possible_old_parents() -> None:
    run = Run(moves=("a: migrate b3 b1",))
    assert accessed_slots(run, "migrate b3 b1") == (
        {"(overlay)", "b1", "b2", "b3", "b2→b3", "b3→b2"},
        {"b2→b1", "b2→b3", "b3→b1", "b3→b2", "b3→s1"},
    )


def test_synchronous_publish_declares_reads_of_the_publishers_possible_brokers() -> None:
    reads, _ = accessed_slots(
        Run(moves=("a: publish e1", "b: attach p1 b2"), assume={"client-links": "instant"}),
        "publish",
    )
    assert reads == {"p1", "b1", "b2"}


def test_crash_step_declares_reads_of_all_possible_neighbours() -> None:
    assert accessed_slots(Run(moves=("a: crash b1 durable", "b: migrate b3 b1")), "crash")[0] >= {
        "b1",
        "b2",
        "b3",
        "p1",
        "b1→b3",
        "b3→b1",
    }
    assert "b3" not in accessed_slots(Run(moves=("a: crash b1 durable",)), "crash")[0]


def test_action_that_can_never_fire_has_empty_read_and_write_sets() -> None:
    assert accessed_slots(Run(moves=("a: link-down b1 b3",)), "link-down") == (set(), set())
    assert accessed_slots(Run(), "turn b3") == (set(), set())
    assert accessed_slots(Run(free={"merges": 1}), "turn b3") != (set(), set())
