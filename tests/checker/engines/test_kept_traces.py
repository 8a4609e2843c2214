"""Whatever restarts or ends a check, it keeps the counterexamples and witnesses found before."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import Inject, Network, Node, check, load, replay
from roamcheck.checker.core import check as pipeline
from roamcheck.checker.core import dispatch
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.engines import auto, handover
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.liveness.properties import Refutation
from roamcheck.checker.engines.memoized.partial_order import attempt
from roamcheck.checker.engines.symmetry.applicability import SymmetryUnavailable
from roamcheck.checker.verdicts.recorder import RecordedPath
from roamcheck.model.effects import too_many_outcomes
from roamcheck.nodes.errors import EngineSetupError, ModelError
from roamcheck.nodes.learned import Learned, RebuildWith
from support.tables import sample

ENGINES = [
    pytest.param({"engine": "reference"}, id="reference"),
    pytest.param({}, id="memoized"),
    pytest.param({"debug": True}, id="compiled"),
    pytest.param({"engine": "spark"}, id="spark"),
]
ABORTS = [KeyboardInterrupt(), MemoryError(), EngineSetupError("the engine is gone")]
REBUILDS = [
    too_many_outcomes("timeout", 2, 1),
    RebuildWith(Learned(has_dialling=True)),
    SymmetryUnavailable("no"),
]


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
    moves = [Inject("account", "pay"), Inject("account", "pay")]
    return Network(nodes, moves=moves, **properties)


def assert_has_shortest_traces(result):
    found = {name: (result[name].status, result[name].shortest) for name in result.traces}
    assert found == {"charged_once": ("violated", True), "charged": ("comes-about", True)}
    assert result["charged_once"].trace.length == 2


def assert_has_both_traces(result):
    lengths = {name: trace.length for name, trace in result.traces.items()}
    assert lengths == {"charged_once": 2, "charged": 1}


def assert_reports_abort(result, cause):
    if isinstance(cause, KeyboardInterrupt):
        assert result.exit_code == 130
    else:
        assert result.exit_code == 1
        assert (str(cause) or "memory") in f"{result.warnings} {result.stats.stopped}".lower()


def raising(error):
    def fail(*args, **options):
        raise error

    return fail


interrupt = raising(KeyboardInterrupt)


def small_payments(worker=Worker, **properties):
    properties = {"always": [charged_once], "sometimes": [charged, refunded]} | properties
    moves = [Inject("account", "pay"), Inject("account", "pay")]
    return Network({"worker": worker(), "account": Account()}, moves=moves, **properties)


def restart_once(monkeypatch, reason, then):
    """Make the first search end in `reason`, and replace the later ones by `then`."""
    explore = dispatch.explore

    def first_search(*args):
        explore(*args)
        monkeypatch.setattr(dispatch, "explore", then)
        raise reason

    monkeypatch.setattr(dispatch, "explore", first_search)


@pytest.fixture(params=ENGINES)
def engine(request, monkeypatch):
    """The options that select each engine. Spark's tasks run in this process."""
    if request.param.get("engine") == "spark":
        from roamcheck.checker.distributed_search import engine as spark
        from support.local_cluster import PicklingCluster

        monkeypatch.setattr(spark, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
        monkeypatch.setattr("roamcheck.checker.distributed_search.plugin.PROBE_STATES", 1)
    return request.param


@pytest.fixture(autouse=True)
def early_attempt(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 1_000)


@pytest.mark.parametrize("options", [{}, {"max_memory": 1 << 40}], ids=str)
def test_depth_limit_after_a_restart_keeps_traces(options):
    network = payments(always=[charged_once], sometimes=[charged])
    assert_has_shortest_traces(check(network, max_depth=8, **options))


@pytest.mark.parametrize("cause", ABORTS, ids=repr)
def test_abort_after_the_hand_over_keeps_traces(monkeypatch, cause):
    monkeypatch.setattr(compiled, "explore", raising(cause))
    network = payments(always=[charged_once], sometimes=[charged])
    monkeypatch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 0)
    result = check(network, reduce=False)
    assert_reports_abort(result, cause)
    assert_has_both_traces(result)


@pytest.mark.parametrize("cause", ABORTS, ids=repr)
@pytest.mark.parametrize("reason", REBUILDS, ids=repr)
def test_abort_after_a_rebuild_keeps_traces(monkeypatch, reason, cause):
    restart_once(monkeypatch, reason, then=raising(cause))
    result = check(small_payments())
    assert_reports_abort(result, cause)
    assert_has_both_traces(result)
    assert (result["refunded"].status, result.stats.complete) == ("unknown", False)


@pytest.mark.parametrize("limit", [{"max_states": 1}, {"max_depth": 0}], ids=str)
@pytest.mark.parametrize("reason", REBUILDS, ids=repr)
def test_limit_after_a_rebuild_keeps_traces(monkeypatch, reason, limit):
    explore = dispatch.explore

    def limited(builder, model, name, options, *args):
        return explore(builder, model, name, replace(options, **limit), *args)

    restart_once(monkeypatch, reason, then=limited)
    result = check(small_payments())
    assert (result.stats.states, result.exit_code) == (1, 1)
    assert_has_both_traces(result)


class Undecided(Worker):
    def timeout(self, name):
        self.jobs -= self.choose([1, 2]) if self.jobs == 2 else 1


def test_interrupt_during_a_rebuild_keeps_traces_that_replay(monkeypatch, engine, tmp_path):
    learn = NetworkBuilder.learn

    def interrupt_once(builder, reason):
        monkeypatch.setattr(NetworkBuilder, "learn", learn)
        raise KeyboardInterrupt

    monkeypatch.setattr(NetworkBuilder, "learn", interrupt_once)
    result = check(small_payments(Undecided), **engine)
    assert result.stats.interrupted
    assert_has_both_traces(result)
    result["charged_once"].trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", small_payments(Undecided)).length == 2


def has_jobs(worker):
    return 1 / worker.jobs > 0


def test_exception_in_a_property_keeps_an_earlier_violation(engine):
    result = check(small_payments(always=[charged_once, has_jobs]), **engine)
    assert_has_both_traces(result)
    assert (result["has_jobs"].status, result.exit_code) == ("unknown", 1)
    assert "ZeroDivisionError" in result.warnings[-1]


def test_exception_in_a_property_is_an_error_after_a_witness():
    with pytest.raises(ModelError, match="ZeroDivisionError"):
        check(small_payments(always=[has_jobs]))


def test_broken_rule_is_an_error_even_after_a_violation():
    log = []

    class Logging(Worker):
        def timeout(self, name):
            self.jobs -= 1
            if not self.jobs:
                log.append(name)

    with pytest.raises(ModelError, match="changes state outside the node"):
        check(small_payments(Logging))


def idle(worker):
    return worker.jobs == 0


def busy(worker):
    return worker.jobs > 0


class Restless(Worker):
    def timeout(self, name):
        self.jobs = self.jobs % 2 + 1


@pytest.mark.parametrize("cause", sample(ABORTS, rows=5), ids=repr)
def test_abort_of_the_liveness_analysis_keeps_traces_and_lassos(monkeypatch, engine, cause):
    monkeypatch.setattr(Refutation, "misses_goal", raising(cause))
    result = check(
        small_payments(Restless, eventually_always=[idle], leads_to=[(busy, idle)]), **engine
    )
    assert {*result.traces} == {"charged_once", "charged", "idle"}
    assert result["idle"].trace.loop_start is not None


class Failing(Worker):
    def timeout(self, name):
        self.jobs -= 1
        assert self.jobs == 6


@pytest.mark.parametrize("cause", ABORTS, ids=repr)
def test_abort_beyond_an_exception_keeps_the_traces_of_both_searches(monkeypatch, cause):
    explore = dispatch.explore

    def abort_second_search(builder, *args):
        exploration = explore(builder, *args)
        if builder.system.excluded_failures:
            raise cause
        return exploration

    monkeypatch.setattr(dispatch, "explore", abort_second_search)
    result = check(small_payments(Failing))
    assert_reports_abort(result, cause)
    assert {*result.traces} == {"no_exception", "charged_once", "charged"}


def test_exception_is_kept_if_shortening_its_trace_is_aborted(monkeypatch):
    class FailsLast(Worker):
        def timeout(self, name):
            self.jobs -= 1
            assert self.jobs

    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 100)
    monkeypatch.setattr(pipeline.Check, "explore_unreduced", interrupt)
    result = check(Network({f"w{i}": Worker() for i in range(7)} | {"last": FailsLast()}))
    assert (result.stats.interrupted, result["no_exception"].status) == (True, "violated")


def test_recorded_path_that_does_not_replay_is_dropped(monkeypatch):
    explore = dispatch.explore

    def mislabel(builder, model, *args):
        exploration = explore(builder, model, *args)
        context = args[-1]
        context.recorder.record(model, {"refunded": exploration.paths["charged"]})
        return exploration

    monkeypatch.setattr(dispatch, "explore", mislabel)
    result = check(small_payments())
    assert (result["refunded"].status, result.disagreements) == ("never", ())


def test_trace_of_an_unfinished_reduced_search_is_kept(monkeypatch):
    def has_work(w0, w1):
        return w0.jobs > 0 or w1.jobs == 0

    monkeypatch.setattr(attempt, "MAX_REDUCED_STATES", 75)
    monkeypatch.setattr(auto, "hand_over_if_wide", interrupt)
    nodes = {f"w{i}": Worker() for i in range(8)}
    result = check(Network(nodes, always=[has_work]))
    assert (result["has_work"].status, result["has_work"].shortest) == ("violated", False)


def test_interrupt_while_shortening_keeps_traces(monkeypatch):
    monkeypatch.setattr(compiled, "shorten", interrupt)
    result = check("peers-b")
    assert (result.stats.interrupted, result.stats.reductions) == (True, ("partial-order",))
    assert result.traces


@pytest.mark.parametrize(
    "options", [{"engine": "reference"}, {}, {"debug": True}], ids=["reference", "auto", "compiled"]
)
def test_goal_that_an_unfinished_search_has_not_reached_is_unknown(options):
    result = check(payments(sometimes=[refunded]), max_states=5, **options)
    assert (result["refunded"].status, result.exit_code) == ("unknown", 3)
    assert result["refunded"].reason.startswith("not reached in the first 5 states")


def test_kept_path_is_renumbered_for_a_model_with_more_steps():
    system = load(Path(__file__).parents[3] / "examples" / "paxos.py")
    system = check(system).system
    old = system.with_model(lambda model: model)
    more = Learned(outcomes={"deliver": 2}, distinct_messages=2 * system.learned.distinct_messages)
    new = system.with_learned(more).with_model(lambda model: model)
    path = auto.explore(old, max_states=5_000).paths["chosen"]
    before = path.steps
    after = RecordedPath("chosen", path, old, is_shortest=True).moved_to(new).path.steps
    assert after != before
    assert [str(new.steps[i]) for i in after] == [str(old.steps[i]) for i in before]
