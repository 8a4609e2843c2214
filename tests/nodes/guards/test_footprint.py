"""What a check needs from the interpreter, and what it leaves changed there."""

import os
import subprocess
import sys

import pytest

NO_CTYPES = 'import sys\nsys.modules["_ctypes"] = None  # as in a Python without libffi\n'
# It fails the process on a new audit hook, in workers too, or if `set` has changed by the end.
NO_SURGERY = """
import atexit, os, sys
def end(reason):
    print(reason, flush=True)
    os._exit(99)
sys.addaudithook(lambda event, _: event == "sys.addaudithook" and end("an audit hook was added"))
from roamcheck.nodes.guards import interception
interception.listen_to_events = lambda *_: end("an audit hook was added in C")
from roamcheck.nodes.values import set_slots
atexit.register(lambda: set_slots.install.cache_info().currsize and end("set was changed"))
"""
COMMAND = "import runpy\nrunpy.run_module('roamcheck', run_name='__main__')"
PAPERS = """
import roamcheck
from roamcheck.spec.protocols import KNOWN_PROTOCOLS

result = roamcheck.check("client-then-broker", properties="delivered", workers=1, seconds=600)
assert result["delivered"].failed
print(result["delivered"].trace)
for name in sorted({*KNOWN_PROTOCOLS} - {"none"}):
    print(roamcheck.hunt(protocol=name, brokers=3, examples=2, workers=1).ok)
assert roamcheck.check("client-then-broker", readings="amended", workers=1).stats.states
cut = roamcheck.start("figure-1a", world="ideal").step("link-down(b3-b1, b3-loses)")
cut.step("migrate(b3, b2, b3-joins)").settle().assert_holds()
"""
MODELS = {
    "class": "class Idle(roamcheck.Node):\n    def start(self): pass",
    "frozen": "@dataclass(frozen=True)\nclass Idle:\n    def start(self): pass",
    "program": "class Idle(roamcheck.Program):\n    async def main(self): pass",
}
MODEL = """
from dataclasses import dataclass
import roamcheck
{}
def is_fine(a): return True
def network(): return roamcheck.Network({{"a": Idle()}}, always=[is_fine])
"""
LEFTOVERS = """
import asyncio, gc, os, signal, socket, sqlite3, ssl, sys, threading, time
import roamcheck

def attributes():
    found = {}
    for name in names:
        for key, value in [*vars(sys.modules[name]).items()]:
            if type(value).__name__ not in ("module", "lazy_import"):
                found[f"{name}.{key}"] = value
            if isinstance(value, type) and value.__module__.lstrip("_") == name:
                for base in reversed(value.__mro__):
                    found |= {f"{name}.{key}.{a}": b for a, b in vars(base).items()}
    return found

def settings():
    handlers = [signal.getsignal(number) for number in signal.valid_signals()]
    lists = [[*each] for each in (sys.meta_path, sys.path, gc.callbacks, os.environ.items())]
    return handlers, lists, gc.get_threshold(), sys.gettrace(), sys.getprofile()

names = [name for name in sys.modules if name.partition(".")[0] in sys.stdlib_module_names]
before, former = attributes(), settings()
assert roamcheck.check("model.py", workers=1, accept=["blind-property", "idle-network"]).ok
assert settings() == former
after = attributes()
for key, value in sorted(after.items()):
    # The standard library adds some of its own names on first use.
    is_watched = key in before or str(getattr(value, "__module__", "")).startswith("roamcheck")
    if is_watched and callable(value) and value is not before.get(key):
        print(key)
"""


def run(folder, script, *arguments):
    return subprocess.run(
        [sys.executable, "-c", script, *arguments],
        cwd=folder,
        env={**os.environ, "PYTHONHASHSEED": "0"},  # or else the command would restart itself
        capture_output=True,
        text=True,
        timeout=300,
    )


def test_the_papers_protocols_give_the_same_clues_without_ctypes(tmp_path):
    bare = run(tmp_path, NO_CTYPES + NO_SURGERY + PAPERS)
    assert bare.returncode == 0, bare.stdout + bare.stderr
    assert bare.stdout == run(tmp_path, NO_SURGERY + PAPERS).stdout


@pytest.mark.parametrize(
    "command",
    [
        "check client-then-broker --engine tabled --workers 2",
        "check --brokers 2 --concurrent-moves 1 --first --workers 1",
        "hunt --brokers 4 --seeds 30 --workers 2",
    ],
)
def test_the_commands_find_and_replay_a_papers_failure_without_ctypes(tmp_path, command):
    script = NO_CTYPES + NO_SURGERY + COMMAND
    found = run(tmp_path, script, *command.split())
    assert (found.returncode, "FAILED" in found.stdout) == (1, True), found.stdout + found.stderr
    replayed = run(tmp_path, script, "replay", min(tmp_path.glob("roamcheck-traces/**/*.jsonl")))
    assert replayed.returncode == 0, replayed.stdout + replayed.stderr


def test_a_sweep_of_a_papers_protocol_needs_no_ctypes(tmp_path):
    pytest.importorskip("pyarrow")
    command = "sweep --brokers 3 --seeds 4 --master none --workers 1 --out runs.d"
    done = run(tmp_path, NO_CTYPES + NO_SURGERY + COMMAND, *command.split())
    assert "FAILED" in done.stdout, done.stdout + done.stderr
    assert done.returncode != 99, done.stdout


def test_pytest_checks_a_papers_protocol_without_ctypes(tmp_path):
    (tmp_path / "test_it.py").write_text(f"def test_it():\n    exec({PAPERS!r}, {{}})")
    done = run(tmp_path, NO_CTYPES + NO_SURGERY + "import pytest\nsys.exit(pytest.main([]))")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("kind", MODELS)
def test_a_users_model_is_refused_in_one_line_without_ctypes(tmp_path, kind):
    (tmp_path / "model.py").write_text(MODEL.format(MODELS[kind]))
    done = run(tmp_path, NO_CTYPES + COMMAND, "check", "model.py")
    assert done.returncode == 2
    assert "has no ctypes" in done.stderr
    assert len(done.stderr.splitlines()) == 1
    script = "import roamcheck, model\nroamcheck.check(model.network())"
    last_line = run(tmp_path, NO_CTYPES + script).stderr.splitlines()[-1]
    assert "EngineSetupError: this Python has no ctypes" in last_line


def test_a_variant_is_refused_in_one_line_without_ctypes(tmp_path):
    run(tmp_path, COMMAND, "init", "--variant", "alg6", "mine.py")
    done = run(tmp_path, NO_CTYPES + COMMAND, "hunt", "mine.py", "--workers", "1")
    assert done.returncode == 2
    assert "has no ctypes" in done.stderr


def test_enumeration_says_that_z3_needs_ctypes(tmp_path):
    pytest.importorskip("z3")
    done = run(tmp_path, NO_CTYPES + COMMAND, "check", "--enumerate", "--brokers", "2")
    assert done.returncode == 2
    assert "has no ctypes" in done.stderr


@pytest.mark.parametrize("kind", ["class", "program"])
def test_only_the_documented_attributes_stay_changed(tmp_path, kind):
    """Keep this in step with the list in docs/internals/cpython.md."""
    (tmp_path / "model.py").write_text(MODEL.format(MODELS[kind]))
    done = run(tmp_path, LEFTOVERS)
    assert (done.returncode, done.stdout.split()) == (0, []), done.stderr
