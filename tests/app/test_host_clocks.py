"""A check works under the host's mocked clocks, and keeps and obeys the host's timeout."""

import asyncio
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

import roamcheck
from roamcheck import Network, Node, Program
from roamcheck.checker.support.interrupts import defer_interrupts
from support.sampling import search

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no alarms")

MODELS = """
import asyncio, time
from datetime import datetime
from time import monotonic
from roamcheck import Network, Node, Program

class Stopwatch(Node):
    def start(self):
        self.began = time.monotonic()
        self.set_timer("lap", 2)

    def timeout(self, name):
        assert time.monotonic() - self.began > 1

class Server(Program):
    async def main(self):
        async def handle(reader, writer):
            await reader.readline()
            writer.close()

        async with await asyncio.start_server(handle, port=7000):
            await asyncio.Event().wait()

class Client(Program):
    exits_with_main = True

    async def main(self):
        date, began, wall = datetime.now(), monotonic(), time.time()
        await asyncio.sleep(5)
        assert (datetime.now() - date).total_seconds() > 4 and date.year == 2024
        assert monotonic() - began > 4 and time.time() - wall > 4
        _, writer = await asyncio.open_connection("server", 7000)
        writer.write(b"ping\\n")
        writer.close()

class Spinner(Program):
    async def main(self):
        while True:
            pass

def stopwatch():
    return Network({"watch": Stopwatch()}, latency=0.1, time_limit=3)

def ping():
    return Network({"server": Server(), "client": Client()}, transport="tcp")
"""
ORDER = """
import contextlib, datetime, time
from unittest import mock
import freezegun

def results():
    import roamcheck
    found = [roamcheck.check(f"models.py:{{name}}", workers=1) for name in ("stopwatch", "ping")]
    assert found[1].ok and not found[0]["no_exception"].failed, found
    return [(each.exit_code, each.stats.states, each.warnings) for each in found]

if {is_late}:
    results()
with {mocking}:
    clocks = time.time, time.monotonic, datetime.datetime
    first = results()
    assert clocks == (time.time, time.monotonic, datetime.datetime)
assert results() == first
with {mocking}:
    assert results() == first
"""
SUITE = """
import socket, socketserver, sys, threading, time
import freezegun, pytest

class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(self.request.recv(1))

@pytest.fixture
def answers():
    answers, done = [], threading.Event()

    def call():
        while not done.wait(0.001):
            try:
                with socket.create_connection(server.server_address, 20) as client:
                    client.sendall(b"x")
                    answers.append(client.recv(1))
            except BaseException as error:
                answers.append(error)

    sys.setswitchinterval(1e-4)  # so that a small model suffices
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo) as server:
        serving = threading.Thread(target=server.serve_forever, args=[0.01], daemon=True)
        calling = threading.Thread(target=call, daemon=True)
        serving.start()
        calling.start()
        yield answers
        done.set()
        calling.join()
        assert serving.is_alive()
        server.shutdown()
    assert set(answers) == {b"x"}

@pytest.mark.timeout(200)
@freezegun.freeze_time("2001-01-01")
def test_correct(answers):
    import roamcheck, models
    before = len(answers)
    assert roamcheck.check(models.ping(), workers=1).ok
    assert len(answers) > before and time.gmtime().tm_year == 2001

@pytest.mark.timeout(1, func_only=True)
@freezegun.freeze_time("2001-01-01")
def test_endless(answers):
    import roamcheck, models
    roamcheck.check(roamcheck.Network({"spinner": models.Spinner()}))
"""


def run_beside_models(folder, text, *arguments):
    (folder / "models.py").write_text(MODELS)
    (folder / "test_host.py").write_text(text)
    command = [sys.executable, *arguments, "test_host.py"]
    variables = os.environ | {"ROAMCHECK_HANDLER_TIMEOUT": "0", "COLUMNS": "200"}
    return subprocess.run(
        command, cwd=folder, env=variables, capture_output=True, text=True, timeout=280, check=False
    )


@pytest.mark.parametrize(
    ("mocking", "is_late"),
    [
        ("freezegun.freeze_time('2001-01-01')", False),
        ("freezegun.freeze_time('2001-01-01')", True),
        ("mock.patch.multiple(time, time=lambda: 5, monotonic=mock.Mock(), sleep=id)", False),
        ("mock.patch('datetime.datetime')", False),
    ],
)
def test_results_are_the_same_under_and_after_mocked_clocks(mocking, is_late, tmp_path):
    done = run_beside_models(tmp_path, ORDER.format(mocking=mocking, is_late=is_late))
    assert done.returncode == 0, done.stderr


def test_a_program_is_checked_under_pytest_timeout_and_freezegun_beside_a_server(tmp_path):
    output = run_beside_models(tmp_path, SUITE, "-m", "pytest", "-q").stdout
    assert "test_endless - Failed: Timeout" in output, output
    assert "1 failed, 1 passed" in output, output
    assert "error" not in output.splitlines()[-1], output


@pytest.fixture
def host_alarm():
    """Give the test a handler of SIGALRM that writes a file and raises, as a host's may."""

    def install(log: Path, seconds: float):
        def handler(*_):
            log.write_text("late")
            raise TimeoutError("the host's")

        signal.signal(signal.SIGALRM, handler)
        signal.setitimer(signal.ITIMER_REAL, seconds)
        return handler

    earlier = signal.getsignal(signal.SIGALRM)
    yield install
    signal.alarm(0)
    signal.signal(signal.SIGALRM, earlier)


def interrupt_once():
    with suppress(KeyboardInterrupt), defer_interrupts():
        signal.raise_signal(signal.SIGINT)


PHONE = "roamcheck.examples.classes.phone"


@pytest.mark.parametrize(
    "work",
    [
        lambda: roamcheck.check(PHONE, seconds=200),
        lambda: search(PHONE, examples=2),
        lambda: roamcheck.hunt(protocol="mft-pubsub-r", brokers=3, examples=2, workers=1),
        lambda: roamcheck.check(brokers=2, workers=1, max_states=50),
        interrupt_once,
    ],
    ids=["check", "search", "hunt", "scopes", "ctrl-c"],
)
def test_the_hosts_timer_and_handler_survive(work, host_alarm, tmp_path):
    handler = host_alarm(tmp_path / "log", 900)
    work()
    assert signal.getsignal(signal.SIGALRM) is handler
    assert signal.getitimer(signal.ITIMER_REAL)[0] > 100


def spin():
    while True:
        pass


class Stuck(Node):
    def start(self):
        spin()


class Swallowing(Node):
    def start(self):
        with suppress(BaseException):
            spin()


class Gathering(Program):
    async def main(self):
        async def work():
            spin()

        await asyncio.gather(work(), return_exceptions=True)


@pytest.mark.parametrize("kind", [Stuck, Swallowing, Gathering])
def test_the_hosts_exception_ends_a_check_and_is_not_the_models(
    kind, host_alarm, tmp_path, monkeypatch
):
    network = Network({"node": kind()})
    monkeypatch.setenv("ROAMCHECK_HANDLER_TIMEOUT", "2")  # ends the repeat of `Swallowing.start`
    host_alarm(tmp_path / "log", 0.7)
    with pytest.raises(TimeoutError, match="the host's"):
        roamcheck.check(network)
    assert (tmp_path / "log").read_text() == "late"


@pytest.mark.skipif(sys.platform != "linux", reason="it lists the children in /proc")
def test_the_hosts_exception_leaves_no_worker(host_alarm, tmp_path):
    children = Path(f"/proc/self/task/{os.getpid()}/children")
    before = children.read_text().split()
    host_alarm(tmp_path / "log", 2)
    with pytest.raises(TimeoutError, match="the host's"):
        roamcheck.hunt(protocol="mft-pubsub-r", brokers=5, seconds=200, workers=2)
    assert set(children.read_text().split()) <= set(before)
