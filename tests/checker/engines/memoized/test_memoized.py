"""The default engine matches the reference explorer wherever it switches to the kernels."""

from __future__ import annotations

from typing import Any

import networkx as nx
import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.checker.engines import auto, handover, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.liveness.sccs import cyclic_sccs
from roamcheck.model.interface import Model, PropertyKind
from support import random_models
from support.profiles import examples
from support.toys import TwoPhase, arrived, counter, crane, lossy_channel, never, ping_pong, summary

pytestmark = pytest.mark.quick


def assert_matches_reference(
    model: Model, threshold: int, reduce: bool = False, **options: Any
) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(auto, "COMPILE_THRESHOLD", threshold)
        patch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 0)
        result = auto.explore(model, reduce=reduce, **options)
    assert summary(result) == summary(reference.explore(model, **options))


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
def test_memoized_engine_matches_reference_engine_on_toy_models(
    name: str, options: dict[str, Any]
) -> None:
    assert_matches_reference(TOYS[name], 10**9, **options)


@examples(200)
@given(
    random_models.models(),
    st.integers(0, 40) | st.just(10**9),
    st.booleans(),
    st.none() | st.integers(1, 40),
    st.none() | st.integers(0, 6),
)
def test_memoized_engine_matches_reference_engine_on_random_models(
    model: Model, threshold: int, first: bool, max_states: int | None, max_depth: int | None
) -> None:
    assert_matches_reference(
        model, threshold, first=first, max_states=max_states, max_depth=max_depth
    )


@given(random_models.models(), st.integers(1, 40), st.none() | st.integers(1, 40))
def test_skipped_or_abandoned_partial_order_reduction_does_not_change_the_result(
    model: Model, threshold: int, max_states: int | None
) -> None:
    small = reference.explore(model).counts.states < threshold

    def never_worthwhile(_: Any) -> bool:
        assert not small
        return False

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(compiled, "is_reduction_worthwhile", never_worthwhile)
        assert_matches_reference(model, threshold, True, max_states=max_states)


@given(st.integers(1, 9), st.data())
def test_cyclic_sccs_match_networkx(size: int, data: st.DataObject) -> None:
    states = st.integers(0, size - 1)
    edges = sorted(data.draw(st.sets(st.tuples(states, states))))
    graph = nx.DiGraph(edges)
    expected = [
        frozenset(scc)
        for scc in nx.strongly_connected_components(graph)
        if len(scc) > 1 or graph.has_edge(*2 * [*scc])
    ]
    assert cyclic_sccs(graph, lambda state: [*graph[state]]) == sorted(expected, key=min)
