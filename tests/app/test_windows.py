"""The main job on Windows. Elsewhere, the same commands run without what Windows lacks."""

import csv
import io
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck.checker.support import forks, windows
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.barrier import Block, refuse_early_references
from support.commands import roamcheck

ROOT = Path(__file__).parents[2]
WITHOUT_POSIX = """
import asyncio  # it calls os.sysconf if sockets have sendmsg, which cannot be deleted
import os, signal, sys
for name in "confstr confstr_names fork register_at_fork getuid sysconf waitid O_TMPFILE".split():
    vars(os).pop(name, None)
for name in "SIGALRM SIGHUP SIGKILL SIGURG alarm pthread_kill setitimer".split():
    delattr(signal, name)
sys.modules.update(dict.fromkeys(["fcntl", "resource", "roamcheck.native.extension"]))
"""
NO_BROWSER = "import webbrowser; webbrowser.open = print\n"
FOREIGN_TEXT = """
from roamcheck import Network, Node, Inject
class Inbox(Node):
    def __init__(self): self.got = ""
    def receive(self, sender, message): self.got = message
def empty(n): return not n.got
def model(): return Network({"n": Inbox()}, moves=[Inject("n", "é→東😀")], always=[empty])
"""


@pytest.fixture
def folder(tmp_path):
    path = tmp_path / "José's models"
    path.mkdir()
    return path


@pytest.fixture
def run(tmp_path, folder):
    """Return a function that runs a program, asserts its exit code, and returns its output."""
    customization = NO_BROWSER if windows.IS_WINDOWS else WITHOUT_POSIX + NO_BROWSER
    (tmp_path / "sitecustomize.py").write_text(customization)
    environment = {**os.environ, "PYTHONPATH": str(tmp_path), "PYTHONIOENCODING": "cp1252"}
    environment.pop("PYTHONHASHSEED", None)

    def run(code, program, *arguments):
        script = shutil.which(program) if windows.IS_WINDOWS else None
        start = [script] if script else [sys.executable, "-m", program]
        done = subprocess.run(
            [*start, *arguments],
            cwd=folder,
            env=environment,
            input="",
            capture_output=True,
            encoding="cp1252",
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    return run


VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

def is_closer(broker, subscriber, hops, listed_hops, rules):
    return listed_hops <= broker.stamp(subscriber).h

protocol = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
"""
GATE = """
def test_no_regressions(roamcheck):
    roamcheck(
        protocol="mine.py", brokers="2-32", regressions=True, first=True
    ).no_regressions()
"""


class TestCommands:
    def test_the_starter_model_is_checked(self, run):
        run(0, "roamcheck", "init")
        run(0, "roamcheck", "check", "protocol.py", "--strict", "--debug")

    @pytest.mark.slow
    def test_a_variant_goes_from_its_hunt_to_its_gate(self, run, folder):
        (folder / "mine.py").write_text(VARIANT)
        (folder / "test_mine.py").write_text(GATE)
        run(1, "roamcheck", "hunt", "--protocol", "mine.py", "--regressions", "--first")
        pattern = "roamcheck-traces/*+mine.jsonl"
        trace = pattern if windows.IS_WINDOWS else next(folder.glob(pattern))
        run(0, "roamcheck", "replay", trace, "--protocol", "mine.py", "--open")
        assert any(folder.glob("roamcheck-traces/*.html"))
        assert "no-routing-loop" in run(1, "pytest", "test_mine.py")

    @pytest.mark.slow
    def test_a_sweep_is_reported(self, run, folder):
        run(1, "roamcheck", "sweep", "client-then-broker", "--master", "none", "--out", "swept")
        run(1, "roamcheck", "report", "swept", "--html", "report.html")
        assert (folder / "report.html").exists()

    def test_text_survives_a_pipe_and_a_trace_is_portable(self, run, folder):
        (folder / "m.py").write_text(FOREIGN_TEXT, encoding="utf-8")
        output = run(1, "roamcheck", "check", "m.py", "--json", "-", "--traces", "traces")
        assert "é→東😀" in str(json.loads(output))
        (trace,) = folder.glob("traces/*.jsonl")
        assert b"\r" not in trace.read_bytes()
        assert b'"hash_seed": "0"' in trace.read_bytes()
        assert "é\\u2192\\u6771" in run(0, "roamcheck", "replay", trace, "--model", "m.py")


@pytest.mark.parametrize(
    "command",
    [
        "run client-then-broker",
        "serve client-then-broker b1 --peers peers.toml",
        "sweep client-then-broker --out swept",
        "check client-then-broker --engine spark",
        "check program.py",
        "hunt program.py",
        "check program.py --deviations 1",
    ],
)
def test_what_does_not_work_is_refused(command, folder, monkeypatch):
    monkeypatch.setattr(windows, "IS_WINDOWS", True)
    (folder / "program.py").write_text(
        "from roamcheck import *\nclass P(Program):\n    async def main(self): pass\n"
        "def model(): return Network({'p': P()})"
    )
    done = roamcheck(*command.split(), cwd=folder)
    assert done.returncode == 2
    (line,) = done.stderr.splitlines()
    assert "WSL" in line


def test_a_sweep_does_not_fork_where_that_is_unsafe(folder, monkeypatch):
    monkeypatch.setattr(forks, "IS_FORK_SAFE", False)
    monkeypatch.delattr(forks.ForkedFunction, "start")
    model = ROOT / "examples/two_phase_commit.py"
    done = roamcheck("sweep", model, "--master", "none", "--out", "swept", cwd=folder)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(
    ("word", "quoted"),
    [
        (r"C:\traces\a+mine.jsonl", r"C:\traces\a+mine.jsonl"),
        ("--set=n=1.5", "--set=n=1.5"),
        ("José's $HOME", "'José''s $HOME'"),
        ("a\u2019b", "'a\u2019\u2019b'"),
        *((word, f"'{word}'") for word in ("a,b", "@a", "-a.b", "a;b", "#a", "{a}")),
    ],
)
def test_a_word_is_quoted_for_powershell(word, quoted):
    assert windows.powershell_word(word) == quoted


def test_a_kept_write_is_refused_only_if_it_could_do_harm(folder):
    with (folder / "rows.csv").open("w") as file:
        refuse_early_references(Block([]), [file, csv.writer(io.StringIO())])
        refuse_early_references(Block(["open"]), [csv.writer(file)])
        with pytest.raises(ModelError):
            refuse_early_references(Block([]), [csv.writer(file)])


def test_powershell_calls_a_quoted_program(monkeypatch):
    monkeypatch.setattr(windows, "IS_WINDOWS", True)
    command = windows.program_command([r"C:\My Python\python.exe", "-V"], PYTHONPATH="src")
    assert command == r"$env:PYTHONPATH='src'; & 'C:\My Python\python.exe' -V"


def test_only_a_star_that_matches_is_expanded(folder, monkeypatch):
    monkeypatch.chdir(folder)
    (folder / "a[1].jsonl").touch()
    assert windows.expand_wildcards(["a[1]*", "n=2*3", "~"]) == ["a[1].jsonl", "n=2*3", "~"]
