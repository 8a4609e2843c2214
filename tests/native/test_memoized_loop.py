"""The native inner loop leaves the memoized search exactly as the Python loop does."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck import native
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.partial_order.reduced_search import enabled_steps
from roamcheck.model.interface import Model
from support import random_models
from support.profiles import examples
from support.toys import counter, never

pytestmark = pytest.mark.skipif(not native.is_built(), reason="needs the extension")


def tables(search: MemoizedSearch) -> tuple[Any, ...]:
    """Return a copy of all that the loop writes."""
    graph = search.graph
    by_state = search.states, search.origin, search.arrival, search.quiescent, search.ids.items()
    others = search.fired, search.evaluated, search.levels, search.values, search.pruned
    return tuple(map(list, (*by_state, *others, graph.out, graph.steps, graph.targets)))


def history(model: Model, is_native: bool, *limits: Any, last_threshold: int = 99) -> list[Any]:
    """Return the tables at each threshold and at the end, and the result."""
    seen: list[Any] = []

    def on_threshold(search: MemoizedSearch) -> int | None:
        seen.append(tables(search))
        return None if len(search.states) > last_threshold else len(search.states) + 3

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(native, "is_built", lambda: is_native)
        search = MemoizedSearch(model, *limits)
        search.threshold = 2
        search.on_threshold = on_threshold
        result = search.explore(None)
        assert (search.inner_loop == search.fire_steps) != is_native
        seen += tables(search), replace(result, seconds=0, failed=None), str(result.failed)
        if result.failed is None:
            expanded = search.states[: search.levels[-2]] if len(search.levels) > 1 else []
            seen += [[*enabled_steps(search, row).items()] for row in expanded]
    return seen


@examples(100)
@given(
    random_models.models(),
    st.none() | st.integers(1, 40),
    st.none() | st.integers(0, 6),
    st.booleans(),
    st.integers(0, 60),
)
def test_both_loops_fill_the_same_tables(
    model: Model, max_states: int | None, max_depth: int | None, first: bool, last: int
) -> None:
    limits = max_states, max_depth, first
    expected = history(model, False, *limits, last_threshold=last)
    assert history(model, True, *limits, last_threshold=last) == expected


def test_both_loops_blame_the_same_step() -> None:
    model = counter(30, never("below", 0, lambda value: value > 2), fails_at=9)
    expected = history(model, False, None, None, False)
    assert expected[-1] != "None"
    assert history(model, True, None, None, False) == expected


@pytest.mark.parametrize("error", [KeyboardInterrupt, MemoryError])
def test_interruption_inside_the_loop_gives_a_partial_result(error: type[BaseException]) -> None:
    def interrupts(value: int) -> bool:
        if value == 5:
            raise error
        return False

    model = counter(30, never("interrupts", 0, interrupts))
    assert history(model, True, None, None, False) == history(model, False, None, None, False)
    result = MemoizedSearch(model, None, None, False).explore(None)
    assert not result.complete
    assert result.interrupted == (error is KeyboardInterrupt)
