"""`breakpoint()` stops under `replay`, once for each time that the trace passes it."""

import json
import os
import pty
import re
import subprocess
import sys
import time
from contextlib import suppress

import pytest

from support.commands import briefly, roamcheck

PROGRAM = """
import asyncio, time
from roamcheck import Network, Program

LIMIT = 0

def following(number):
    return number + 1

class Server(Program):
    def __init__(self):
        self.count = 0
    async def serve(self, reader, writer):
        global LIMIT
        LIMIT = 7
        await reader.readline()
        with open("journal", "a") as file:
            file.write("x")
        seen, now = self.count, time.time()
        breakpoint()
        seen = following(seen)
        await asyncio.sleep(0.1)
        self.count = seen
        writer.write(b"ok\\n")
    async def main(self):
        await asyncio.start_server(self.serve, port=80)

class Client(Program):
    done = False
    async def main(self):
        reader, writer = await asyncio.open_connection("server", 80)
        writer.write(b"x\\n")
        await reader.readline()
        self.done = True

def counted(server, a, b):
    return not (a.done and b.done) or server.count == 2

def model():
    nodes = {"server": Server(), "a": Client(), "b": Client()}
    return Network(nodes, transport="tcp", always=[counted])
"""
CLASSES = """
from roamcheck import Network, Node

class Dice(Node):
    def __init__(self):
        self.total = 0
    def start(self):
        self.set_timer("roll", 1)
    def timeout(self, name):
        eyes = self.choose([1, 2, 3, 4, 5, 6])
        breakpoint()
        self.total += eyes
        if self.total < 12:
            self.set_timer("roll", 1)

def counted(dice):
    return dice.total < 12

def model():
    return Network({"dice": Dice()}, always=[counted])
"""
REPLAY = ("replay", "roamcheck-traces/model.counted.jsonl", "--model", "model.py")


@pytest.fixture(autouse=True)
def default_debugger(monkeypatch):
    monkeypatch.delenv("PYTHONBREAKPOINT", raising=False)


def checked(folder, source):
    (folder / "model.py").write_text(source)
    result = roamcheck("check", "model.py", "--first", cwd=folder)
    assert result.returncode == 1
    assert "(Pdb)" not in result.stdout + result.stderr
    return folder


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return checked(tmp_path_factory.mktemp("program"), PROGRAM)


def debugged(folder, *commands, options=()):
    result = roamcheck(*REPLAY, *options, cwd=folder, feed="".join(f"{c}\n" for c in commands))
    assert (result.returncode, result.stderr) == (0, "")
    return result.stdout


def stops(output):
    """Return the function of each stop."""
    return re.findall(r"> .*\.py\(\d+\)(\w+)\(\)", output)


def test_a_program_stops_once_for_each_pass(program):
    printing = "p seen, LIMIT, now > 0, open('journal').read()"
    output = debugged(
        program, printing, "p now", "p time.sleep(0), asyncio.run(0)", "c", printing, "c", "c"
    )
    assert stops(output) == ["serve", "serve"]
    assert "(0, 7, True, 'x')" in output
    assert "(0, 7, True, 'xx')" in output
    assert not (program / "journal").exists()


def test_stepping_stays_in_the_users_code_and_passes_an_await(program):
    output = debugged(program, "c", "s", "s", "bt", "r", *["n"] * 5, *["s"] * 9, "q")
    assert "-> return number + 1" in output
    assert "-> self.count = seen" in output
    frames = [line for line in output.splitlines() if ".py(" in line]
    assert all("model.py(" in line for line in frames)


@pytest.mark.slow
@pytest.mark.parametrize("commands", [["q", "p 6 * 7"], []])
def test_quitting_or_the_end_of_the_input_ends_cleanly(program, commands):
    output = debugged(program, *commands)
    assert stops(output) == ["serve"]
    assert "(Pdb) 42" not in output
    assert sys.gettrace() is None
    assert sys.breakpointhook is sys.__breakpointhook__


@pytest.mark.slow
def test_pythonbreakpoint_is_honoured(program, monkeypatch):
    monkeypatch.setenv("PYTHONBREAKPOINT", "0")
    assert "(Pdb)" not in debugged(program)
    monkeypatch.setenv("PYTHONBREAKPOINT", "traceback.print_stack")
    assert roamcheck(*REPLAY, cwd=program).stderr.count('model.py", line 20, in serve\n') == 2
    monkeypatch.setenv("PYTHONBREAKPOINT", "no_such.debugger")
    assert roamcheck(*REPLAY, cwd=program).returncode == 2


def test_the_prompt_stays_out_of_json(program):
    result = roamcheck(*REPLAY, "--json", "-", cwd=program, feed="c\nc\n")
    assert all(map(json.loads, result.stdout.splitlines()))
    assert result.stderr.count("(Pdb)") == 2


def test_a_class_node_stops_only_with_the_choices_of_the_trace(tmp_path):
    checked(tmp_path, CLASSES)
    commands = ["p self.total, eyes", "c"] * 3
    output = debugged(tmp_path, *commands)
    assert [line for line in output.splitlines() if line.startswith("(Pdb) (")] == [
        "(Pdb) (0, 6)",
        "(Pdb) (6, 6)",
    ]
    assert stops(debugged(tmp_path, *commands, options=["--step", "2"])) == ["timeout"]


@pytest.mark.parametrize("command", ["check", "hunt"])
def test_a_search_skips_a_breakpoint_and_says_so(tmp_path, command):
    (tmp_path / f"{command}ed.py").write_text(CLASSES)
    result = roamcheck(*briefly([command, f"{command}ed.py"]), cwd=tmp_path)
    assert result.returncode == 1
    assert result.stderr.count(f"breakpoint() at {command}ed.py:11 is skipped") == 1


@pytest.mark.slow
def test_waiting_at_a_terminal_is_no_timeout(program):
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "roamcheck", *REPLAY]
    environment = os.environ | {"ROAMCHECK_HANDLER_TIMEOUT": "1"}
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
    with subprocess.Popen(command, cwd=program, env=environment, **streams) as process:
        os.close(theirs)
        output = b""
        while b"(Pdb)" not in output:
            output += os.read(ours, 4096)
        time.sleep(2.5)
        os.write(ours, b"n\nc\nc\nc\n")
        with suppress(OSError):  # the other end has closed
            while data := os.read(ours, 4096):
                output += data
    os.close(ours)
    assert process.returncode == 0
    assert stops(output.decode()) == ["serve"] * 3  # two passes, and one `n`
    assert b"roamcheck: " not in output
