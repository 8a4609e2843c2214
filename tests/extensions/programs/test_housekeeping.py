"""A library's timer that fills the natural run gets a note, with the line that silences it."""

import asyncio
import sys
from ast import literal_eval
from importlib import import_module

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.live.ending import EXECUTION, QUIET

LIBRARY = """
import asyncio

async def nap():
    await asyncio.sleep(0.1)

async def tidy(writer):
    ticks = 0
    while True:
        ticks += 1  # as uvicorn does, so that no state repeats
        await nap()

async def beat(writer):
    while True:
        await nap()
        writer.write(b"ping")
"""


@pytest.fixture(autouse=True)
def library(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages"
    folder.mkdir()
    (folder / "framework.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(folder)
    monkeypatch.setattr(EXECUTION, "steps", 100)
    monkeypatch.setattr(EXECUTION, "last_step", 100)
    monkeypatch.setattr(QUIET, "steps", 40)
    yield import_module("framework")
    del sys.modules["framework"]


class Sink(Program):
    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        while await reader.read(100):
            pass


class Service(Program):
    def __init__(self, loop, dormant):
        self.loop = loop
        self.dormant_timers = dormant

    async def main(self):
        _, writer = await asyncio.open_connection("sink", 80)
        framework = sys.modules["framework"]
        while self.loop == "own":
            await framework.nap()
        await getattr(framework, self.loop)(writer)


def natural_run(loop, dormant=(), deviations=0):
    nodes = {"service": Service(loop, dormant), "sink": Sink()}
    return check(Network(nodes, transport="tcp"), deviations=deviations)


def test_the_line_that_is_offered_shortens_the_run():
    result = natural_run("tidy")
    assert result.passes_strict
    assert "give Service this setting" in result.stats.notes[-2]
    name, value = result.stats.notes[-1].strip().split(" = ")
    assert (name, literal_eval(value)) == ("dormant_timers", ("framework.tidy",))
    silenced = natural_run("tidy", literal_eval(value))
    assert silenced.passes_strict
    assert not silenced.stats.notes
    assert silenced.stats.depth < 10 < result.stats.depth


@pytest.mark.parametrize("loop", ["beat", pytest.param("own", marks=pytest.mark.slow)])
def test_a_loop_that_sends_or_is_the_users_gets_no_such_advice(loop):
    assert not natural_run(loop).stats.notes


@pytest.mark.slow
def test_the_note_comes_before_a_higher_level(caplog):
    natural_run("tidy", deviations=1)
    assert caplog.text.count('dormant_timers = ("framework.tidy",)') == 1
