"""The command, Python, pytest, `sweep` and `report` give one answer."""

import json
import re
import shlex
import subprocess
import sys
from typing import NamedTuple

import pytest

import roamcheck as api
from roamcheck.checker.verdicts.ending import Word
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck as command
from support.endings import closing

pytest_plugins = ["pytester"]
pytestmark = pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")

MODELS = """
from roamcheck import Network, Node

LINE = {"a": ["b"], "b": ["a"]}


class Relay(Node):
    def __init__(self, near, echoes):
        self.near = sorted(near)
        self.echoes = echoes
        self.heard = 0

    def start(self):
        for other in self.near:
            self.send(other, "news")

    def receive(self, sender, message):
        self.heard += 1
        if self.echoes:
            self.send(sender, message)


class Stubbed(Relay):
    stubs = {"os.getpid": lambda: 1}


def informed(relay: Relay):
    return relay.heard == len(relay.near)


def silent(relay: Relay):
    return not relay.heard


def jammed(relay: Relay):
    return relay.heard > 5


def flood(graph, kind=Relay, echoes=False, **properties):
    nodes = {name: kind(graph[name], echoes) for name in graph}
    return Network(nodes, graph, **properties)


def clean(graph=LINE):
    return flood(graph, when_quiescent=[informed])


def violated(graph=LINE):
    return flood(graph, always=[silent])


def suspected(graph=LINE):
    return flood(graph, echoes=True, eventually_always=[informed])


def vacuous(graph=LINE):
    return flood(graph, leads_to=[(jammed, silent)])


def endless(graph=LINE):
    return flood(graph, echoes=True, when_quiescent=[informed])


def warned(graph=LINE):
    return flood(graph, Stubbed, when_quiescent=[informed])
"""
VARIANTS = """
from dataclasses import dataclass

from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.rules import Reaction, broadcast
from roamcheck.spec.state import Send


@dataclass(frozen=True)
class Ping:
    pass


def ping_self(i, z, m, rules):
    i, sends = alg4.on_mig(i, z, m, rules)
    return Reaction(i, (*sends, Send(i.me, m)))


def ping_others(i, z, m, rules):
    i, sends = alg4.on_mig(i, z, m, rules)
    return Reaction(i, (*sends, *broadcast(i, z, Ping())))


def echo(i, z, m, rules):
    return Reaction(i, (Send(z, m),))


warned = variant("mft-pubsub", replace={alg4.on_mig: ping_self})
endless = variant("mft-pubsub", replace={alg4.on_mig: ping_others}, handlers={Ping: echo})
"""


class Row(NamedTuple):
    verb: str
    model: str | None
    options: dict
    code: int

    def but(self, code, **options):
        return self._replace(options=self.options | options, code=code)

    def words(self, verb):
        names = {"examples": "seeds"}
        flags = (
            f"--{names.get(name, name).replace('_', '-')}={value}"
            for name, value in self.options.items()
        )
        return [verb, *filter(None, [self.model]), *flags]


def check(name, code, **options):
    return Row("check", f"floods.py:{name}", options, code)


def hunt(name, code, **options):
    return Row("hunt", f"floods.py:{name}", {"nodes": 2, **RUNS, **options}, code)


def brokers(protocol, code, **options):
    sizes = {"brokers": 2, "moves": 6, "kinds": "client-move", "readings": "amended"}
    return Row("hunt", None, {"protocol": protocol, **sizes, **RUNS, **options}, code)


RUNS = {"examples": 13, "strategy": "random"}
STRAY = brokers("pings.py:warned", 3, moves=3, world="ideal")
SCOPE = {"nodes": 2, "moves": 0}
BROKER_SCOPE = Row(
    "check", None, {"protocol": "mft-pubsub-r", "brokers": 1, "concurrent_moves": 1}, 0
)
TABLE = {
    "check-clean": check("clean", 0),
    "check-violated": check("violated", 1),
    "check-violated-despite-accept": check("violated", 1, accept="vacuous"),
    "check-vacuous": check("vacuous", 3),
    "check-vacuous-accepted": check("vacuous", 0, accept="vacuous"),
    "check-cut-off": check("clean", 3, max_states=2),
    "check-warned": check("warned", 3),
    "check-accepted": check("warned", 0, accept="unused-stub:os.getpid"),
    "check-other-subject": check("warned", 3, accept="unused-stub:os.getppid"),
    "scope-clean": check("clean", 0, **SCOPE),
    "scope-vacuous": check("vacuous", 3, **SCOPE),
    "scope-warned": check("warned", 3, **SCOPE),
    "scope-accepted": check("warned", 0, accept="unused-stub", **SCOPE),
    "brokers-scope-clean": BROKER_SCOPE,
    "brokers-scope-cut-off": BROKER_SCOPE.but(3, max_states=3),
    "hunt-clean": hunt("clean", 0),
    "hunt-violated": hunt("violated", 1),
    "hunt-suspected": hunt("suspected", 3, examples=1, steps=600),
    "hunt-vacuous": hunt("vacuous", 3),
    "hunt-cut-off": hunt("endless", 3, steps=30, examples=2),
    "hunt-warned": hunt("warned", 3),
    "hunt-accepted": hunt("warned", 0, accept="unused-stub:os.getpid"),
    "brokers-clean": brokers("mft-pubsub-r", 0),
    "brokers-cut-off": brokers("pings.py:endless", 3, moves=3, world="ideal", steps=60),
    "brokers-warned": STRAY,
    "brokers-accepted": STRAY.but(0, accept="undeliverable-message"),
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("gate")
    (folder / "floods.py").write_text(MODELS)
    (folder / "pings.py").write_text(VARIANTS)
    return folder


@pytest.fixture(autouse=True)
def in_folder(folder, monkeypatch):
    monkeypatch.chdir(folder)


def passes_in_pytest(fixture, row):
    try:
        fixture(row.model, **row.options).holds()
    except pytest.fail.Exception:
        return False
    return True


@pytest.mark.parametrize("name", TABLE)
def test_all_five_ways_agree(name, roamcheck, tmp_path):
    row = TABLE[name]
    done = command(*row.words(row.verb), "--workers=1")
    swept = command(*row.words("sweep"), "--master=none", "--out", tmp_path / "rows")
    reported = command("report", tmp_path / "rows", "--master=none")
    codes = {
        "command": done.returncode,
        "python": getattr(api, row.verb)(row.model, **row.options).exit_code,
        "sweep": swept.returncode,
        "report": reported.returncode,
    }
    assert codes == dict.fromkeys(codes, row.code), (done, swept)
    assert passes_in_pytest(roamcheck, row) == (row.code == 0)
    for each in (done, swept, reported):
        assert Word(closing(each.stdout).word).exit_code == row.code
    assert ("suspected.unfinished_run" in done.stdout) == ("suspected" in name)
    if row.verb == "hunt" and name.endswith("cut-off"):
        assert "[unfinished-run]" in done.stderr
    for output in (done.stdout, swept.stdout):
        assert ("\n  accepted  " in output) == name.endswith("accepted")
    if name == "hunt-warned":
        for each in (done, swept, reported):
            assert (each.stdout + each.stderr).count("[unused-stub]\n") == 1


def test_pytest_blames_no_property_for_the_warning_of_a_hunt(roamcheck):
    row = TABLE["hunt-warned"]
    with pytest.raises(pytest.fail.Exception) as failure:
        roamcheck(row.model, **row.options).holds()
    headline = str(failure.value).splitlines()[0]
    assert headline.endswith(": not passed: the hunt has left a doubt (unused-stub)")
    assert "informed" not in headline


@pytest.mark.slow
def test_real_spark_agrees_and_its_rows_can_be_judged_again(tmp_path):
    words = [*STRAY.words("sweep"), "--master=local[1]", "--out", tmp_path / "rows"]
    done = subprocess.run([sys.executable, "-m", "roamcheck", *words], capture_output=True)
    assert done.returncode == 3, done
    assert b"[undeliverable-message]" in done.stderr
    assert command("report", tmp_path / "rows", "--accept=undeliverable-message").returncode == 0


@pytest.mark.parametrize("name", [name for name in TABLE if name.endswith(("vacuous", "warned"))])
def test_the_advised_option_makes_the_gate_pass(name):
    words = [*TABLE[name].words(TABLE[name].verb), "--workers=1"]
    rest = command(*words).stdout.partition("accept what you know")[2]
    options = shlex.split(" ".join(re.findall(r"--accept .*", rest)))
    assert command(*words, *options).returncode == 0


def test_accept_is_not_advised_for_an_unfinished_search():
    assert "--accept" not in command(*check("warned", 3, max_states=2).words("check")).stdout


def test_json_and_python_carry_codes_and_subjects():
    done = command(*TABLE["check-accepted"].words("check"), "--accept=set-order", "--json=-")
    record = json.loads(done.stdout)
    assert (record["warning_codes"], record["warning_subjects"]) == (["unused-stub"], ["os.getpid"])
    assert record["accepted"] == ["unused-stub:os.getpid"]
    assert record["unused_accepts"] == ["set-order"]
    (warning,) = api.check("floods.py:warned").warnings
    assert (warning.code, warning.subject) == ("unused-stub", "os.getpid")


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ("unused_mvoe", "the nearest is unused-move"),
        ("failed-audit", "cannot accept"),
        ("unfinished-search", "cannot accept"),
        ("vacuous:", "name a subject"),
        ("vacuous,set-order", "separately"),
        (True, "got True"),
    ],
)
@pytest.mark.parametrize("verb", ["check", "hunt", "prove"])
def test_a_bad_entry_is_refused(verb, entry, problem):
    with pytest.raises(UsageError, match=problem):
        getattr(api, verb)("floods.py:clean", accept=entry)


@pytest.mark.parametrize("flags", [["-q"], [], ["-v"]])
def test_a_suite_accepts_warnings_and_a_test_adds_its_own(pytester, flags):
    pytester.makeini("[pytest]\nroamcheck_accept =\n  unused-stub\n  set-order")
    pytester.makepyfile(
        suite_floods=MODELS,
        test_suite="""
        def test_by_suite(roamcheck):
            roamcheck("suite_floods.py:warned", accept="finalizer").holds()

        def test_by_itself(roamcheck):
            roamcheck("suite_floods.py:vacuous", accept="vacuous").holds()

        def test_by_nobody(roamcheck):
            roamcheck("suite_floods.py:vacuous").holds()
        """,
    )
    pytester.chdir()
    result = pytester.runpytest("--roamcheck-strict", *flags)
    result.assert_outcomes(passed=2, failed=1)
    accepted = "roamcheck: accepted: unused-stub:os.getpid, vacuous:"
    assert (accepted in result.stdout.str()) == ("-v" in flags)
    result.stdout.fnmatch_lines_random(
        [
            "roamcheck: note: set-order is accepted, but *",
            "*test_by_suite: note: finalizer is accepted, but *",
            "*accept=*'vacuous:*",
        ]
    )
