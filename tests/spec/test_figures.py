"""Replay TR19 Figures 2a, 2b, 3 and 4 message by message, including the payloads."""

from __future__ import annotations

import pytest

from roamcheck.model.interface import fire
from support.figures import FIGURES, follow, step_of

MESSAGES = {
    "figure-2a": 13,
    "figure-2b": 12,
    "figure-3": 2,
    "figure-4": 13,
    "figure-3-repaired": 2,
    "figure-4-repaired": 5,
}


@pytest.mark.parametrize(("figure", "messages"), MESSAGES.items())
def test_message_diagram_from_the_paper_replays_as_a_complete_execution(figure, messages):
    model, steps, state = follow(figure)
    assert sum(model.steps[number].action == "deliver" for number in steps) == messages
    assert model.quiescent(state)  # every message sent was one of the figure's


@pytest.mark.parametrize("figure", FIGURES)
def test_initial_state_of_each_paper_figure_has_correct_routes_and_hop_counts(figure):
    model, _, _ = follow(figure)
    b7 = model.initial_states[0][model.layout.index("b7")]
    assert [entry.next_hop for entry in b7.routing] == ["b3", "b3", "b3", "b3", "b3", "b3", "s7"]
    if b7.timestamps:
        # the repaired protocol counts no hops
        assert dict(b7.timestamps)["s4"] == (1, 1 if figure.endswith("-repaired") else 5)


def test_migration_message_in_paper_figure_4_reaches_broker_6_with_hop_count_2():
    """The paper prints h = 1, but T_6(s6).h = 1 and b6 replies only to a larger h (Alg. 6 l.28)."""
    model, steps, _ = follow("figure-4")
    state = model.initial_states[0]
    for number in steps[: steps.index(step_of(model, ("b5", "b6", None)))]:
        state = fire(model, model.steps[number], state)
    (bmig,) = state[model.layout.index("b5→b6")]
    assert bmig.h == 2
    assert dict(state[model.layout.index("b6")].timestamps)["s6"] == (1, 1)
