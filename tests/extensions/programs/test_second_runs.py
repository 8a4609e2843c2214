"""Which programs run every step twice, as a test of determinism, and which only a sample."""

import asyncio
import random
import time
import uuid
import weakref

import pytest

from roamcheck import Network, Node, Program
from roamcheck.nodes.guards.purity import REPEATED_CALLS
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.programs.model.nodes import ProgramNodes


async def wait_for_two():
    await asyncio.wait([asyncio.create_task(asyncio.sleep(1)) for _ in "ab"])


class Sleeper(Program):
    async def main(self):
        await wait_for_two()


class Stamper(Program):
    async def main(self):
        self.stamp = time.monotonic(), uuid.uuid4(), random.randrange(1)


class LocalSet(Program):
    async def main(self):
        self.count = len({Sleeper, self.name})


class GivenSet(Program):
    def __init__(self, names):
        self.names = names

    async def main(self):
        pass


class UnservedClock(Program):
    async def main(self):
        await asyncio.sleep(1)
        self.used = time.process_time()


class OtherModule(Program):
    async def main(self):
        self.peers = weakref.WeakValueDictionary()


class Plain(Node):
    def start(self):
        pass


def started(*nodes, **options):
    """Return the class nodes after the start of the first, and after the guards' first calls."""
    network = Network({f"n{number}": node for number, node in enumerate(nodes)}, **options)
    classes = ProgramNodes(network, merges_dicts=False)
    results = classes.table.react(classes.initial_states[0]["n0"], HandlerCall("n0", "start"))
    classes.guards.runs = REPEATED_CALLS
    return classes, results[0].state


@pytest.mark.parametrize(
    ("nodes", "harmless", "is_sampled"),
    [
        ([Sleeper(), Plain()], [], True),
        ([Stamper()], [], True),
        ([Stamper(), Plain()], [], False),
        ([Sleeper()], ["id"], False),
        ([LocalSet()], [], False),
        ([GivenSet({"a", "b"})], [], True),
        ([GivenSet({min, max})], [], False),
        ([UnservedClock()], [], False),
        ([OtherModule()], [], False),
    ],
)
def test_only_cleared_programs_are_sampled(nodes, harmless, is_sampled):
    classes, _ = started(*nodes, harmless=harmless)
    assert classes.guards.should_repeat() is not is_sampled


class LateSet(Program):
    overlaps = 0

    async def main(self):
        await wait_for_two()  # its set of tasks has a fixed order
        self.count()

    def count(self):
        self.size = len(set(self.name))


def test_the_first_use_of_a_set_runs_twice_however_late():
    classes, state = started(LateSet())
    assert not classes.guards.should_repeat()
    (timer,) = dict(state.timers)
    (result,) = classes.table.react(state, HandlerCall("n0", "timeout", (timer,)))
    assert len(result.state.cached_copies) == 2  # one from each run
