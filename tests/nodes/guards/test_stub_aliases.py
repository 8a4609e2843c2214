"""A stub of a standard function also applies where a library imported it by name."""

import asyncio
import sys
import time
from types import ModuleType

import pytest

from roamcheck import ModelError, Network, Node, Program, check

GENERAL, SPECIFIC = ("time.monotonic", lambda node: 1), ("clock_library.now", lambda node: 2)


@pytest.mark.parametrize(
    ("entries", "expected"), [([GENERAL], 1), ([GENERAL, SPECIFIC], 2), ([SPECIFIC, GENERAL], 2)]
)
def test_library_alias_gets_the_most_specific_stub_and_is_restored(entries, expected, monkeypatch):
    library = ModuleType("clock_library")
    library.now = time.monotonic
    monkeypatch.setitem(sys.modules, library.__name__, library)

    class Reader(Node):
        stubs = dict(entries)  # noqa: RUF012

        def __init__(self):
            self.time = library.now()

    def reads_stub(reader):
        return reader.time == expected

    # The less specific stub is never called.
    network = Network({"reader": Reader()}, always=[reads_stub])
    check(network, accept=["unused-stub", "idle-network"]).assert_holds()
    assert library.now is time.monotonic


sleep = saved_sleep = asyncio.sleep
saved_time = real_time = time.time


async def shorter(node, seconds):
    await saved_sleep(min(seconds, 1))


async def endless(node, seconds):
    await asyncio.sleep(min(seconds, 1))


def sleeper_with(table):
    class Sleeper(Program):
        stubs = table
        slept = None

        async def main(self):
            before = time.time()
            await sleep(3600)  # this alias gets the stub
            self.slept = round(time.time() - before)

    def wakes_early(a):
        return a.slept == 2

    return Network({"a": Sleeper()}, eventually_always=[wakes_early])


def test_a_stub_wraps_the_saved_function_and_the_virtual_clock():
    table = {"asyncio.sleep": shorter, "time.time": lambda node: 2 * saved_time()}
    check(sleeper_with(table), deviations=0).assert_holds()


def test_a_stub_that_calls_itself_for_ever_is_refused():
    with pytest.raises(ModelError, match="calls itself"):
        check(sleeper_with({"asyncio.sleep": endless}), deviations=0)


def test_a_wrapping_stub_does_not_hide_the_real_clock():
    class Reader(Node):
        stubs = {"time.time": lambda node: int(real_time()) // 10**9}  # noqa: RUF012

        def start(self):
            self.era = time.time()

    with pytest.raises(ModelError, match=r"time\.time"):
        check(Network({"a": Reader()}))
