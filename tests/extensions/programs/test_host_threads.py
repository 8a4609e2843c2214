"""Threads that the model did not start keep the real library while a program is checked."""

import asyncio
import logging
import os
import select
import socket
import ssl
import sys
import threading
import time
import weakref
from _thread import allocate_lock
from concurrent.futures import ThreadPoolExecutor

import pytest

from roamcheck import ModelError, Network, Program, check, native
from roamcheck.programs.runtime.discarded import unobserved
from roamcheck.programs.runtime.loop import Loop


class Idle(Program):
    async def main(self):
        os.environ["OF_THE_PROGRAM"] = "1"
        await asyncio.sleep(0)
        self.is_simulated = type(socket.socket()).__module__.startswith("roamcheck")
        self.own = os.environ.get("OF_THE_PROGRAM")


def is_simulated(program):
    return getattr(program, "is_simulated", True) and getattr(program, "own", "1") == "1"


@pytest.fixture
def during_a_step(monkeypatch):
    """Check a program, and pause it in mid-step while another thread calls a function."""

    def run(function, program=Idle):
        begun, ended = allocate_lock(), allocate_lock()
        begun.acquire()
        ended.acquire()
        calls = []
        iterate = Loop.iterate

        def work():
            assert begun.acquire(timeout=60)
            try:
                return function()
            finally:
                ended.release()

        def pausing(loop):
            iterate(loop)
            if not calls:
                calls.append(loop)
                begun.release()
                ended.acquire()

        monkeypatch.setattr(Loop, "iterate", pausing)
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(work)
            assert check(Network({"program": program()}, always=[is_simulated]), workers=1).ok
        return result.result()

    return run


@pytest.mark.skipif(not native.is_built(), reason="the barrier then wraps `os.write` and others")
def test_names_bound_during_a_step_are_the_real_ones(during_a_step):
    modules = (socket, ssl, select, time, threading, asyncio, os)

    def members():
        return {(m.__name__, name): getattr(m, name) for m in modules for name in [*vars(m)]}

    before = members()
    during = during_a_step(members)
    assert [key for key in before if during[key] is not before[key]] == []
    assert {type(module) for module in modules} == {type(sys)}


def test_code_that_has_run_often_gets_the_real_names_too(during_a_step):
    def look_up():
        return socket.socket, socket.socketpair, asyncio.Task, time.monotonic

    for _ in range(1_000):  # the interpreter then specializes the lookups
        before = look_up()
    assert during_a_step(look_up) == before


def test_sockets_connect_and_keep_their_class(during_a_step):
    def talk():
        class Derived(socket.socket):
            pass

        with (
            socket.create_server(("127.0.0.1", 0)) as server,
            socket.create_connection(server.getsockname(), 20) as client,
            server.accept()[0] as accepted,
        ):
            client.sendall(b"x")
            assert isinstance(accepted, socket.socket)
            assert isinstance(ssl.MemoryBIO(), ssl.MemoryBIO)
            return accepted.recv(1), Derived.__base__

    assert during_a_step(talk) == (b"x", socket.socket)


def test_pools_loops_and_files_are_not_blamed_on_the_program(during_a_step, tmp_path, capsys):
    async def save():
        print("saving")
        return await asyncio.to_thread((tmp_path / "file").write_text, "abc")

    assert during_a_step(lambda: asyncio.run(save())) == 3
    assert capsys.readouterr().out == "saving\n"


def test_each_side_keeps_its_own_environment(during_a_step, monkeypatch):
    monkeypatch.setenv("OF_THE_HOST", "old")

    def write():
        os.environ["OF_THE_HOST"] = "new"
        return os.getenv("OF_THE_PROGRAM")

    assert during_a_step(write) is None
    assert os.environ["OF_THE_HOST"] == "new"
    assert "OF_THE_PROGRAM" not in os.environ


def test_finalizers_stay_with_the_host(during_a_step):
    calls = []
    older = weakref.finalize(Idle, calls.append, "older")
    newer = during_a_step(lambda: (older(), weakref.finalize(Idle, calls.append, "newer"))[1])
    newer()
    assert calls == ["older", "newer"]


def test_output_survives_the_collection_of_programs(capsys, caplog):
    begun, ended = threading.Event(), allocate_lock()
    ended.acquire()

    def report(text):
        print(text)
        logging.getLogger("host").error(text)

    thread = threading.Thread(target=lambda: (begun.wait(), report("host"), ended.release()))
    thread.start()
    with unobserved():
        report("finalizer")
        begun.set()
        assert ended.acquire(timeout=60)
    thread.join()
    assert (capsys.readouterr().out, caplog.messages) == ("host\n", ["host"])


class Starter(Program):
    async def main(self):
        threading.Thread(target=int).start()


def test_a_program_still_may_not_start_a_thread(during_a_step):
    with pytest.raises(ModelError, match="threads are not modelled"):
        during_a_step(int, Starter)
