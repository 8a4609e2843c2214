"""Delays that no timer suggests, and that only a reading of the clock notices."""

import asyncio
import json
import time
from contextlib import suppress
from datetime import UTC, datetime

import pytest

from roamcheck import Network, Program, check, load, replay
from support.tables import sample

CLOCKS = {
    "monotonic": lambda: time.monotonic(),
    "whole seconds": lambda: int(time.time()),
    "date": lambda: datetime.now(UTC).timestamp(),
    "loop": lambda: asyncio.get_running_loop().time(),
}


class Server(Program):
    """Is wrong if a request comes between `early` and `late` seconds after the start."""

    overlaps = 0
    is_wrong = False

    def __init__(self, early, late, clock):
        self.window = early, late
        self.clock = clock

    async def main(self):
        self.began = CLOCKS[self.clock]()
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        if await reader.readline():
            now = CLOCKS[self.clock]()
            early, late = self.window
            self.is_wrong = early < now - self.began < late
            writer.write(json.dumps({"fresh": now - self.began <= early, "at": now}).encode())


class Client(Program):
    overlaps = 0

    def __init__(self, timeout):
        self.timeout = timeout

    async def main(self):
        with suppress(TimeoutError):
            async with asyncio.timeout(self.timeout):
                reader, self.writer = await asyncio.open_connection("server", 80)
                self.writer.write(b"token\n")
                await reader.read(100)


class Heart(Program):
    async def main(self):
        while True:
            await asyncio.sleep(3)


def right(server):
    return not server.is_wrong


def tokens(early=3.0, late=1e9, clock="monotonic", timeout=1e9, beat=False, latency=0.0):
    nodes = {"server": Server(early, late, clock), "client": Client(timeout)}
    if beat:
        nodes["heart"] = Heart()
    return Network(nodes, transport="tcp", always=[right], latency=latency or None)


def fails(level, **settings):
    result = check(tokens(**settings), deviations=level, first=True)
    assert result.ok or result["right"].failed
    return not result.ok


@pytest.mark.parametrize("clock", sample(CLOCKS, rows=2))
def test_a_token_expires_although_no_timer_waits(clock):
    assert not fails(0, clock=clock)
    assert fails(1, clock=clock)


@pytest.mark.parametrize(
    ("early", "level"),
    [
        (9.9, 1),
        pytest.param(10.1, 2, marks=pytest.mark.slow),
        pytest.param(3600, 3, marks=pytest.mark.slow),
    ],
)
def test_a_level_has_its_longest_delay(early, level):
    assert not fails(level - 1, early=early)
    assert fails(level, early=early)


@pytest.mark.parametrize(
    "settings",
    sample(
        [
            {"early": 3, "late": 3.2},
            {"early": 0.2, "late": 0.25},
            {"early": 7, "late": 8, "timeout": 5},
            {"early": 4.9, "late": 4.9995, "timeout": 5},
            {"early": 4, "late": 4.5, "beat": True},
            {"early": 9.5, "beat": True},
            {"early": 0.5, "late": 0.6, "latency": 1},
        ],
        rows=1,
    ),
    ids=str,
)
def test_a_window_between_timers_is_found(settings):
    assert fails(1, **settings)


def test_a_latency_bounds_such_a_delay():
    assert not fails(1, latency=1)


def test_a_timestamp_in_a_reply_starts_no_bisection():
    def executions(early):
        return sum(check(tokens(early, late=0), deviations=1).stats.levels.executions)

    assert executions(early=1e6) < 10 < executions(early=3)


def test_the_trace_has_one_wait_and_replays(tmp_path):
    target = f"{__file__}:tokens"
    found = check(load(target, params={"early": 3.0, "late": 3.5}), deviations=1)["right"].trace
    found.save(tmp_path / "trace.jsonl")
    trace = replay(tmp_path / "trace.jsonl", target)
    assert 3 < trace.time < 3.5
    assert [step.seconds for step in trace.merged_steps if step.seconds] == [trace.time]
