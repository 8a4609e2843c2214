"""What lies on cycles is told from the tables, and is what is found edge by edge."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import cycle_candidates, scc
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled.reduction.proviso import run_to_completion
from roamcheck.checker.engines.compiled.search import CompiledSearch, StopSearch
from roamcheck.checker.engines.compiled.termination import dense_ranks
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.verdict import Exploration
from roamcheck.model.interface import (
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

ENDLESS = replace(never("endless", 0, lambda value: False, PropertyKind.RUN), predicates=())


def explored(model: Model, reduce: bool = False, workers: int = 1) -> CompiledSearch:
    """A search at its end, or where it was stopped."""
    search = CompiledSearch(model, None, None, False, workers, reduce=reduce)
    with suppress(StopSearch):
        run_to_completion(search, None)
    return search


def same_cycles(search: CompiledSearch, alive: np.ndarray) -> None:
    """Both ways lead to the same states and components."""
    assert cycle_candidates.candidate_edges(search) is not None
    known, found = (
        cycle_candidates.cyclic_states(search, alive.copy()),
        scc.on_cycles(search.graph(), alive.copy()),
    )
    assert known.states.tolist() == found.states.tolist()
    assert (
        len({*zip(known.component.tolist(), found.component.tolist(), strict=True)})
        == len({*known.component})
        == len({*found.component})
    )


@examples(80)
@given(
    random_models.models() | random_models.digraphs(),
    st.booleans(),
    st.randoms(use_true_random=False),
)
def test_random_models(model: Model, reduce: bool, chance: object) -> None:
    search = explored(model, reduce)
    alive = np.ones(len(search.degree), np.uint8)
    same_cycles(search, alive)
    alive[:: chance.randint(2, 5)] = 0  # type: ignore[attr-defined]
    same_cycles(search, alive)


@pytest.mark.parametrize("workers", [1, 2])
def test_hardly_an_edge_of_a_real_network_has_to_be_looked_at(workers: int) -> None:
    search = explored(ideal_config(load_scenario("peers-b")).model(), workers=workers)
    known = cycle_candidates.candidate_edges(search)
    assert known is not None
    assert 0 < 20 * len(known.source) < len(search.edges)
    same_cycles(search, np.ones(len(search.degree), np.uint8))


def test_where_no_slot_comes_back_no_edge_has_to_be_looked_at(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    search = explored(ideal_config(load_scenario("hot-and-cold")).model())
    monkeypatch.setattr(cycle_candidates, "select_edges", None)
    known = cycle_candidates.candidate_edges(search)
    assert known is not None
    assert not len(known.source)
    assert len(search.edges)


def carousel(written: bool) -> Model:
    """Words go round: each is taken and put to the end, by an append or
    as part of what is left of the channel.
    """

    def turn(at: StepContext) -> None:
        if written:
            at[0] = (*at[0][1:], at.head)
        else:
            at.send(0, at.head)

    footprint = Footprint(takes=0, reads=(0,)) if written else Footprint(takes=0, appends=(0,))
    step = Step("turn", (), StepKind.PROTOCOL, turn, footprint, serves=0)
    return Model(
        "carousel",
        Layout((SlotSpec("ring"),)),
        ((("a", "b", "c"),),),
        (step,),
        (ENDLESS,),
        lambda slot, value: not value,
    )


@pytest.mark.parametrize("written", [False, True])
def test_what_a_step_takes_and_puts_back_comes_round(written: bool) -> None:
    model = carousel(written)
    assert told(compiled.explore(model)) == told(reference.explore(model))
    search = explored(model)
    same_cycles(search, np.ones(3, np.uint8))
    assert cycle_candidates.cyclic_states(search, np.ones(3, np.uint8)).states.tolist() == [0, 1, 2]


def told(found: Exploration) -> tuple[object, ...]:
    return found.counts, found.verdicts, found.complete


@pytest.mark.parametrize("name", ["ping-pong", "whistle", "peers-b"])
def test_too_many_edges_are_trimmed_instead(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    model = (
        ideal_config(load_scenario(name)).model()
        if name == "peers-b"
        else ping_pong(ENDLESS, whistle=name == "whistle")
    )
    expected = told(compiled.explore(model))
    monkeypatch.setattr(cycle_candidates, "MAX_EDGES", 0)
    assert told(compiled.explore(model)) == expected


def squares(side: int) -> Model:
    """Two counters that each step sees; at the end, both stay where
    they are, and a light goes on and off.
    """

    def move(which: int) -> Step:
        def act(at: StepContext) -> None:
            if at[0] == at[1] == side:
                at[2] = 1 - at[2]
            at[which] = min(at[which] + 1, side)

        return Step(
            "move",
            (("which", str(which)),),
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
        (ENDLESS,),
        lambda slot, value: slot != 2,
    )


@pytest.mark.slow
def test_reactions_whose_numbers_are_too_large_to_be_kept() -> None:
    model = squares(200)
    assert told(compiled.explore(model)) == told(reference.explore(model))
    search = explored(model)
    assert len(search.tables.reactions.items) > cycle_candidates.UNKNOWN_REACTION
    same_cycles(search, np.ones(len(search.degree), np.uint8))


@given(st.lists(st.integers(0, 60)))
def test_distinct_values_are_numbered_in_their_order(values: list[int]) -> None:
    """By a table where they are small, or by sorting."""
    order = sorted({*values})
    assert dense_ranks(np.array(values, np.int64)).tolist() == [
        order.index(value) for value in values
    ]
