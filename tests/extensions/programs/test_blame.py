"""A trace names the timer that matters, what has cancelled a task, and why a task has died."""

import asyncio
import re
import time
from contextlib import suppress

import pytest

from roamcheck import Network, Program, check


class Scripted(Program):
    overlaps = 0
    exits_with_main = False

    def __init__(self, script):
        self.script = script
        self.is_broken = False

    async def main(self):
        await self.script(self)

    def received(self, data, peer):
        """It only resembles a node's handler."""


def intact(a):
    return not a.is_broken


def checked(script, deviations=0, **others):
    nodes = {name: Scripted(each) for name, each in {**others, "a": script}.items()}
    network = Network(nodes, transport="tcp", always=[intact])
    return check(network, deviations=deviations, first=True)


async def tick(self):
    for _ in range(6):
        await asyncio.sleep(0.25)


async def greet(reader, writer):
    writer.write(b"hello\n")


async def serve(self):
    await asyncio.start_server(greet, port=1)
    await tick(self)


async def ask():
    reader, writer = await asyncio.open_connection("b", 1)
    await reader.readline()
    writer.close()


async def fail_after_timeout(self):
    try:
        await asyncio.wait_for(ask(), 0.5)
    except TimeoutError:
        await ask()
        await asyncio.sleep(0.6)
        self.is_broken = True


async def race_with_sleep(self):
    task = asyncio.create_task(ask())
    await asyncio.sleep(0.75)
    is_late = not task.done()
    await asyncio.sleep(0.1)
    self.is_broken = is_late


async def fail_after_pause(self):
    task = asyncio.create_task(ask())
    await asyncio.wait([task], timeout=0.3)
    await asyncio.sleep(0.1)
    self.is_broken = not task.done()


async def run_out_of_time(self):
    try:
        async with asyncio.timeout(0.6):
            await ask()
            await asyncio.sleep(0.4)
    except TimeoutError:
        self.is_broken = True


async def expire(self):
    began = time.monotonic()
    await ask()
    self.is_broken = time.monotonic() - began > 0.6


@pytest.mark.parametrize(
    ("script", "timers"),
    [
        (fail_after_timeout, ["0.5"]),
        (race_with_sleep, ["0.75"]),
        (fail_after_pause, ["0.3", "0.1"]),
        (run_out_of_time, ["0.6"]),
        (expire, []),
    ],
)
def test_a_delay_names_only_the_timers_that_matter(script, timers):
    (deviation,) = checked(script, 1, b=serve).traces["intact"].deviation_texts
    assert re.findall(r"(\S+) s timer", deviation.text) == timers


async def victim(awaited=None):
    await (awaited or asyncio.sleep(9))


async def crash():
    await asyncio.sleep(1)
    raise KeyError


async def by_timeout():
    async with asyncio.timeout(1), asyncio.TaskGroup() as group:
        group.create_task(victim())
        await asyncio.sleep(5)


async def by_wait_for():
    await asyncio.wait_for(asyncio.create_task(victim()), 1)


async def by_call():
    task = asyncio.create_task(victim())
    await asyncio.sleep(1)
    task.cancel()


async def by_future():
    future = asyncio.Future()
    asyncio.get_running_loop().call_later(1, future.cancel)
    await asyncio.wait([asyncio.create_task(victim(future))])


async def by_sibling():
    async with asyncio.TaskGroup() as group:
        group.create_task(victim())
        group.create_task(crash())


async def by_exit():
    task = asyncio.create_task(victim())
    await asyncio.sleep(1)
    task.get_loop().stop()


@pytest.mark.parametrize(
    ("work", "cause"),
    [
        (by_timeout, "the 1 s timer from test_blame.py"),
        (by_wait_for, "the 1 s timer from test_blame.py"),
        (by_future, "the 1 s timer from test_blame.py"),
        (by_call, f"by_call at test_blame.py:{by_call.__code__.co_firstlineno + 3}, and ends"),
        (by_sibling, "the failure of crash"),
        (by_exit, "the end of its process"),
    ],
)
def test_a_cancellation_has_its_cause(work, cause):
    async def script(self):
        with suppress(Exception):
            await work()
        self.is_broken = True

    text = str(checked(script).traces["intact"])
    assert f"victim is cancelled by {cause}" in text
    assert "main is cancelled" not in text


async def outlive_task(self):
    self.task = asyncio.create_task(crash())
    while True:
        await asyncio.sleep(30)


def test_a_dead_task_beside_an_endless_loop_has_a_trace():
    prop = checked(outlive_task)["no_exception"]
    place = f"KeyError at test_blame.py:{crash.__code__.co_firstlineno + 2}"
    assert prop.suspected
    assert place in prop.reason
    assert f"crash raises {place}, and ends" in str(prop.trace)
    assert prop.trace.time == 1
    assert prop.verdict.fault_free_seconds % 30 == 29


def test_no_method_of_a_program_is_taken_for_a_misspelled_handler():
    assert checked(tick).passes_strict
