"""A trace with deviations is short, but shows each step that may be a part of the race."""

import asyncio
import importlib
import re
import sys
from dataclasses import replace

from roamcheck import Network, Program, check


class Store(Program):
    overlaps = 0

    def __init__(self):
        self._stock = 1  # private, so that no step shows a change

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        while line := await reader.readline():
            if line.startswith(b"SET"):
                self._stock = int(line.split()[1])
            writer.write(b"%d\n" % self._stock)


class Talker(Program):
    overlaps = 0
    is_done = False

    def __init__(self, *lines):
        self._lines = lines

    async def main(self):
        reader, writer = await asyncio.open_connection("store", 80)
        for line in self._lines:
            writer.write(line + b"\n")
            await reader.readline()
        self.is_done = True


class Counter(Store):
    served = 0

    async def serve(self, reader, writer):
        while await reader.readline():
            self.served += 1
            writer.write(b"ok\n")


def natural_trace(invariant, **nodes):
    network = Network(nodes, transport="tcp", always=[invariant])
    (trace,) = check(network, deviations=0, first=True).traces.values()
    return trace


def unfinished(a):
    return not a.is_done


def requests(trace):
    return re.findall(r"store receives b'(.*)\\n' from (\w)", str(trace))


def test_stale_reads_far_from_the_end_are_shown():
    def one_buyer(a, b):
        return not (a.is_done and b.is_done)

    lines = *[b"HELLO"] * 5, b"GET", b"SET 0", *[b"AUDIT"] * 5
    trace = natural_trace(one_buyer, store=Store(), a=Talker(*lines), b=Talker(*lines))
    race = [each for each in requests(trace) if each[0] not in ("HELLO", "AUDIT")]
    assert race == [("GET", "a"), ("GET", "b"), ("SET 0", "a"), ("SET 0", "b")]
    assert len(re.findall(r"… +steps \d+–\d+ repeat \d more times", str(trace))) == 2
    assert len(str(trace).splitlines()) < trace.length


def test_a_request_that_returns_after_another_is_no_idle_round():
    lines = b"SET 1", b"SET 0", b"GET", b"SET 1", b"SET 2", b"SET 0"
    trace = natural_trace(unfinished, store=Store(), a=Talker(*lines))
    assert [line.encode() for line, _ in requests(trace)] == [*lines]


def test_rounds_that_change_data_are_not_folded():
    trace = natural_trace(unfinished, store=Counter(), a=Talker(*[b"ADD"] * 5))
    assert len(requests(trace)) == 5
    assert not any("repeat" in fold.text for fold in trace.system.presenter.natural_folds(trace))


def test_a_message_is_named_twice_only_if_its_line_is_new():
    trace = natural_trace(unfinished, store=Store(), a=Talker(b"A", b"B", b"C"))
    assert str(trace).count("a sends b") == 1
    assert str(replace(trace, shows_every_step=True)).count("a sends b") == 3


def test_a_close_that_wakes_the_users_code_is_not_folded():
    class Leaver(Talker):
        async def main(self):
            _, writer = await asyncio.open_connection("store", 80)
            writer.close()
            await asyncio.sleep(1)
            self.is_done = True

    assert "store: serve ends" in str(natural_trace(unfinished, store=Store(), a=Leaver()))


def test_jobs_in_a_row_share_a_line_and_keep_their_changes():
    def read():
        pass

    def write():
        pass

    class Worker(Talker):
        rows = 0

        async def main(self):
            for job in (read, read, read, write, read, read):
                await asyncio.get_running_loop().run_in_executor(None, job)
                if job is write:
                    self.rows += 1
            self.is_done = True

    trace = natural_trace(unfinished, a=Worker())
    merged = str(trace).partition("   6  ")[0]
    assert re.search(r"a: 5 jobs run: \S*read, \S*write \(steps 1–5\)", merged)
    assert "a: + rows = 1" in merged
    assert [fold.steps for fold in trace.system.presenter.natural_folds(trace)] == [range(1, 4)]


LIBRARY = """
import asyncio, functools
from collections import UserDict

class Client:
    def __init__(self):
        self.pool_size = 3
    async def idle(self):
        await asyncio.Event().wait()

class Pool:
    def __init__(self):
        self.pool_size = 3
    def __enter__(self): ...
    def __exit__(self, *_): ...

class Gauge:
    def __init__(self):
        self.level = 7

class Server:
    def __init__(self):
        self.pool_size = 3
        self.tables = {}

class Table(UserDict):
    def __init__(self):
        super().__init__()
        self.pool_size = 3

def counted(function):
    @functools.wraps(function)
    def wrapper():
        wrapper.pool_size = 3
        wrapper.statistics["pool_size"] = 3
        return function()
    wrapper.statistics = {}
    return wrapper
"""
SERVICE = """
import asyncio, folded_library as library
from roamcheck import Program

@library.counted
def work():
    pass

class Rows(library.Table):
    pass

class StandIn(library.Server):
    def add(self):
        self.tables["t"] = Rows()
        self.tables["t"]["key"] = "value"

class Service(Program):
    overlaps = 0
    is_done = False

    async def main(self):
        await asyncio.sleep(1)
        self.parts = [library.Client(), library.Pool(), library.Gauge()]
        self._task = asyncio.create_task(self.parts[0].idle())
        self.server = StandIn()
        self.server.add()
        work()
        self.is_done = True
"""


def test_the_internals_of_libraries_are_hidden_but_not_their_data(tmp_path, monkeypatch):
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages" / "folded_library.py").write_text(LIBRARY)
    (tmp_path / "folded_service.py").write_text(SERVICE)
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    monkeypatch.syspath_prepend(tmp_path)
    try:
        trace = natural_trace(unfinished, a=importlib.import_module("folded_service").Service())
        text = str(trace)
        full_text = str(replace(trace, shows_every_step=True))
    finally:
        del sys.modules["folded_library"], sys.modules["folded_service"]
    assert "[<Client>, <Pool>, Gauge(level=7)]" in text
    assert "{'key': 'value'}" in text
    assert "pool_size" not in text
    assert "idle waits" in full_text
    assert "idle waits" not in text
