"""When the audit runs, what it reports, and the differences that it must overlook."""

import json
from dataclasses import dataclass, replace

import pytest

from roamcheck import LATER, Crash, Inject, Network, Node, Restart, UsageError, check
from roamcheck.checker.core.audit.lockstep import Lockstep
from roamcheck.checker.engines.memoized import memo_tables, predicate_memo
from roamcheck.checker.loader import load
from support.commands import roamcheck as command
from support.endings import COMMAND


@dataclass(frozen=True)
class Counter:
    count: int = 0

    def receive(self, sender, message):
        return replace(self, count=self.count + 1)


def is_small(n):
    return n.count < 2


def is_natural(n):
    return n.count >= 0


def is_two(n):
    return n.count == 2


def fails_at_once(n):
    return False


def counter(**options):
    return Network({"n": Counter()}, moves=[[Inject("n", 1), Inject("n", 2)]], **options)


@pytest.fixture
def blind_search(monkeypatch):
    """Make the search evaluate each property in its first state only."""
    monkeypatch.setattr(predicate_memo.ValueClasses, "__missing__", lambda *_: 0)


def test_a_holds_is_audited_in_one_line(engine):
    result = check(counter(always=[is_natural]), engine=engine)
    assert result.ok
    assert "audit: 44 steps rerun on live objects agree with the search" in result.footer()
    expected = {"steps": 44, "live_objects": True, "interrupted": False, "disagreement": None}
    assert result.to_json()["audit"] == expected


def test_the_budget_can_be_set():
    assert check(counter(), audit=7).audit.steps == 7
    assert check(counter(), audit=0).to_json()["audit"] is None
    with pytest.raises(UsageError, match="audit must be an integer of at least 0"):
        check(counter(), audit=-1)


def test_there_is_no_audit_if_nothing_holds():
    assert check(counter(always=[is_small])).audit is None
    assert check(counter(always=[is_natural]), max_states=1).audit is None


def test_a_disagreement_prints_the_execution_and_what_differed(blind_search):
    result = check(counter(always=[is_small, is_natural], sometimes=[is_two]))
    assert result.exit_code == 3
    assert {result[name].status for name in (*result, "no_exception")} == {"unknown"}
    assert result.audit.lines()[:-1] == [
        "audit: an execution on live objects disagrees with the search",
        "   0  start",
        "   1  tell(n, 1): n.receive(None, 1)",
        "   2  tell(n, 2): n.receive(None, 2)",
        "  differs:   is_small",
        "  executed:  false",
        "  searched:  true",
    ]
    with pytest.raises(AssertionError, match="differs:   is_small"):
        result.assert_holds()


def test_a_disagreement_leaves_violations_as_they_are(blind_search):
    result = check(counter(always=[is_small, fails_at_once]))
    assert result.exit_code == 1
    assert result["fails_at_once"].trace is not None
    assert result["is_small"].status == "unknown"


def test_the_command_exits_with_3_and_fits_80_columns(blind_search, tmp_path, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    model = tmp_path / "model.py"
    model.write_text(
        "from roamcheck import Network, Node, Inject\n"
        "class N(Node):\n"
        "    def __init__(self): self.log = []\n"
        "    def receive(self, sender, message): self.log.append(message)\n"
        "def is_empty(n): return not n.log\n"
        "def network():\n"
        "    return Network({'n': N()}, moves=[Inject('n', 'long ' * 90)], always=[is_empty])\n"
    )
    report = tmp_path / "report.json"
    run = command("check", str(model), "--json", str(report), "--traces", str(tmp_path))
    assert run.returncode == 3
    assert (
        max(map(len, COMMAND.sub("", run.stdout[run.stdout.index("an execution") :]).splitlines()))
        <= 80
    )
    assert json.loads(report.read_text())["audit"]["disagreement"]["subject"] == "is_empty"


def test_ctrl_c_in_the_audit_keeps_the_result(monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(Lockstep, "execute", interrupt)
    result = check(counter(always=[is_small, is_natural]))
    assert result.stats.interrupted
    assert result["is_small"].trace is not None
    assert result["is_natural"].ok
    assert result.audit.lines() == [
        "audit: 0 steps rerun on live objects agree with the search; interrupted"
    ]


def test_a_scenario_is_audited_against_the_tables_of_its_search(monkeypatch):
    system = load("broker-migration")
    assert check(system, audit=30).audit.lines() == [
        "audit: 30 steps rerun without memo tables agree with the search"
    ]
    assert check(system, engine="reference", max_states=10**6).audit is None
    append = memo_tables.MemoTables.append
    monkeypatch.setattr(
        memo_tables.MemoTables,
        "append",
        lambda tables, slot, items, value_id: append(tables, slot, items[:0], value_id),
    )
    assert check(system).audit.disagreement is not None


class Token:
    """Hashed by its address, so the order of a set of tokens differs between copies."""

    def __init__(self, number):
        self.number = number


class Picky(Node):
    """Has all that may rightly differ between a live node and a thawed one."""

    def __init__(self):
        self.tokens = {Token(number) for number in range(3)}
        self.seen = {}
        self.count = 0

    def receive(self, sender, message):
        self.seen[message] = next(iter(self.tokens)).number
        self.count += 1
        if message == "late" and (self.count == 1 or self.choose([True, False])):
            return LATER
        return None


class Generating(Node):
    ignore = ("calls",)

    def __init__(self):
        self.numbers = (number for number in range(9))
        self.calls = []
        self.count = 0

    def receive(self, sender, message):
        self.calls.append(message)
        self.count = next(self.numbers)
        return LATER if message == "late" and self.count == 0 else None


class Follower(Node):
    count = 0

    def receive(self, sender, message):
        self.__class__ = Leader


class Leader(Follower):
    count = 1


def changes_its_argument(n):
    n.count += 100
    return True


@pytest.mark.parametrize("kind", [Picky, Generating, Follower])
@pytest.mark.parametrize("invariant", [is_natural, changes_its_argument])
def test_legitimate_differences_raise_no_alarm(kind, invariant):
    moves = [Inject("n", "a"), Inject("n", "b"), Inject("n", "late"), [Crash("n"), Restart("n")]]
    network = Network({"n": kind()}, moves=moves, always=[invariant])
    result = check(network, audit=60, accept="property-state:changes_its_argument")
    assert result.ok, result
    assert result.audit.steps > 20


class Retired(Node):
    count = 9


class Worker(Node):
    count = 0

    def receive(self, sender, message):
        self.__class__ = Retired


def test_a_class_parameter_keeps_a_node_that_has_left_the_class():
    def is_young(worker: Worker):
        return worker.count < 9

    network = Network({"n": Worker()}, moves=[Inject("n", "retire")], constraint=is_young)
    result = check(network, accept="tight-bound")
    assert result.ok, result
    assert result.stats.states == 1


class Raising(Node):
    count = 0

    def receive(self, sender, message):
        assert message != "bad"


def test_an_exception_that_the_search_has_reported_is_no_disagreement():
    moves = [Inject("n", "good"), Inject("n", "bad")]
    result = check(Network({"n": Raising()}, moves=moves, always=[is_natural]))
    assert result["no_exception"].failed
    assert result["is_natural"].ok
    assert result.audit.disagreement is None
