"""A step continues on the live object that the step before it has produced."""

import asyncio
import gc

from roamcheck import Network, Program
from roamcheck.checker.loading.watchdog import WatchedBlock, sample
from roamcheck.model.classes.calls import ScriptedCall
from roamcheck.model.classes.live import LiveNode
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.nodes.outcomes import HandlerCall


class Counter(Program):
    overlaps = 0
    count = 0

    async def main(self):
        while True:
            await asyncio.sleep(1)
            self.count += 1


class Litter:
    """Cyclic garbage whose finalizer changes the program."""

    def __init__(self, program):
        self.program = program
        self.cycle = self

    def __del__(self):
        self.program.count = -1


class Littering(Program):
    count = 0

    async def main(self):
        Litter(self)


def started(program):
    nodes = ClassNodes(Network({"p": program}), merges_dicts=False)
    (result,) = nodes.table.react(nodes.initial_states[0]["p"], HandlerCall("p", "start"))
    return nodes.table, result.state


def test_the_cost_of_a_step_does_not_grow_along_a_chain(monkeypatch):
    table, state = started(Counter())
    calls = []
    run = ScriptedCall.run
    monkeypatch.setattr(ScriptedCall, "run", lambda *args: calls.append(1) or run(*args))
    for _ in range(20):
        (timer,) = dict(state.timers)
        (result,) = table.react(state, HandlerCall("p", "timeout", (timer,)))
        state = result.state
    assert len(calls) <= 2 * 20  # each step is repeated, as a test of determinism
    assert [state.restore().count for _ in range(3)] == [20] * 3


def test_a_spare_that_a_finalizer_has_changed_is_not_used():
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        _, state = started(Littering())
        gc.collect(0)
        assert [spare.node.count for spare in state.spares] == [-1, -1]
        assert state.restore().count == 0
    finally:
        if was_enabled:
            gc.enable()


class Resource:
    def __init__(self, program):
        self.program = program

    def __del__(self):
        self.program.is_released = True


SAMPLES = []


class Sampled(Program):
    is_released = False

    async def main(self):
        _resource = Resource(self)
        SAMPLES.append(sample([WatchedBlock(0, 5)], {}))


def test_the_watchdog_keeps_no_variable_of_a_program_alive():
    definition = ClassNodes(Network({"p": Sampled()}), merges_dicts=False).define("p", Sampled())
    live = LiveNode(definition, uses_stubs=True)
    live.handle(HandlerCall("p", "start"))
    assert SAMPLES[-1]
    assert live.node.is_released
    SAMPLES.clear()
