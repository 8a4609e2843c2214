"""Cycle detection from the memo tables agrees with a search of all edges."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import cycle_candidates
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled.graphs import scc
from roamcheck.checker.engines.compiled.reduced_search import run_to_completion
from roamcheck.checker.engines.compiled.search import CompiledSearch
from roamcheck.checker.engines.compiled.termination import dense_ranks
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model.interface import (
    SCENARIO_SEMANTICS,
    Footprint,
    Layout,
    Model,
    PropertyKind,
    SlotSpec,
    Step,
    StepContext,
    StepKind,
)
from support import random_models
from support.ideal_world import ideal_config
from support.profiles import examples
from support.toys import never, ping_pong

TERMINATES = replace(never("endless", 0, lambda value: False, PropertyKind.RUN), predicates=())


def finished_search(model: Model, reduce: bool = False, workers: int = 1) -> CompiledSearch:
    """Return a search that has run until it was exhausted or stopped."""
    search = CompiledSearch(model, workers=workers, reduce=reduce)
    with suppress(StopSearch):
        run_to_completion(search, None)
    return search


def assert_same_cycles(search: CompiledSearch, alive: np.ndarray) -> None:
    """Assert that the candidate edges and the full graph yield the same SCCs."""
    assert cycle_candidates.candidate_edges(search) is not None
    filtered, unfiltered = (
        cycle_candidates.cyclic_states(search, alive.copy()),
        scc.on_cycles(search.graph(), alive.copy()),
    )
    assert filtered.states.tolist() == unfiltered.states.tolist()
    assert (
        len({*zip(filtered.component.tolist(), unfiltered.component.tolist(), strict=True)})
        == len({*filtered.component})
        == len({*unfiltered.component})
    )


@examples(80)
@given(
    random_models.models() | random_models.digraphs(),
    st.booleans(),
    st.randoms(use_true_random=False),
)
def test_cycle_candidate_edges_preserve_cycles_of_random_models(
    model: Model, reduce: bool, rng: object
) -> None:
    search = finished_search(model, reduce)
    alive = np.ones(len(search.degree), np.uint8)
    assert_same_cycles(search, alive)
    alive[:: rng.randint(2, 5)] = 0  # type: ignore[attr-defined]
    assert_same_cycles(search, alive)


@pytest.mark.parametrize("workers", [1, 2])
def test_few_edges_of_a_real_scenario_are_cycle_candidates(workers: int) -> None:
    search = finished_search(ideal_config(load_scenario("peers-b")).model(), workers=workers)
    filtered = cycle_candidates.candidate_edges(search)
    assert filtered is not None
    assert 0 < 20 * len(filtered.source) < len(search.edges)
    assert_same_cycles(search, np.ones(len(search.degree), np.uint8))


def test_cycle_detection_scans_no_edges_if_no_state_change_is_reversible(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    search = finished_search(ideal_config(load_scenario("hot-and-cold")).model())
    monkeypatch.setattr(cycle_candidates, "select_edges", None)
    filtered = cycle_candidates.candidate_edges(search)
    assert filtered is not None
    assert not len(filtered.source)
    assert len(search.edges)


def carousel(written: bool) -> Model:
    """Return a model that rotates a channel, by overwriting it or by appending its head."""

    def rotate(context: StepContext) -> None:
        if written:
            context[0] = (*context[0][1:], context.head)
        else:
            context.send(0, context.head)

    footprint = Footprint(takes=0, reads=(0,)) if written else Footprint(takes=0, appends=(0,))
    step = Step("turn", (), StepKind.PROTOCOL, rotate, footprint, serves=0)
    return Model(
        "carousel",
        Layout((SlotSpec("ring"),)),
        ((("a", "b", "c"),),),
        (step,),
        (TERMINATES,),
        lambda slot, value: not value,
        semantics=SCENARIO_SEMANTICS,
    )


@pytest.mark.parametrize("written", [False, True])
def test_cycle_that_only_rotates_the_messages_of_a_channel_is_detected(written: bool) -> None:
    model = carousel(written)
    assert summary(compiled.explore(model)) == summary(reference.explore(model))
    search = finished_search(model)
    assert_same_cycles(search, np.ones(3, np.uint8))
    assert cycle_candidates.cyclic_states(search, np.ones(3, np.uint8)).states.tolist() == [0, 1, 2]


def summary(result: Exploration) -> tuple[object, ...]:
    return result.counts, result.verdicts, result.complete


@pytest.mark.parametrize("name", ["ping-pong", "whistle", "peers-b"])
def test_cycle_detection_gives_the_same_result_when_candidate_edges_exceed_the_limit(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    model = (
        ideal_config(load_scenario(name)).model()
        if name == "peers-b"
        else ping_pong(TERMINATES, whistle=name == "whistle")
    )
    expected = summary(compiled.explore(model))
    monkeypatch.setattr(cycle_candidates, "MAX_EDGES", 0)
    assert summary(compiled.explore(model)) == expected


@pytest.mark.parametrize("whistle", [False, True])
def test_cycles_are_found_with_128_bit_fingerprints(whistle: bool) -> None:
    model = ping_pong(TERMINATES, whistle=whistle)
    assert summary(compiled.explore(model, fingerprint_bits=128)) == summary(
        reference.explore(model)
    )


def squares(side: int) -> Model:
    """Return a model of two counters that toggles a light once both reach `side`."""

    def move(axis: int) -> Step:
        def act(context: StepContext) -> None:
            if context[0] == context[1] == side:
                context[2] = 1 - context[2]
            context[axis] = min(context[axis] + 1, side)

        return Step(
            "move",
            (("which", str(axis)),),
            StepKind.PROTOCOL,
            act,
            Footprint(reads=(0, 1, 2)),
            serves=2,
        )

    slots = Layout((SlotSpec("x"), SlotSpec("y"), SlotSpec("light")))
    return Model(
        "squares",
        slots,
        ((0, 0, 0),),
        (move(0), move(1)),
        (TERMINATES,),
        lambda slot, value: slot != 2,
        semantics=SCENARIO_SEMANTICS,
    )


def test_cycles_are_found_with_memoized_transition_ids_beyond_16_bits() -> None:
    model = squares(200)
    assert summary(compiled.explore(model)) == summary(reference.explore(model))
    search = finished_search(model)
    assert len(search.tables.patches.items) > cycle_candidates.UNKNOWN_PATCH
    assert_same_cycles(search, np.ones(len(search.degree), np.uint8))


@given(st.lists(st.integers(0, 60)))
def test_dense_ranks_follow_value_order(values: list[int]) -> None:
    """Covers both the lookup table for small values and the sorting fallback."""
    order = sorted({*values})
    assert dense_ranks(np.array(values, np.int64)).tolist() == [
        order.index(value) for value in values
    ]
