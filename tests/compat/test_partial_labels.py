"""Old traces label every `partial` move "happens", and tell such moves apart by position."""

from functools import partial
from types import SimpleNamespace

import pytest

from roamcheck import Change, Network, Node, load
from roamcheck.checker.stored.network_corrections import had_label


class Idle(Node):
    pass


def poke(node, a):
    return Change()


@pytest.mark.parametrize(
    ("position", "poked"),
    [("1", ["a"]), ("may 2", ["c"]), ("may 3", []), (None, ["a", "b", "c"])],
)
def test_an_old_label_finds_the_partial_at_its_position(position, poked):
    a, b, c = (partial(poke, name) for name in "abc")
    network = Network({name: Idle() for name in "abc"}, moves=[a], may=[b, c], at_most=2)
    recorded = SimpleNamespace(kind="happens", arguments=[("move", position)] if position else [])
    model = load(network).with_model(lambda model: model)
    steps = [step for step in model.steps if had_label(step, recorded)]
    assert [dict(step.arguments)["node"] for step in steps] == poked
