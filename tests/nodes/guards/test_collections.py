"""The barrier follows the garbage collector, which discards the exceptions of its callbacks."""

import gc
import signal
import sys
import weakref
from _thread import interrupt_main
from functools import partial

import pytest

from roamcheck.nodes.guards.barrier import THIS_THREAD, contained

pytestmark = pytest.mark.in_ci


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
        assert (seen, THIS_THREAD.collection_start) == ([frame], None)
