"""The environment of a running network enables the same moves as the model."""

from __future__ import annotations

from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.model.network import Change
from roamcheck.model.papers.initial import initial_state
from roamcheck.model.runtime.environment import Environment, local_change
from roamcheck.model.runtime.moves import RuntimeMove, runtime_moves


def environment_of(name: str) -> tuple[Environment, dict[str, RuntimeMove]]:
    """Return a scenario's environment, and its moves by the start of their label."""
    layout = make_config(load_scenario(name)).layout()
    slots = {
        name: layout.wrap_node(name, v)
        for name, v in zip(layout.names, initial_state(layout), strict=True)
    }
    return Environment(layout, slots, layout.nodes), {
        move.label.split(",")[0]: move for move in runtime_moves(layout)
    }


def test_scripted_actions_happen_once_and_in_order_at_runtime() -> None:
    view, moves = environment_of("client-then-broker")
    detach, attach = moves["detach(s1"], moves["attach(s1"]
    assert view.effect_of(attach) is None
    assert view.effect_of(detach) == Change(falls=(("s1", "b3"),))
    view.record(detach)
    assert view.effect_of(detach) is None
    view.undo(detach)
    assert view.effect_of(detach) is not None


def test_failed_link_stays_half_open_until_the_failure_is_detected() -> None:
    view, moves = environment_of("client-there-and-back")
    for name in ("detach(s1", "attach(s1"):
        move = moves[name]
        change = view.effect_of(move)
        if change is None:
            break
        view.record(move)
        broken, later = view.apply_change(change)
        assert (len(broken), later) == ((1, [("b1", "s1")]) if "detach" in name else (0, []))
    view.record_detection("b1", "s1")
    assert not view.half_open_ends


def test_environment_change_projected_onto_a_node_keeps_only_that_nodes_part() -> None:
    change = Change(falls=[("b3", "b1")], opens=[("b3", "b2", "b1")], tells=[("p1", "e1")])
    falls = [("b3", "b1")]
    assert local_change(change, falls, "b1") == Change((), (), ())
    assert local_change(change, falls, "b2") == Change((), (("b3", "b2", "b1"),), ())
    assert local_change(change, falls, "b3") == Change((("b3", "b1"),), (("b3", "b2", "b1"),), ())
    assert local_change(change, falls, "p1") == Change((), (), (("p1", "e1"),))
