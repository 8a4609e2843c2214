"""Models work under debugpy, and beside tools that wrap the start of threads."""

import json
import subprocess
import sys
import threading
from contextlib import contextmanager
from importlib.util import module_from_spec, spec_from_file_location

import pytest

from roamcheck import ModelError, check
from roamcheck.checker.engines.compiled.workers import Workers
from roamcheck.nodes.guards.barrier import contained
from support.commands import roamcheck

MODEL = """
import asyncio
import logging
import threading

from roamcheck import Inject, Network, Node, Program

class Sink(Node):
    def __init__(self):
        self.got = 0

    def receive(self, sender, message):
        logging.getLogger("sink").error("got %s", message)
        self.got += 1  # stop

class Pausing(Sink):
    def receive(self, sender, message):
        breakpoint()
        self.got += 1

class Spawning(Sink):
    def receive(self, sender, message):
        threading.Thread(target=int, daemon=True).start()

class Sleeper(Program):
    got = 0

    async def main(self):
        for _ in range(2):
            await asyncio.sleep(1)
            self.got += 1  # stop

class SpawningProgram(Sleeper):
    async def main(self):
        threading.Thread(target=int, daemon=True).start()

def at_most_once(b):
    return b.got <= 1

def told(node, times=2):
    return Network({"b": node}, moves=[[Inject("b", "x")] * times], always=[at_most_once])

def once(): return told(Sink(), 1)
def twice(): return told(Sink())
def pausing(): return told(Pausing())
def spawning(): return told(Spawning())
def program(): return Network({"b": Sleeper()}, always=[at_most_once])
def spawning_program(): return Network({"b": SpawningProgram()})
"""
STOPS = [number for number, line in enumerate(MODEL.splitlines(), 1) if line.endswith("# stop")]
WRAPPER = """
import threading

start = threading.Thread.start

def wrapped_start(thread):
    return start(thread)
"""


@pytest.fixture(autouse=True)
def model_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "net.py").write_text(MODEL)


@contextmanager
def debug_adapter():
    """Yield a function that sends debugpy's adapter a request, and an iterator of its messages."""
    command = [sys.executable, "-m", "debugpy.adapter"]
    numbers = iter(range(1, 1000))

    def send(command, **arguments):
        request = {"seq": next(numbers), "type": "request", "command": command}
        body = json.dumps(request | {"arguments": arguments}).encode()
        adapter.stdin.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        adapter.stdin.flush()

    def messages():
        while header := adapter.stdout.readline():
            adapter.stdout.readline()
            yield json.loads(adapter.stdout.read(int(header.split()[1])))

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as adapter:
        deadline = threading.Timer(120, adapter.kill)  # a debuggee that hangs must fail the test
        deadline.start()
        try:
            yield send, messages()
        finally:
            deadline.cancel()


def debugged(folder, *arguments):
    """Run a command as VS Code does. Return its exit code, and `self.got` at each stop."""
    values = []
    code = None
    with debug_adapter() as (send, messages):
        send("initialize", adapterID="test", pathFormat="path")
        send("launch", module="roamcheck", args=arguments, cwd=str(folder), subProcess=False)
        for message in messages:
            body = message.get("body", {})
            match message.get("event") or message["command"]:
                case "initialized":
                    lines = [{"line": line} for line in STOPS]
                    source = {"path": str(folder / "net.py")}
                    send("setBreakpoints", source=source, breakpoints=lines)
                    send("configurationDone")
                case "stopped":
                    thread = body["threadId"]
                    send("stackTrace", threadId=thread)
                case "stackTrace":
                    send("evaluate", expression="self.got", frameId=body["stackFrames"][0]["id"])
                case "evaluate":
                    values.append(body.get("result"))
                    send("continue", threadId=thread)
                case "exited":
                    code = body["exitCode"]
                case "terminated":
                    send("disconnect")
                case "disconnect":
                    break
    return code, values


@pytest.mark.parametrize("name", ["twice", "pausing", "program"])
def test_a_replay_under_debugpy_stops_once_in_each_step(tmp_path, name):
    assert roamcheck("check", f"net.py:{name}").returncode == 1
    [trace] = tmp_path.glob("roamcheck-traces/*.jsonl")
    assert debugged(tmp_path, "replay", str(trace), f"--model=net.py:{name}") == (0, ["0", "1"])


def test_a_check_under_debugpy_passes(tmp_path):
    code, values = debugged(tmp_path, "check", "net.py:once")
    assert code == 0
    assert {*values} == {"0"}


def test_a_programs_thread_is_still_refused_under_debugpy(tmp_path):
    assert debugged(tmp_path, "check", "net.py:spawning_program") == (2, [])


def test_checks_keep_their_verdicts_after_sentry_has_started():
    script = """
import roamcheck, sentry_sdk
sentry_sdk.init(dsn="", auto_enabling_integrations=False)
print(*(int(roamcheck.check(f"net.py:{name}").exit_code) for name in ("once", "twice")))
roamcheck.check("net.py:spawning")
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert done.stdout == "0 1\n"
    assert "start_joinable_thread" in done.stderr


@pytest.fixture
def wrapped_threads(tmp_path, monkeypatch):
    path = tmp_path / "site-packages" / "monitor.py"
    path.parent.mkdir()
    path.write_text(WRAPPER)
    library = module_from_spec(spec_from_file_location("monitor", path))
    library.__loader__.exec_module(library)
    monkeypatch.setattr(threading.Thread, "start", library.wrapped_start)


def test_the_engines_threads_start_through_a_librarys_wrapper(wrapped_threads):
    workers = Workers(2)
    with contained(), workers.pool:
        assert workers.pool.submit(int, "7").result() == 7


def test_a_models_thread_is_refused_through_a_librarys_wrapper(wrapped_threads):
    with pytest.raises(ModelError, match="start_joinable_thread"):
        check("net.py:spawning")
