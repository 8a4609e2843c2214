"""Initial states share their equal nodes, and lose no state and no finding by it."""

from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import product
from typing import NamedTuple

import pytest

from roamcheck import Inject, ModelError, Network, Node, check
from roamcheck.checker.core.audit.lockstep import Lockstep
from roamcheck.model.shared_nodes import with_shared_nodes
from roamcheck.nodes.guards import frozen_lint


class Cell(Node):
    def __init__(self, value, **_):
        self.value = value

    def receive(self, sender, message):
        self.value = message


@dataclass(frozen=True)
class FrozenCell:
    value: object
    note: object = field(default=None, compare=False)
    start: Callable | None = None

    def receive(self, sender, message):
        return FrozenCell(message), []


class TupleCell(NamedTuple):
    value: object

    def receive(self, sender, message):
        return TupleCell(message), []


@dataclass(frozen=True, eq=False)
class Constant:
    value: int


@dataclass(frozen=True)
class Text(str):
    def __init__(self, text):
        pass


def cells(kind):
    return [{"a": kind(a), "b": kind(b), "c": kind(c)} for a, b, c in product(range(4), repeat=3)]


def is_small(a, b, c):
    return a.value + b.value + c.value < 10


@pytest.mark.parametrize("kind", [Cell, FrozenCell, TupleCell])
@pytest.mark.parametrize("crashes", [0, 1])
def test_every_combination_of_shared_nodes_is_searched_and_audited(kind, crashes):
    seen = Network(cells(kind), moves=[Inject("a", 0)], crashes=crashes, always=[is_small])
    assert len(with_shared_nodes(seen).distinct_nodes()) == 12
    result = check(seen)
    assert result["is_small"].status == "holds"
    assert len(result.model.initial_states) == 64
    assert (result.audit.steps > 0, result.audit.disagreement) == (True, None)


@pytest.mark.parametrize(
    "pair",
    [
        (Cell(1), Cell(True)),
        (Cell(0.0), Cell(-0.0)),
        (Cell((1, (0,))), Cell((1, (False,)))),
        (Cell((1,)), Cell(frozenset({1}))),
        (Cell([]), Cell([])),
        (Cell(1, x=2), Cell(1, y=2)),
        (Cell(1), Cell(1).with_default("tick", 2)),
        (FrozenCell(1, "x"), FrozenCell(1, "y")),
        (TupleCell(1), TupleCell(True)),
        (TupleCell(1), FrozenCell(1)),
        (Constant(1), Constant(1)),
        (Text("x"), Text("y")),
    ],
    ids=range(12),
)
def test_nodes_that_code_could_tell_apart_are_not_shared(pair):
    assert len(with_shared_nodes(Network([{"a": n} for n in pair])).distinct_nodes()) == 2


def test_a_mistake_in_one_node_of_many_is_found():
    states = cells(FrozenCell)
    states[30]["b"] = FrozenCell(3, start=lambda: None)
    with pytest.raises(ModelError, match="start"):
        check(Network(states, always=[is_small]))


def test_lints_and_the_audit_do_not_repeat_for_each_initial_state(monkeypatch):
    linted, compared = [], []
    lint, follow = frozen_lint.hidden_handlers, Lockstep.follow

    def counting_follow(self, before, state, rows):
        compared.append(len(rows))
        return follow(self, before, state, rows)

    monkeypatch.setattr(frozen_lint, "hidden_handlers", lambda *a: linted.append(a) or lint(*a))
    monkeypatch.setattr(Lockstep, "follow", counting_follow)
    check(Network(cells(FrozenCell), moves=[Inject("a", 0)], always=[is_small]))
    assert 12 <= len(linted) < 64
    assert {*compared} == {1}
