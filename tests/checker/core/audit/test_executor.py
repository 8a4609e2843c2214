"""The executor on its own, and the translation of its executions into steps of the model."""

from random import Random

from roamcheck import Network, Node, check
from roamcheck.checker.core.audit.lockstep import NO_CLAIMS
from roamcheck.checker.core.audit.run import lockstep_for
from roamcheck.model.interface import state_after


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


def test_an_execution_keeps_one_object_and_maps_to_steps_of_the_model():
    network = Network({"dice": Dice()}, at_rest=[is_unfinished])
    builder = check(network).system.builder()

    def execute(model):
        executor = builder.executor(Random(1))
        start = state = executor.start()
        dice = start[0].node.restore()
        taken = []
        while step := executor.advance(state):
            taken.append(step)
            state = step[1]
        assert executor.violates("is_unfinished", state)
        assert state[0].node.restore() is dice
        rolls = [*dice.rolls]
        lockstep = lockstep_for(builder, model, None, NO_CLAIMS)
        end = state_after(model, *lockstep.model_path(start, taken))
        assert end[0].node.restore().rolls == rolls
        return rolls

    assert len(builder.with_model(execute)) == 3
