"""The lockstep of a network with programs.

The search restores a program by running the first history that reached its state. The live program
has a random history. So comparing the two tests the claim that both histories lead to one state.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

from roamcheck.checker.live.programs import program_shape, uncollected
from roamcheck.checker.live.structure import Difference
from roamcheck.model.classes.live import InputLog
from roamcheck.model.classes.table import call_key

from .network_lockstep import NetworkLockstep
from .report import Disagreement

STEPS_PER_COLLECTION = 500  # until then, every copy of a program stays in memory


class ProgramLockstep(NetworkLockstep):
    shapes = staticmethod(program_shape)
    base_steps = 60  # each costs about ten times as much as that of a class node

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        # A program has thousands of parts, and the executions repeat its few histories.
        self.compared: dict[Hashable, Difference | None] = {}  # by snapshot and history

    def run(self, budget: int, max_length: int) -> Disagreement | None:
        for spent in range(0, budget, STEPS_PER_COLLECTION):
            self.thawed.clear()  # a collection may change them
            with uncollected():
                found = super().run(min(STEPS_PER_COLLECTION, budget - spent), max_length)
            if found is not None:
                return found
        return None

    def compare_object(self, name: str, live: Any, snapshot: Any) -> Difference | None:
        if not live.kind._is_program:
            return super().compare_object(name, live, snapshot)
        key = snapshot, live.live.definition.arguments, inputs_of(live.history)
        if key not in self.compared:
            self.compared[key] = super().compare_object(name, live, snapshot)
        return self.compared[key]


def inputs_of(history: InputLog | None) -> Hashable:
    inputs = []
    while history is not None:
        inputs.append((call_key(history.call), history.script))
        history = history.earlier
    return tuple(inputs)
