"""A property selects its nodes through aliases and generic classes."""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Annotated

import pytest

from roamcheck import Inject, ModelError, Network, Node, check

if TYPE_CHECKING:
    from decimal import Decimal


@dataclass(frozen=True)
class Cell[T]:
    count: int = 0

    def receive(self, sender, message: T):
        return replace(self, count=self.count + 1)


class Box[T](Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message: T):
        self.count += 1


type Peer = Cell | Box
type Holder[T] = Box[T]
type Nested = Holder[int] | None
type Unknown = Box | Decimal


def verdict(receiver, **properties):
    nodes = {"cell": Cell[int](), "box": Box[int]()}
    result = check(Network(nodes, moves=[Inject(receiver, 1)], **properties))
    ((prop,),) = properties.values()
    return type(result[prop.__name__].verdict).__name__


@pytest.mark.parametrize("receiver", ["cell", "box"])
@pytest.mark.parametrize(
    ("annotation", "selected"),
    [
        (Peer, {"cell", "box"}),
        ("Peer", {"cell", "box"}),
        (Cell[int], {"cell"}),
        (Holder, {"box"}),
        (Nested, {"box"}),
        (Annotated[Peer, "a note"], {"cell", "box"}),
    ],
)
def test_an_annotation_selects_the_nodes_of_its_classes(annotation, selected, receiver):
    def in_state(node: annotation):
        return node.count == 0

    def in_step(before: annotation, after: annotation):
        return after.count == before.count

    expected = "Violated" if receiver in selected else "Holds"
    assert verdict(receiver, always=[in_state]) == expected
    assert verdict(receiver, every_step=[in_step]) == expected


def test_an_alias_that_cannot_be_evaluated_selects_no_class():
    def by_name(box: Unknown):
        return box.count == 0

    def by_class(node: Unknown):
        return node.count == 0

    assert verdict("box", always=[by_name]) == "Violated"
    with pytest.raises(ModelError, match="there is no node 'node'"):
        verdict("box", always=[by_class])
