"""The executor on its own."""

from roamcheck import Network, Node, check
from roamcheck.checker.core.audit.lockstep import NO_CLAIMS
from roamcheck.checker.core.audit.run import lockstep_for


class Dice(Node):
    def __init__(self):
        self.rolls = []

    def start(self):
        self.send(self.name, ["roll"])

    def receive(self, sender, message):
        self.rolls.append(self.choose([1, 2, 3]))
        if len(self.rolls) < 3:
            self.send(self.name, message)


def is_unfinished(dice):
    return len(dice.rolls) < 3


def test_an_execution_keeps_one_object():
    network = Network({"dice": Dice()}, when_quiescent=[is_unfinished])
    builder = check(network).system.builder()

    def execute(model):
        executor = lockstep_for(builder, model, None, NO_CLAIMS).executor
        state = executor.start()
        dice = state[0].node.restore()
        while step := executor.advance(state):
            state = step[1]
        assert executor.violates("is_unfinished", state)
        assert state[0].node.restore() is dice
        return dice.rolls

    assert len(builder.with_model(execute)) == 3
