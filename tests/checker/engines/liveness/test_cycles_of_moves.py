"""Optional moves may go on for ever, so a cycle that needs them is a counterexample."""

from dataclasses import dataclass

import pytest

from roamcheck import Inject, Network, check


@dataclass(frozen=True)
class Lamp:
    is_on: bool = False
    is_warm: bool = False

    def receive(self, sender, message):
        return Lamp(not self.is_on)

    def timers(self):
        return [] if self.is_warm else ["warm up"]

    def timeout(self, name):
        return Lamp(self.is_on, is_warm=True)


def warm(lamp):
    return lamp.is_warm


@pytest.mark.parametrize("engine", ["reference", "tabled"])
@pytest.mark.parametrize(("bound", "exit_code"), [({}, 1), ({"at_most": 2}, 0)])
def test_only_endless_moves_prevent_convergence(bound, exit_code, engine):
    network = Network(
        {"lamp": Lamp()}, may=[Inject("lamp", "switch")], eventually_always=[warm], **bound
    )
    assert check(network, engine=engine).exit_code == exit_code
