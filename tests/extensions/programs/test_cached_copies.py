"""A step continues on the live object that the step before it has produced, or a near one."""

import asyncio
import gc
import sys
import time
import weakref

import pytest

from roamcheck import Network, Program, check
from roamcheck.checker.core.loading.watchdog import WatchedBlock, sample
from roamcheck.model.classes.calls import ChoiceCall
from roamcheck.model.classes.live import LiveNode
from roamcheck.nodes.learned import NOTHING_LEARNED
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.programs import restoring
from roamcheck.programs.model.nodes import ProgramNodes
from roamcheck.programs.runtime import discarded
from roamcheck.programs.runtime.time.timeline import EPOCH, SECOND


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
    nodes.begin_build(NOTHING_LEARNED)  # so that states do not hold the absolute time
    (result,) = nodes.table.react(nodes.initial_states[0]["p"], HandlerCall("p", "start"))
    return nodes.table, result.state


@pytest.fixture
def no_collections():
    with discarded.COPIES.uncollected():
        yield


def test_the_cost_of_a_step_does_not_grow_along_a_chain(monkeypatch, no_collections):
    table, state = started(Counter())
    calls = []
    run = ChoiceCall.run
    monkeypatch.setattr(ChoiceCall, "run", lambda *a, **k: calls.append(1) or run(*a, **k))
    for _ in range(20):
        (timer,) = dict(state.timers)
        (result,) = table.react(state, HandlerCall("p", "timeout", (timer,)))
        state = result.state
    assert len(calls) <= 2 * 20  # each step is repeated, as a test of determinism
    assert [state.restore().count for _ in range(3)] == [20] * 3


def after_timeout(table, state):
    (timer,) = dict(state.timers)
    return [each.state for each in table.react(state, HandlerCall("p", "timeout", (timer,)))]


class Diamond(Program):
    """Two histories meet in one state, which has one more step."""

    overlaps = 0

    async def main(self):
        await asyncio.sleep(1)
        await asyncio.sleep(self.begin(self.choose([1, 2])))
        await asyncio.sleep(1)
        self.result = self.end()

    def begin(self, seconds):
        return seconds

    def end(self):
        return None


def joined(program):
    """Return the table, the state on a diamond's second side, and the one where both meet."""
    table, state = started(program)
    first, second = after_timeout(table, state)
    (meeting,) = after_timeout(table, first)
    assert after_timeout(table, second) == [meeting]
    return table, second, meeting


def test_a_state_is_restored_from_the_nearest_cached_copy_of_any_history(no_collections):
    table, second, meeting = joined(Diamond())
    table.drop_cached_copies()
    cached_copy = second.peek()
    calls = table.calls
    assert meeting.restore() is cached_copy
    assert table.calls == calls + 1
    assert meeting.describe_change(cached_copy) is None


class Ignoring(Diamond):
    ignore = ("seconds",)

    def begin(self, seconds):
        self.seconds = seconds
        return seconds


class Colliding(Diamond):
    def begin(self, seconds):
        self.members = {8 * seconds, 8 * (3 - seconds)}
        return seconds

    def end(self):
        return [*self.members]


class LateReader(Diamond):
    def end(self):
        return time.monotonic()


@pytest.mark.parametrize("program", [Ignoring, Colliding, LateReader])
def test_a_program_that_could_tell_histories_apart_gets_its_own(program, no_collections):
    table, _, meeting = joined(program())
    end, *_ = after_timeout(table, meeting)  # a set has an end for each order
    assert {end.restore()._loop.clock.time.now for _ in range(4)} == {EPOCH + 3 * SECOND}


class Hiding(Program):
    """Garbage holds its resource after one choice only, which no state shows."""

    overlaps = 0
    is_released = False

    async def main(self):
        await asyncio.sleep(1)
        self.resource = Resource(self)
        if self.choose([True, False]):
            garbage = [self.resource]
            garbage.append(garbage)
            del garbage
        await asyncio.sleep(1)
        del self.resource


def test_a_difference_between_histories_restarts_the_search(monkeypatch, no_collections):
    keep = restoring.RerunState.cache_copy

    def keep_one(state, node):
        state.cached_copies.clear()  # so that the second run of a step has the state's own history
        keep(state, node)

    monkeypatch.setattr(restoring.RerunState, "cache_copy", keep_one)
    result = check(Network({"p": Hiding()}))
    assert result.stats.complete
    assert result.stats.states == 3


def test_a_cached_copy_that_a_finalizer_has_changed_is_not_used(no_collections):
    _, state = started(Littering())
    gc.collect(0)
    assert [cached_copy.node().count for cached_copy in state.cached_copies] == [-1, -1]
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


def test_a_cached_copy_is_not_used_after_a_collection_even_if_it_looks_the_same(no_collections):
    _, state = started(Holding())
    gc.collect(0)
    program = state.restore()
    del program.resource
    assert not program.is_released


@pytest.mark.parametrize(("copies", "threshold"), [(1, 0), (3, 1), (1000, 0), (1000, 1)])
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
    dict(generator.gi_frame.f_locals)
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
    state.cached_copies.clear()
    assert state.describe_change(state.restore()) is None
