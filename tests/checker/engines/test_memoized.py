"""The engine that is asked by default, plain Python first and compiled loops then, is
held to the reference explorer, whenever it changes over.
"""

from __future__ import annotations

from typing import Any

import networkx as nx
import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.checker.engines import auto, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.liveness.graph import cyclic_sccs
from roamcheck.checker.verdict import Exploration
from roamcheck.model.interface import Model, PropertyKind
from support import random_models
from support.profiles import examples
from support.toys import TwoPhase, arrived, counter, crane, lossy_channel, never, ping_pong


def told(found: Exploration) -> tuple[Any, ...]:
    """All of an exploration but its time and what only one engine knows."""
    failed = (
        None
        if found.failed is None
        else (found.failed.index, found.failed.initial, found.failed.steps, str(found.failed))
    )
    return (
        found.counts,
        found.verdicts,
        found.complete,
        found.steps_by_action,
        found.unfired,
        failed,
    )


def agree(model: Model, few: int, reduce: bool = False, **options: Any) -> None:
    """The same comes out where the change is after so many states."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(auto, "COMPILE_THRESHOLD", few)
        found = auto.explore(model, reduce=reduce, **options)
    assert told(found) == told(reference.explore(model, **options))


TOYS = {
    "two-phase": TwoPhase(3).model(
        never("uncommitted", 3, lambda value: value.value == "committed")
    ),
    "failing": counter(30, never("below", 0, lambda value: value > 2), fails_at=9),
    "ping-pong": ping_pong(whistle=True),
    "lossy": lossy_channel(4, 2, arrived(4, PropertyKind.QUIESCENT)),
    "crane": crane(never("heap", 3, lambda value: len(value) > 2)),
}


@pytest.mark.parametrize("name", TOYS)
@pytest.mark.parametrize(
    "options", [{}, {"first": True}, {"max_states": 7}, {"max_depth": 3}], ids=str
)
def test_toys(name: str, options: dict[str, Any]) -> None:
    agree(TOYS[name], 10**9, **options)


@examples(200)
@given(
    random_models.models(),
    st.integers(0, 40) | st.just(10**9),
    st.booleans(),
    st.none() | st.integers(1, 40),
    st.none() | st.integers(0, 6),
)
def test_random_models(
    model: Model, few: int, first: bool, max_states: int | None, max_depth: int | None
) -> None:
    agree(model, few, first=first, max_states=max_states, max_depth=max_depth)


@given(random_models.models(), st.integers(1, 40), st.none() | st.integers(1, 40))
@pytest.mark.integration
def test_what_is_small_is_never_reduced_and_a_reduction_that_does_not_pay_loses_nothing(
    model: Model, few: int, max_states: int | None
) -> None:
    small = reference.explore(model).counts.states < few

    def pays(_: Any) -> bool:
        assert not small
        return False

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(compiled, "is_reduction_worthwhile", pays)
        agree(model, few, True, max_states=max_states)


@given(st.integers(1, 9), st.data())
def test_components_are_those_of_networkx(size: int, data: st.DataObject) -> None:
    states = st.integers(0, size - 1)
    edges = sorted(data.draw(st.sets(st.tuples(states, states))))
    inside = nx.DiGraph(edges)
    expected = [
        frozenset(some)
        for some in nx.strongly_connected_components(inside)
        if len(some) > 1 or inside.has_edge(*2 * [*some])
    ]
    assert cyclic_sccs(inside, lambda state: [*inside[state]]) == sorted(expected, key=min)
