"""A step continues on the live object that the step before it has produced."""

import asyncio
import gc
import sys
import weakref

import pytest

from roamcheck import Network, Program, check
from roamcheck.checker.core.loading.watchdog import WatchedBlock, sample
from roamcheck.model.classes.calls import ScriptedCall
from roamcheck.model.classes.live import LiveNode
from roamcheck.nodes.objects.adapters import frame_variables
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.programs.checking.nodes import ProgramNodes
from roamcheck.programs.runtime import discarded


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


def started(program, **options):
    nodes = ProgramNodes(Network({"p": program}, **options), merges_dicts=False)
    (result,) = nodes.table.react(nodes.initial_states[0]["p"], HandlerCall("p", "start"))
    return nodes.table, result.state


@pytest.fixture
def no_collections():
    with discarded.COPIES.uncollected():
        yield


def test_the_cost_of_a_step_does_not_grow_along_a_chain(monkeypatch, no_collections):
    table, state = started(Counter())
    calls = []
    run = ScriptedCall.run
    monkeypatch.setattr(ScriptedCall, "run", lambda *a, **k: calls.append(1) or run(*a, **k))
    for _ in range(20):
        (timer,) = dict(state.timers)
        (result,) = table.react(state, HandlerCall("p", "timeout", (timer,)))
        state = result.state
    assert len(calls) <= 2 * 20  # each step is repeated, as a test of determinism
    assert [state.restore().count for _ in range(3)] == [20] * 3


def test_a_spare_that_a_finalizer_has_changed_is_not_used(no_collections):
    _, state = started(Littering())
    gc.collect(0)
    assert [spare.node().count for spare in state.spares] == [-1, -1]
    assert state.restore().count == 0


class Resource:
    def __init__(self, program):
        self.program = program

    def __del__(self):
        self.program.is_released = True


class Sharing(Program):
    """Its garbage refers to a resource. Collecting it changes nothing until a later step."""

    overlaps = 0
    durable = ("is_released",)
    count = 0

    def __init__(self):
        self.is_released = False

    async def main(self):
        self.resource = Resource(self)
        garbage = [self.resource, Litter(self)]
        garbage.append(garbage)
        del garbage
        await asyncio.sleep(1)
        del self.resource
        await asyncio.sleep(1)


def is_untouched(p):
    return not p.is_released


def is_not_littered(p):
    return p.count == 0


class Holding(Program):
    is_released = False

    async def main(self):
        self.resource = Resource(self)
        garbage = [self.resource]
        garbage.append(garbage)


def test_a_spare_is_not_used_after_a_collection_even_if_it_looks_the_same(no_collections):
    _, state = started(Holding())
    gc.collect(0)
    program = state.restore()
    del program.resource
    assert not program.is_released


@pytest.mark.integration
@pytest.mark.parametrize("threshold", [0, 1])
@pytest.mark.parametrize("copies", [1, 3, 1000])
@pytest.mark.sample(2)
def test_the_result_does_not_depend_on_when_garbage_is_collected(threshold, copies, monkeypatch):
    monkeypatch.setattr(discarded, "COPIES_PER_COLLECTION", copies)
    network = Network({"p": Sharing()}, crashes=1, always=[is_untouched, is_not_littered])
    thresholds = gc.get_threshold()
    gc.set_threshold(threshold, 1, 10**6)
    try:
        check(network).assert_holds()
    finally:
        gc.set_threshold(*thresholds)


SAMPLES = []


class Sampled(Program):
    is_released = False

    async def main(self):
        _resource = Resource(self)
        SAMPLES.append(sample([WatchedBlock(0, 5)], {}, seconds=0))


def test_the_watchdog_keeps_no_variable_of_a_program_alive():
    definition = ProgramNodes(Network({"p": Sampled()}), merges_dicts=False).define("p", Sampled())
    live = LiveNode(definition, uses_stubs=True)
    live.handle(HandlerCall("p", "start"))
    assert SAMPLES[-1]
    assert live.node.is_released
    SAMPLES.clear()


def test_reading_a_frame_does_not_make_a_profile_hook_keep_its_variables_alive():
    def drop():
        channel = set()
        reference = weakref.ref(channel)
        yield
        del channel
        yield reference()

    generator = drop()
    next(generator)
    frame_variables(generator.gi_frame)
    sys.setprofile(lambda *_: None)
    try:
        assert next(generator) is None
    finally:
        sys.setprofile(None)


class Reader(Program):
    async def main(self):
        with open(__file__, "rb") as file:
            self.reader = type(file.raw)


def test_repeated_inputs_get_the_real_files_if_the_model_asks_for_them():
    _, state = started(Reader(), harmless=["open"])
    state.spares.clear()
    assert state.describe_change(state.restore()) is None
