"""A hunt of programs places faults anywhere in a recovery, however short the natural run is."""

import asyncio
from contextlib import suppress

import pytest

from roamcheck import Network, Program, hunt
from support.histories import Oracle, count, order, progress
from support.probes import Probe

PAIR = {"a": ["b"], "b": ["a"]}
PORT = 7000


class Origin(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=PORT)

    async def serve(self, reader, writer):
        with suppress(OSError):
            while row := await reader.read(1):
                writer.write(row)
        writer.close()


class Copy(Program):
    """Fetches its rows after a restart. An interruption in the last quarter corrupts them."""

    overlaps = 0
    durable = ("has_run", "rows")

    def __init__(self, origin, size, beats):
        self.origin = origin
        self.rows = self.size = size
        self.beats = beats
        self.has_run = self.is_corrupt = False

    async def main(self):
        if self.has_run:
            with suppress(OSError):
                await self.fetch()
        self.has_run = True
        while self.beats:
            await asyncio.sleep(10)

    async def fetch(self):
        self.is_corrupt = 0.75 * self.size <= self.rows < self.size
        self.rows = 0
        reader, self.writer = await asyncio.open_connection(self.origin, PORT)
        while self.rows < self.size:
            self.writer.write(b"?")
            await reader.read(1)
            self.rows += 1


def is_intact(copy: Copy):
    return not copy.is_corrupt


def copies(size, beats=False, **keywords):
    def model(graph):
        origin, copy = sorted(graph)
        nodes = {origin: Origin(), copy: Copy(origin, size, beats)}
        return Network(nodes, transport="tcp", **{"crashes": {(copy,): 2}} | keywords)

    return model


@pytest.mark.parametrize("beats", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_second_crash_falls_late_in_a_long_recovery(beats):
    result = hunt(copies(20, beats, always=[is_intact]), nodes=2, examples=60, first=True)
    assert [str(each.kind) for each in result.findings[0].trace.deviations] == ["fault", "fault"]


def test_a_hunt_of_programs_draws_the_histories_of_the_model():
    oracle = Oracle(Probe(copies(3), PAIR, views=(count, order, progress)), has_programs=True)
    missed = {*oracle.possible}
    with oracle.drawing():
        for seed in range(150):
            drawn = oracle.drawn(seed)
            assert not drawn - oracle.possible, f"seed {seed} leaves the model"
            missed -= drawn
            if not missed:
                return
    pytest.fail(f"never drawn: {sorted(missed)}")
