"""The barrier follows the garbage collector, which discards the exceptions of its callbacks."""

import gc
import os
import signal
import subprocess
import sys
import weakref
from _thread import interrupt_main
from functools import partial

import pytest

from roamcheck.nodes.guards.barrier import THIS_THREAD, contained


class Cycle:
    def __init__(self):
        self.itself = self


def collect(callback):
    gc.collect(0)
    _reference = weakref.ref(Cycle(), callback)
    gc.collect(0)
    return sys._getframe()


@pytest.fixture(autouse=True)
def only_our_collections():
    others = gc.callbacks[:]  # Hypothesis has one in Python
    gc.callbacks.clear()
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, handler)
    gc.callbacks[:] = others


def test_ctrl_c_during_a_collection_is_not_lost():
    interrupt = partial(next, map(interrupt_main, [signal.SIGINT]))  # runs no Python code
    with pytest.raises(KeyboardInterrupt), contained():
        collect(interrupt)


def test_the_interrupted_frame_is_known_only_during_a_collection():
    seen = []
    with contained():
        frame = collect(lambda _: seen.append(THIS_THREAD.collection_start))
        assert (seen, THIS_THREAD.collection_start) == ([id(frame)], None)


HALF_BUILT_FRAMES = """
import gc
from roamcheck import check, pubsub

network = pubsub.model(pubsub.Broker, pubsub.Subscriber, moves=0, events=1)({"x": []})
gc.set_threshold(3, 10**6, 10**6)
gc.disable = gc.set_threshold = lambda *_: None  # a search would put collections off
check(network)
"""


def test_a_collection_may_interrupt_a_frame_that_is_half_built():
    environment = os.environ | {"PYTHONMALLOC": "debug"}  # so that a stale pointer crashes at once
    assert subprocess.call([sys.executable, "-c", HALF_BUILT_FRAMES], env=environment) == 0
