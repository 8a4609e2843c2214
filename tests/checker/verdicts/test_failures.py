"""An exception in a handler is a counterexample; misuse of the interface is an error."""

import asyncio
import builtins
import sys
from dataclasses import dataclass, replace

import pytest

from roamcheck import (
    Crash,
    Inject,
    LinkDown,
    ModelError,
    Network,
    Node,
    ReplayMismatch,
    Restart,
    check,
    replay,
    simulate,
)
from roamcheck.checker.engines import auto
from support.sampling import search


@dataclass(frozen=True)
class Faulty:
    handler: str = ""
    error: str = "ValueError"
    count: int = 0

    def fail_in(self, handler):
        if handler == self.handler:
            raise getattr(builtins, self.error)("planted")

    def start(self):
        self.fail_in("start")

    def receive(self, sender, message):
        yield replace(self, count=1)
        self.fail_in("receive")

    def timers(self):
        self.fail_in("timers" if self.count else None)
        return {"tick": 1} if self.count == 1 else {}

    def timeout(self, name):
        self.fail_in("timeout")
        return replace(self, count=2)

    def link_down(self, other):
        self.fail_in("link_down")

    def restart(self):
        self.fail_in("restart")

    def arrived(self, sender, to, message):
        self.fail_in("arrived")


def small(a):
    assert a.count < 3


def network(handler, error=ValueError):
    moves = [Inject("a", "go"), LinkDown("a", "b"), [Crash("a"), Restart("a")]]
    return Network(
        {"a": Faulty(handler, error.__name__), "b": Faulty()}, moves=moves, always=[small]
    )


LENGTHS = {
    "start": 1,
    "receive": 1,
    "timers": 2,
    "timeout": 2,
    "link_down": 1,
    "restart": 2,
    "arrived": 1,
}


@pytest.mark.parametrize("engine", ["reference", "memoized", "compiled"])
@pytest.mark.parametrize("handler", LENGTHS)
def test_handler_exception_gives_a_shortest_trace_that_replays(
    handler, engine, monkeypatch, tmp_path
):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 0 if engine == "compiled" else 10**9)
    result = check(network(handler), engine=engine if engine == "reference" else "tabled")
    trace = result["no_exception"].trace
    assert (result.exit_code, trace.length) == (1, LENGTHS[handler])
    assert result[small].status == "unknown"
    assert isinstance(result.failure.error, ValueError)
    assert f"in {handler}: self.fail_in" in str(trace)
    trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", network(handler)).violation == trace.violation


@pytest.mark.parametrize(
    "error", [AssertionError, SystemExit, TypeError, RecursionError, StopIteration]
)
@pytest.mark.parametrize(
    "function", [check, lambda n: search(n, examples=30), lambda n: simulate(n, runs=20)]
)
def test_check_search_and_simulate_report_any_handler_exception_as_a_violation(function, error):
    result = function(network("timeout", error))
    assert result.exit_code == 1
    assert str(result.traces["no_exception"].violation) == f"{error.__name__}: planted"
    assert result.traces["no_exception"].length == 2


def test_builtin_no_exception_property_is_listed_only_when_violated():
    result = check(network("")).assert_holds("no_exception", small)
    assert list(result) == ["small"]


def test_handler_exception_fails_a_pytest_assertion_that_an_invariant_holds(roamcheck):
    with pytest.raises(pytest.fail.Exception, match="no_exception is violated"):
        roamcheck(network("timeout")).holds("small")


def test_trace_stops_replaying_once_the_exception_is_fixed(monkeypatch, tmp_path):
    check(network("timeout")).failure.trace.save(tmp_path / "trace.jsonl")
    monkeypatch.setattr(Faulty, "fail_in", lambda self, handler: None)
    with pytest.raises(ReplayMismatch, match="no longer raises"):
        replay(tmp_path / "trace.jsonl", network("timeout"))


def test_handler_with_a_wrong_signature_raises_model_error(monkeypatch):
    monkeypatch.setattr(Faulty, "link_down", lambda self: None)
    with pytest.raises(ModelError, match=r"expected def link_down\(self, other\)"):
        check(network(""))


def test_failed_assert_in_a_property_is_its_violation():
    def untouched(a):
        assert a.count == 0, "the count changed"

    result = check(replace(network(""), always=[untouched]))
    assert result[untouched].trace.violation.conjunct == "the count changed"
    assert result.failure is None


@pytest.mark.parametrize("function", [check, search, simulate])
@pytest.mark.parametrize(
    ("prop", "message"),
    [
        (lambda a: None, "returned None"),
        (lambda a: 1 / 0, "ZeroDivisionError"),
        (lambda a: sys.exit(0), "SystemExit"),
    ],
)
def test_property_that_raises_or_returns_none_is_a_model_error(function, prop, message):
    with pytest.raises(ModelError, match=message):
        function(replace(network(""), always=[prop]))


class Cancelled(Node):
    def receive(self, sender, message):
        raise asyncio.CancelledError


@dataclass(frozen=True)
class FrozenCancelled:
    def receive(self, sender, message):
        raise asyncio.CancelledError


@pytest.mark.parametrize("function", [check, search, simulate])
@pytest.mark.parametrize("node", [Cancelled, FrozenCancelled])
def test_a_base_exception_in_a_handler_is_a_counterexample(function, node):
    result = function(Network({"a": node()}, moves=[Inject("a", "go")]))
    assert result.exit_code == 1
    assert "no_exception" in str(result)


def test_a_base_exception_in_a_property_is_a_model_error():
    def cancelled(a):
        raise asyncio.CancelledError

    with pytest.raises(ModelError, match="CancelledError"):
        check(replace(network(""), always=[cancelled]))


def test_a_skip_in_a_handler_ends_the_test():
    @dataclass(frozen=True)
    class Skipping:
        def receive(self, sender, message):
            pytest.skip("no radio")

    with pytest.raises(pytest.skip.Exception, match="no radio"):
        check(Network({"a": Skipping()}, moves=[Inject("a", "go")]))
