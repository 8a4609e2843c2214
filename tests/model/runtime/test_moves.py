"""What may happen to a running network, as whoever runs it sees it."""

from __future__ import annotations

from roamcheck.checker.files import load_scenario
from roamcheck.checker.pubsub.config import make_config
from roamcheck.model.network import Change
from roamcheck.model.pubsub.initial import initial_state
from roamcheck.model.runtime.moves import Outside, Possible, part_of, possible


def seen(name: str) -> tuple[Outside, dict[str, Possible]]:
    """A scenario from outside, and its moves by name."""
    w = make_config(load_scenario(name)).world()
    at = {name: w.dressed(name, v) for name, v in zip(w.names, initial_state(w), strict=True)}
    return Outside(w, at, w.nodes), {one.words.split(",")[0]: one for one in possible(w)}


def test_moves_come_in_their_order_and_once() -> None:
    view, moves = seen("client-then-broker")
    detach, attach = moves["detach(s1"], moves["attach(s1"]
    assert view.what(attach) is None
    assert view.what(detach) == Change(falls=(("s1", "b3"),))
    view.take(detach)
    assert view.what(detach) is None
    view.take_back(detach)
    assert view.what(detach) is not None


def test_nobody_joins_again_before_the_fall_was_noticed() -> None:
    view, moves = seen("client-there-and-back")
    for name in ("detach(s1", "attach(s1"):
        one = moves[name]
        what = view.what(one)
        if what is None:
            break
        view.take(one)
        gone, later = view.changes(what)
        assert (len(gone), later) == ((1, [("b1", "s1")]) if "detach" in name else (0, []))
    view.noticed("b1", "s1")
    assert not view.fallen


def test_each_node_gets_its_part_of_a_change() -> None:
    change = Change(falls=[("b3", "b1")], opens=[("b3", "b2", "b1")], tells=[("p1", "e1")])
    falls = [("b3", "b1")]
    assert part_of(change, falls, "b1") == Change((), (), ())
    assert part_of(change, falls, "b2") == Change((), (("b3", "b2", "b1"),), ())
    assert part_of(change, falls, "b3") == Change((("b3", "b1"),), (("b3", "b2", "b1"),), ())
    assert part_of(change, falls, "p1") == Change((), (), (("p1", "e1"),))
