"""A search that starts afresh keeps the counterexamples and witnesses found before."""

from pathlib import Path

import pytest

from roamcheck import Network, Node, Tell, check, load
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.memoized.partial_order import trial


class Worker(Node):
    def __init__(self):
        self.jobs = 6

    def timers(self):
        return ["work"] if self.jobs else []

    def timeout(self, name):
        self.jobs -= 1


class Account(Node):
    def __init__(self):
        self.charges = 0

    def receive(self, sender, message):
        self.charges += 1


def charged_once(account):
    return account.charges <= 1


def charged(account):
    return account.charges == 1


def refunded(account):
    return account.charges < 0


def payments(**properties):
    """Return a network whose reduced search lets all workers finish before it charges."""
    nodes = {f"w{i}": Worker() for i in range(8)} | {"account": Account()}
    moves = [Tell("account", "pay"), Tell("account", "pay")]
    return Network(nodes, moves=moves, **properties)


def assert_has_shortest_traces(result):
    found = {name: (result[name].status, result[name].shortest) for name in result.traces}
    assert found == {"charged_once": ("violated", True), "charged": ("comes-about", True)}
    assert result["charged_once"].trace.length == 2


def interrupt(*args, **options):
    raise KeyboardInterrupt


@pytest.fixture(autouse=True)
def early_trial(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 1_000)


@pytest.mark.parametrize("options", [{}, {"max_memory": 1 << 30}], ids=["hand-over", "compiled"])
def test_depth_limit_after_a_restart_keeps_traces(options):
    network = payments(always=[charged_once], sometimes=[charged])
    assert_has_shortest_traces(check(network, max_depth=8, **options))


def test_interrupt_after_the_hand_over_keeps_traces(monkeypatch):
    monkeypatch.setattr(trial, "MAX_REDUCED_STATES", 10)
    monkeypatch.setattr(compiled.CompiledSearch, "initialize", interrupt)
    result = check(payments(always=[charged_once], sometimes=[charged]), workers=2)
    assert result.stats.interrupted
    assert_has_shortest_traces(result)


def test_trace_of_an_unfinished_reduced_search_is_kept(monkeypatch):
    def has_work(w0, w1):
        return w0.jobs > 0 or w1.jobs == 0

    monkeypatch.setattr(trial, "MAX_REDUCED_STATES", 75)
    monkeypatch.setattr(compiled.CompiledSearch, "initialize", interrupt)
    nodes = {f"w{i}": Worker() for i in range(8)}
    result = check(Network(nodes, always=[has_work]), workers=2)
    assert (result["has_work"].status, result["has_work"].shortest) == ("violated", False)


def test_interrupt_while_shortening_keeps_traces(monkeypatch):
    monkeypatch.setattr(compiled, "shorten", interrupt)
    result = check(payments(always=[charged_once]), max_memory=1 << 30)
    assert (result.stats.interrupted, result["charged_once"].status) == (True, "violated")


@pytest.mark.parametrize(
    "options", [{"engine": "reference"}, {}, {"debug": True}], ids=["reference", "auto", "compiled"]
)
def test_goal_that_an_unfinished_search_has_not_reached_is_unknown(options):
    result = check(payments(sometimes=[refunded]), max_states=5, **options)
    assert (result["refunded"].status, result.exit_code) == ("unknown", 3)
    assert result["refunded"].reason.startswith("not reached in the first 5 states")


def test_kept_path_is_renumbered_for_a_model_with_more_steps():
    system = load(Path(__file__).parents[3] / "examples" / "paxos.py")
    learned = check(system).system
    old = learned.with_model(lambda model: model)
    doubled = {key: 2 * limit for key, limit in learned.branch_limits.items()}
    new = learned.with_branch_limits(doubled).with_model(lambda model: model)
    result = auto.explore(old, max_states=5_000)
    before = result.paths["chosen"].steps
    after = auto.with_renumbered_paths(result, old, new).paths["chosen"].steps
    assert after != before
    assert [str(new.steps[i]) for i in after] == [str(old.steps[i]) for i in before]
