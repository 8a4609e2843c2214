"""What may happen to a running network, as whoever runs it sees it."""

from __future__ import annotations

from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.model.network import Change
from roamcheck.model.pubsub.initial import initial_state
from roamcheck.model.runtime.moves import Environment, RuntimeMove, local_change, runtime_moves


def seen(name: str) -> tuple[Environment, dict[str, RuntimeMove]]:
    """A scenario from outside, and its moves by name."""
    w = make_config(load_scenario(name)).world()
    at = {name: w.wrap_node(name, v) for name, v in zip(w.names, initial_state(w), strict=True)}
    return Environment(w, at, w.nodes), {one.label.split(",")[0]: one for one in runtime_moves(w)}


def test_moves_come_in_their_order_and_once() -> None:
    view, moves = seen("client-then-broker")
    detach, attach = moves["detach(s1"], moves["attach(s1"]
    assert view.effect_of(attach) is None
    assert view.effect_of(detach) == Change(falls=(("s1", "b3"),))
    view.record(detach)
    assert view.effect_of(detach) is None
    view.undo(detach)
    assert view.effect_of(detach) is not None


def test_nobody_joins_again_before_the_fall_was_noticed() -> None:
    view, moves = seen("client-there-and-back")
    for name in ("detach(s1", "attach(s1"):
        one = moves[name]
        what = view.effect_of(one)
        if what is None:
            break
        view.record(one)
        gone, later = view.apply_change(what)
        assert (len(gone), later) == ((1, [("b1", "s1")]) if "detach" in name else (0, []))
    view.record_detection("b1", "s1")
    assert not view.half_open_ends


def test_each_node_gets_its_part_of_a_change() -> None:
    change = Change(falls=[("b3", "b1")], opens=[("b3", "b2", "b1")], tells=[("p1", "e1")])
    falls = [("b3", "b1")]
    assert local_change(change, falls, "b1") == Change((), (), ())
    assert local_change(change, falls, "b2") == Change((), (("b3", "b2", "b1"),), ())
    assert local_change(change, falls, "b3") == Change((("b3", "b1"),), (("b3", "b2", "b1"),), ())
    assert local_change(change, falls, "p1") == Change((), (), (("p1", "e1"),))
