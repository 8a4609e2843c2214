"""Messages keep the identity of module-level constants."""

from dataclasses import dataclass

import pytest

from roamcheck import Inject, Network, Node, check


@dataclass(frozen=True)
class Envelope:
    body: object = None


EMPTY = Envelope()


class Receiver(Node):
    def receive(self, sender, message):
        assert message is EMPTY


@pytest.mark.parametrize(("second", "holds"), [(EMPTY, True), (Envelope(), False)])
def test_constant_and_its_copy_are_different_inputs(second, holds):
    moves = [[Inject("node", EMPTY), Inject("node", second)]]
    assert check(Network({"node": Receiver()}, moves=moves)).ok == holds
