"""`pytest.fail` and a failing `pytest.raises` in a model are failed assertions."""

import re

import pytest

from roamcheck import check
from support.commands import roamcheck

NETWORK = """
import asyncio
from dataclasses import dataclass

import pytest

from roamcheck import Change, Inject, Network, Node, Program

class Server(Node):
    def __init__(self):
        self.paid = 0

    def receive(self, sender, message):
        self.paid += 1

class Strict(Server):
    def receive(self, sender, message):
        self.paid += 1
        if self.paid > 1:
            FAIL

@dataclass(frozen=True)
class Frozen:
    paid: int = 0

    def receive(self, sender, message):
        if self.paid:
            FAIL
        return Frozen(1)

class Main(Program):
    async def main(self):
        await asyncio.sleep(1)
        self.work()

    def work(self):
        if True:
            FAIL

class Task(Main):
    async def main(self):
        await asyncio.gather(super().main(), return_exceptions=True)

class Job(Main):
    async def main(self):
        await asyncio.gather(asyncio.to_thread(self.work), return_exceptions=True)

def pays_once(server):
    if True:
        if server.paid > 1:
            FAIL

def unpaid(server):
    if True:
        if server.paid:
            FAIL

def walk(environment):
    if True:
        if environment:
            FAIL
    return Change(environment=1)

def paying(server, **keywords):
    return Network({"server": server}, moves=[[Inject("server", "pay")] * 2], **keywords)

def handler(): return paying(Strict())
def frozen(): return paying(Frozen())
def invariant(): return paying(Server(), always=[pays_once])
def liveness(): return paying(Server(), eventually_always=[pays_once])
def trigger(): return paying(Server(), leads_to=[(unpaid, lambda server: server.paid == 5)])
def constraint(): return paying(Server(), constraint=lambda server: not pays_once(server))
def move(): return paying(Server(), may=[walk], at_most=2, environment=0)
def program(): return Network({"p": Main()})
def task(): return Network({"p": Task()})
def job(): return Network({"p": Job()})
"""
VARIANT = """
import pytest

from roamcheck import variant
from roamcheck.spec.algorithms import clients

def attach(s, b, rules, anew=False):
    if True:
        if True:
            FAIL

def never(net):
    if True:
        if True:
            FAIL

handler = variant("mft-pubsub-r", replace={clients.attach: attach})
invariant = variant("mft-pubsub-r", always=[never])
"""
ASSERT = 'raise AssertionError("paid twice")'
FAIL = 'pytest.fail("paid twice")'
RAISES = "with pytest.raises(KeyError): pass"
HUNT = "--seeds=5", "--workers=1"
COMMANDS = [
    *(("check", f"net.py:{name}") for name in re.findall(r"def (\w+)\(\):", NETWORK)),
    *(("hunt", f"net.py:{name}", *HUNT) for name in ("handler", "invariant", "move")),
    *(("simulate", f"net.py:{name}") for name in ("handler", "invariant")),
    ("check", "hunt-lost-control", "--protocol=mine.py:handler"),
    ("check", "hunt-lost-control", "--protocol=mine.py:invariant"),
    ("hunt", "--protocol=mine.py:handler", *HUNT),
]


def write(folder, statement):
    folder.mkdir(exist_ok=True)
    (folder / "net.py").write_text(NETWORK.replace("FAIL", statement))
    (folder / "mine.py").write_text(VARIANT.replace("FAIL", statement))


def outcome(folder, statement, command):
    """Return a command's exit code, the lines that it blames, and the traces that it saves."""
    write(folder, statement)
    done = roamcheck(*command, cwd=folder)
    output = done.stdout + done.stderr
    assert "outcomes.py" not in output
    assert statement != FAIL or "paid twice" in output or command[1] == "net.py:trigger"
    traces = [path.name for path in folder.glob("roamcheck-traces/*.jsonl")]
    return done.returncode, {*re.findall(r"(?:--> |/)\w+\.py:\d+", output)}, len(traces)


@pytest.mark.parametrize("command", COMMANDS, ids=" ".join)
def test_a_pytest_failure_ends_as_an_assertion_does(tmp_path, command):
    expected = outcome(tmp_path / "assert", ASSERT, command)
    assert expected[0] != 0
    assert outcome(tmp_path / "fail", FAIL, command) == expected
    if command[0] == "check":
        assert outcome(tmp_path / "raises", RAISES, command) == expected


@pytest.mark.parametrize("name", ["handler", "invariant", "job"])
def test_the_trace_replays(tmp_path, name):
    write(tmp_path, FAIL)
    assert roamcheck("check", f"net.py:{name}", cwd=tmp_path).returncode == 1
    [trace] = tmp_path.glob("roamcheck-traces/*.jsonl")
    done = roamcheck("replay", trace, f"--model=net.py:{name}", cwd=tmp_path)
    assert done.returncode == 0
    assert "paid twice" in done.stdout


@pytest.mark.parametrize("name", ["handler", "invariant", "move", "task", "job"])
@pytest.mark.parametrize("ending", ["skip", "xfail"])
def test_other_outcomes_interrupt_the_check(tmp_path, name, ending):
    write(tmp_path, f"assert pytest.{ending}('not today')")
    with pytest.raises(getattr(pytest, ending).Exception, match="not today"):
        check(f"{tmp_path}/net.py:{name}")
