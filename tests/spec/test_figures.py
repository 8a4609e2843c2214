"""Replay TR19 Figures 2a, 2b, 3 and 4 message by message, including the payloads.

RP16 Figure 1 shows no messages, so only what its text says of them is tested.
"""

from __future__ import annotations

import pytest

from roamcheck.checker.papers.scenario_files import bundled_scenarios
from roamcheck.model.interface import Disabled, fire
from roamcheck.model.papers.scenario import parse_scenario
from support.figures import FIGURES, follow, step_of
from support.ideal_world import ideal_config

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


def test_our_amended_protocol_contradicts_figure_4():
    with pytest.raises(AssertionError, match="'b3', 'b2', Bmig"):
        follow("figure-4", readings="amended")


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


def migration(broker, old_parent):
    """Return the moves in which a broker loses its parent and migrates to b2."""
    return (
        f'[[moves]]\nid = "loses"\ndo = "link-down"\nlink = ["{broker}", "{old_parent}"]\n'
        f'[[moves]]\nid = "joins"\ndo = "migrate"\nbroker = "{broker}"\nto = "b2"\n'
        'after = ["loses"]\n'
    )


@pytest.mark.parametrize(
    "moves", [migration("b5", "b4"), migration("b4", "b3"), None], ids=["1b", "1c", "1d"]
)
def test_migrations_of_rp16_figure_1_notify_every_broker_but_b6(moves):
    text = bundled_scenarios()["rp16-figure-1d"]
    if moves:
        text = text.partition("[[moves]]")[0] + moves
    model = ideal_config(parse_scenario(text, where="figure"), protocol="modular-2016").model()
    notified, pending = set(), [*model.initial_states]
    while pending:
        state = pending.pop()
        for step in model.steps:
            after = fire(model, step, state)
            if not isinstance(after, Disabled):
                pending.append(after)
                if step.action == "deliver":
                    notified.add(dict(step.arguments)["to"])
    assert notified - {"s1", "s2"} == {"b1", "b2", "b3", "b4", "b5"}
