"""A delay shows whether a date decides something, in whatever way the code is spelt."""

import asyncio
import math
from datetime import datetime

import pytest

from roamcheck import Network, Program, check


def by_negation(made, now):
    return -made.timestamp() + now.timestamp() > 5


def by_closeness(made, now):
    return not math.isclose(made.timestamp(), now.timestamp(), rel_tol=0, abs_tol=5)


def never(made, now):
    return False


class Server(Program):
    overlaps = 0
    expired = False

    def __init__(self, judge):
        self.judge = judge

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        made = self.judge and datetime.now()
        await reader.readline()
        self.expired = self.judge and self.judge(made, datetime.now())


class Client(Program):
    overlaps = 0

    async def main(self):
        _, self.writer = await asyncio.open_connection("server", 80)
        self.writer.write(b"use\n")


def is_fresh(server):
    return not server.expired


def session(judge):
    nodes = {"server": Server(judge), "client": Client()}
    return check(Network(nodes, transport="tcp", always=[is_fresh]))


@pytest.mark.parametrize("judge", [by_negation, by_closeness])
def test_one_delay_corrects_an_exhaustive_pass(judge):
    result = session(judge)
    assert result["is_fresh"].failed
    assert len(result["is_fresh"].trace.deviations) == 1


def test_a_date_that_decides_nothing_passes_after_level_one():
    result = session(never)
    assert result.passes_strict
    assert result.stats.levels.completed == 1


def test_programs_that_read_no_clock_need_no_deviations():
    assert session(None).stats.levels is None
