"""User-defined networks on the distributed engine, shipped by pickle but without Java."""

import datetime
import enum
import re
import uuid
from contextlib import nullcontext
from dataclasses import dataclass, replace
from decimal import Decimal
from fractions import Fraction
from functools import partial
from pathlib import PurePosixPath

import pytest

import roamcheck
from roamcheck import ALL, Inject, Network
from roamcheck.checker.distributed_search import engine, frontier, liveness
from roamcheck.checker.distributed_search.task_errors import error_report, raise_reported
from roamcheck.checker.verdicts.verdict import Unknown
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import EngineSetupError, ModelError, RebuildModel, UsageError
from support.local_cluster import PicklingCluster, comparable_result, explore
from support.random_networks import Style, random_network
from support.tables import sample
from support.toys import counter, never

on_spark = partial(roamcheck.check, engine="spark")
EMPTY, FULL = object(), object()
COUNTER = """
import os
from dataclasses import dataclass
from roamcheck import Network, Inject

@dataclass(frozen=True)
class Counter:
    n: int = 0

    def receive(self, sender, message):
        yield Counter(min(self.n + 1, 6))
        if self.n == 0:
            yield Counter(-1)
        if self.n == 4:
            yield from (Counter(0), Counter(1), Counter(2))

def below_two(a):
    return a.n < 2

def not_two(a):
    return a.n != 2

def small(a):
    return a.n < 9

def counter():
    names = os.environ.get("NAMES", "a")
    return Network(
        {name: Counter() for name in names}, may=[Inject(name, "go") for name in names],
        always=[below_two, not_two, small], constraint=lambda a: a.n >= 0,
    )
"""


@dataclass(frozen=True)
class Keeper:
    value: object = None

    def receive(self, sender, message):
        return Keeper(message)


class Mode(enum.Flag):
    READ = 1
    WRITE = 2


class Name(str):
    pass


@pytest.fixture(autouse=True)
def without_java(monkeypatch):
    """Replace Spark, and leave all branch limits to be discovered by the tasks."""
    monkeypatch.setattr(
        engine, "open_cluster", lambda where: nullcontext(PicklingCluster(where.partitions or 2))
    )
    monkeypatch.setattr(
        "roamcheck.checker.distributed_search.plugin.probe_branching", lambda *_: None
    )


@pytest.fixture
def counter_file(tmp_path):
    (path := tmp_path / "counter.py").write_text(COUNTER)
    return path


def assert_agrees(target, **options):
    result = on_spark(target, **options)
    expected = roamcheck.check(target, engine="reference", **options)
    assert comparable_result(result) == comparable_result(expected)
    return result


@pytest.mark.parametrize(
    "seed", [pytest.param(0, marks=pytest.mark.slow), pytest.param(2, marks=pytest.mark.slow), 5]
)
def test_random_network_matches_reference_engine(seed, monkeypatch):
    if seed % 3 == 0:
        monkeypatch.setattr(frontier, "LABEL_LIMIT", 1)  # rank the labels at each level
    assert_agrees(random_network(seed, Style(named_tuples=seed % 4 == 1)))


@pytest.mark.parametrize("seed", sample(range(3), rows=1))
def test_state_constraint_matches_reference_engine(seed):
    assert_agrees(random_network(seed, constraint=lambda a: a.phase != seed))


@pytest.mark.parametrize("seed", sample(range(3), rows=1, seed=3))
def test_depth_limit_matches_reference_engine(seed):
    assert_agrees(random_network(seed), max_depth=seed + 1)


@pytest.mark.parametrize("seed", range(2))
def test_first_violation_matches_reference_engine(seed):
    network = random_network(seed, sometimes=(), **({"always": ()} if seed % 2 else {}))
    result = on_spark(network, first=True)
    expected = roamcheck.check(network, engine="reference", first=True)
    assert {name: result[name].verdict for name in result.traces} == {
        name: expected[name].verdict for name in expected.traces
    }


@pytest.mark.parametrize("admitted", [True, False])
def test_network_without_steps_or_initial_states(admitted):
    network = Network(
        {"a": Keeper()}, when_quiescent=[lambda a: False], constraint=lambda a: admitted
    )
    assert assert_agrees(network).stats.states == admitted


def test_unusual_values_and_namesakes_stay_distinct():
    def message_class():
        @dataclass(frozen=True)
        class Message:
            number: int = 0

        return Message

    values = [
        *(message_class()() for _ in range(2)),
        *(EMPTY, FULL, lambda: 1, lambda: 2, Keeper, int, max),
        *(1, True, 1.0, 1j, "x", Name("x"), b"x", range(3), Mode.READ | Mode.WRITE),
        *(Decimal("1.0"), Fraction(1, 3), uuid.UUID(int=1), PurePosixPath("a/b")),
        datetime.datetime(2020, 1, 2, tzinfo=datetime.UTC),
        frozenset({"a", 1, frozenset({"b", "c"})}),
    ]

    class Cycler(Keeper):
        def receive(self, sender, message):
            yield from map(Cycler, values)

    network = Network({"a": Cycler()}, may=[Inject("a", "go")], terminates=True)
    assert assert_agrees(network).stats.states == len(values) + 1


def test_value_that_no_other_process_can_rebuild_is_refused():
    class Maker(Keeper):
        def receive(self, sender, message):
            return Maker(re.compile("go"))

    with pytest.raises(ModelError, match="cannot be sent to Spark executors"):
        on_spark(Network({"a": Maker()}, moves=[Inject("a", "go")]))


def test_exception_in_handler_violates_no_exception():
    class Divider(Keeper):
        def receive(self, sender, message):
            return Divider(self.value - self.value // self.value)

    network = Network(
        {"a": Divider(3)}, may=[Inject("a", "go")], when_quiescent=[lambda a: a.value > 1]
    )
    result = on_spark(network)
    assert result.verdicts == roamcheck.check(network, engine="reference").verdicts
    assert result["no_exception"].trace.length == 4


@pytest.mark.parametrize("keyword", ["always", "when_quiescent", "eventually_always", "constraint"])
def test_exception_in_property_is_a_model_error(keyword):
    def positive(a):
        return 1 / a.value > 0

    option = {keyword: positive if keyword == "constraint" else [positive]}
    with pytest.raises(ModelError, match=r"(?s)ZeroDivisionError.*in positive"):
        on_spark(Network({"a": Keeper(1)}, moves=[Inject("a", 0)], **option))


def test_property_can_request_a_rebuild_from_a_task(tmp_path):
    class Sender(Keeper):
        def start(self):
            return self, [("b", 1)]

    def in_flight(net):
        return net.nodes["b"].value is None or bool(net.in_flight)

    nodes = {"a": Sender(), "b": Keeper()}
    network = Network(nodes, order="any", duplicates=ALL, always=[in_flight])
    result = on_spark(network, checkpoint=tmp_path)
    assert result.system.learned.explicit_duplicates
    assert comparable_result(result) == comparable_result(roamcheck.check(network))


class NeedsSlot(RebuildModel):
    def __init__(self, *, slot):
        super().__init__("needs", slot)
        self.slot = slot


def test_any_kind_of_rebuild_request_reaches_the_driver():
    with pytest.raises(NeedsSlot) as caught:
        raise_reported([{"part": 0}, error_report(1, NeedsSlot(slot=3))])
    assert (caught.value.args, caught.value.slot) == (("needs", 3), 3)


@pytest.mark.parametrize(
    "limit",
    [
        {"first": True},
        pytest.param({"max_depth": 2}, marks=pytest.mark.slow),
        pytest.param({"max_depth": 6}, marks=pytest.mark.slow),
    ],
)
def test_resume_keeps_results_partitions_and_foreign_files(limit, counter_file, tmp_path):
    folder = tmp_path / "search"
    foreign = [folder / "notes.txt", folder / "tables" / "mine.parquet"]
    foreign[1].parent.mkdir(parents=True)
    for path in foreign:
        path.write_text("mine")
    assert not on_spark(counter_file, checkpoint=folder, partitions=3, **limit).stats.complete
    with pytest.raises(EngineSetupError, match="pass --resume"):
        on_spark(counter_file, checkpoint=folder)
    resumed = on_spark(counter_file, checkpoint=folder, resume=True)
    assert comparable_result(resumed) == comparable_result(roamcheck.check(counter_file))
    assert [path.read_text() for path in foreign] == ["mine", "mine"]


def test_resume_after_first_violation_keeps_others_of_the_same_level(tmp_path):
    model = counter(5, *(never(name, 0, lambda value: value == 2) for name in "ab"))
    explore(model, tmp_path / "resumed", first=True)
    resumed = explore(model, tmp_path / "resumed", resume=True)
    assert resumed.verdicts == explore(model, tmp_path / "fresh").verdicts


def test_executors_adopt_the_order_of_the_driver_but_no_other_model(counter_file, monkeypatch):
    monkeypatch.setenv("NAMES", "ab")
    system = roamcheck.load(counter_file)
    monkeypatch.setenv("NAMES", "ba")
    assert_agrees(system)
    monkeypatch.setenv("NAMES", "ac")
    with pytest.raises(ModelError, match="an executor built a different model"):
        on_spark(system)


def test_liveness_is_unknown_if_the_graph_does_not_fit_on_the_driver(monkeypatch):
    monkeypatch.setattr(liveness, "available", lambda: 0)
    network = random_network(0)
    result, expected = on_spark(network), roamcheck.check(network)
    assert re.match(r"liveness needs about \d+ MB .* driver", result["stable"].reason)
    assert result["stable"].status == "unknown"
    for name in ("invariant", "quiescent", "reachable"):
        assert result[name].verdict == expected[name].verdict


def test_recurrence_is_unknown(tmp_path):
    prop = replace(never("again", 0, bool), kind=PropertyKind.RECURRENT)
    assert explore(counter(2, prop), tmp_path).verdicts == {"again": Unknown(engine.NO_RECURRENCE)}


def test_checkpoint_uri_is_refused(counter_file):
    with pytest.raises(UsageError, match="expected a mounted folder"):
        on_spark(counter_file, checkpoint="file:///search")


def test_pytest_fixture_accepts_the_spark_engine(roamcheck, counter_file):
    roamcheck(str(counter_file), engine="spark").holds("small").violated("not_two")


WALK = """
import random
from roamcheck import Network, Node

class Client(Node):
    window = 0

    def timers(self):
        return [] if self.window == {goal} else ["retry"]

    def timeout(self, name):
        self.window = max(0, self.window + random.choice([-1, 1]))

def done(client):
    return client.window == {goal}

def model():
    small = lambda client: client.window < 4
    return Network(dict(client=Client()), constraint=small, eventually_always=[done])
"""


@pytest.mark.parametrize(("goal", "holds"), [(2, True), (-2, False)])
def test_draws_are_fair_as_in_the_reference_engine(tmp_path, goal, holds):
    (path := tmp_path / "walk.py").write_text(WALK.format(goal=goal))
    done = assert_agrees(path)["done"]
    assert (bool(done.reliance), done.failed) == (holds, not holds)
