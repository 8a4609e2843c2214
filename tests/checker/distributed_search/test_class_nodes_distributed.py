"""Class nodes in searches that span processes: on Spark, and resumed from a checkpoint."""

import sys
from contextlib import nullcontext
from dataclasses import dataclass

import pytest

import roamcheck
from roamcheck import Crash, Inject, Network, Node, Restart
from roamcheck.checker.distributed_search import engine
from roamcheck.nodes.errors import EngineSetupError, ModelError
from roamcheck.nodes.guards.barrier import as_callback
from roamcheck.nodes.guards.purity import Guards
from support.local_cluster import PicklingCluster, comparable_result

each_engine = pytest.mark.parametrize("name", ["tabled", "spark"])
STOP = object()
TEMPLATE = """
from roamcheck import Network, Node, Inject
{top}

class Counter(Node):
    ignore = {ignore}

    def __init__(self):
        self.n, self.members = 0, set(range(6))

    def receive(self, sender, message):
        if self.n == 2 and message == "rare":
            {rare}
        self.n = min(self.n + 1, 6)

def network():
    moves = [Inject("a", "common"), Inject("a", "rare"), Inject("a", "usual")]
    return Network(dict(a=Counter()), may=moves, always=[lambda a: a.n < 9])
"""


@dataclass(frozen=True)
class Limit:
    most: int


@dataclass(frozen=True)
class Echo:
    def receive(self, sender, message):
        return self, [(sender, "echo")]


class Peer(Node):
    durable = ("sent",)

    def __init__(self, limit):
        self.limit, self.sent, self.last, self.data = limit, 0, None, bytearray()
        self.is_done = lambda: self.sent >= self.limit.most

    def actions(self):
        return [] if self.is_done() else [["write", b"\xff"]]

    def act(self, action):
        self.sent += 1
        self.data += action[1]
        self.send("b", {"data": self.data, "to": {"a", "b"}})
        self.set_timer("retry", 0.5)

    def timeout(self, name):
        self.last = self.choose([Limit(0), 1.0, True])

    def receive(self, sender, message):
        self.last = message


def peers():
    return Network(
        [{"a": Peer(Limit(most)), "b": Echo()} for most in (0, 1)],
        moves=[Inject("a", [STOP]), [Crash("a"), Restart("a")]],
        always=[lambda a: a.last != [STOP], lambda a: a.sent <= 1],
        eventually_always=[lambda a: a.last is not True],
    )


@pytest.fixture(autouse=True)
def without_java(monkeypatch):
    monkeypatch.setattr(engine, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
    monkeypatch.setattr(
        "roamcheck.checker.distributed_search.plugin.probe_branching", lambda *_: None
    )


@pytest.fixture
def counter(tmp_path):
    """Return a function that writes a model, in which the statement `rare` runs in one step."""

    def write(rare="pass", top="", ignore=()):
        (path := tmp_path / "counter.py").write_text(
            TEMPLATE.format(rare=rare, top=top, ignore=ignore)
        )
        return path

    return write


@pytest.fixture
def library(tmp_path, monkeypatch):
    (folder := tmp_path / "site-packages").mkdir()
    (folder / "tiny_library.py").write_text("def call():\n    pass\n")
    monkeypatch.syspath_prepend(folder)
    yield folder / "tiny_library.py"
    del sys.modules["tiny_library"]


def test_pickled_network_matches_reference_engine():
    result = roamcheck.check(peers, engine="spark")
    assert len(result.traces) == 2
    assert comparable_result(result) == comparable_result(
        roamcheck.check(peers, engine="reference")
    )


def test_exception_on_an_executor_has_a_trace(counter):
    result = roamcheck.check(counter("raise KeyError(1)"), engine="spark")
    assert len(result.traces["no_exception"].steps) == 3


@each_engine
def test_resumed_search_keeps_counts_and_warnings(name, counter, tmp_path):
    model, options = counter("list(self.members)"), {"engine": name, "checkpoint": tmp_path / "c"}
    assert not roamcheck.check(model, max_depth=4, **options).stats.complete
    resumed = roamcheck.check(model, resume=True, **options)
    assert "only some of its orders" in " ".join(resumed.warnings)
    assert comparable_result(resumed) == comparable_result(roamcheck.check(model))


RELAY = """
from roamcheck import Crash, Network, Node, Inject

class Relay(Node):
    def receive(self, sender, message):
        if message == "first":
            self.send("b", "ping")
        elif message == "burst":
            self.send("b", "ping")
            self.send("b", "ping")
        elif message == "never":
            self.count = 0

def network():
    moves = [[Inject("a", "first"), Inject("a", "wait"), Inject("a", "burst")],
        Crash("b"), Crash("c")]
    return Network(dict(a=Relay(), b=Relay(), c=Relay()), moves=moves, capacity=1)
"""


@each_engine
def test_other_processes_report_what_they_reached(name, tmp_path):
    (model := tmp_path / "relay.py").write_text(RELAY)
    expected = roamcheck.check(model, engine="reference").unreached
    assert [entry.kind for entry in expected][:2] == ["cut-off", "fault"]
    assert roamcheck.check(model, engine=name).unreached == expected
    options = {"engine": name, "checkpoint": tmp_path / "c"}
    assert not roamcheck.check(model, max_depth=3, **options).stats.complete
    assert roamcheck.check(model, resume=True, **options).unreached == expected


@each_engine
def test_changed_global_is_refused_before_its_level_is_saved(name, counter, tmp_path, monkeypatch):
    monkeypatch.setattr(Guards, "after_call", lambda *_: None)  # as for a large global
    model = counter("SEEN.add(1)", "SEEN = set()")
    for resume in (False, True):
        with pytest.raises(ModelError, match=r"changes state outside the node: counter\.SEEN"):
            roamcheck.check(model, engine=name, checkpoint=tmp_path / "c", resume=resume)


@pytest.mark.parametrize(
    ("parts", "reason"),
    [
        ({"rare": "self.parser = (c for c in 'ab')"}, "a.parser is a generator"),
        ({"ignore": ("members",)}, "the attributes in `ignore`"),
    ],
)
def test_rerun_node_is_resumed_but_not_distributed(parts, reason, counter, tmp_path):
    model = counter(**parts)
    with pytest.raises(ModelError, match=rf"node a \(Counter\) cannot be sent .*: {reason}"):
        roamcheck.check(model, engine="spark")
    roamcheck.check(model, checkpoint=tmp_path / "c", max_depth=4)
    resumed = roamcheck.check(model, checkpoint=tmp_path / "c", resume=True)
    assert comparable_result(resumed) == comparable_result(roamcheck.check(model))


def test_class_without_a_portable_name_is_refused(counter):
    top = "import functools\nmake = functools.cache(lambda: type('Late', (), {}))"
    with pytest.raises(ModelError, match="holds Late, which they cannot look up"):
        roamcheck.check(counter("self.late = make()()", top), engine="spark")


@each_engine
def test_resume_refuses_a_changed_library(name, counter, library, tmp_path):
    model = counter("tiny_library.call()", "import tiny_library")
    roamcheck.check(model, engine=name, checkpoint=tmp_path / "c", max_depth=4)
    library.write_text("def call():\n    raise KeyError\n")
    with pytest.raises(EngineSetupError, match="checksum of tiny_library"):
        roamcheck.check(model, engine=name, checkpoint=tmp_path / "c", resume=True)


def test_executor_with_another_library_is_refused(counter, library, monkeypatch):
    upgrade = as_callback(lambda _: library.write_text("call = int"))
    cluster = PicklingCluster(2, before_level=upgrade)
    monkeypatch.setattr(engine, "open_cluster", lambda _: nullcontext(cluster))
    with pytest.raises(ModelError, match="lacks the driver's version of tiny_library"):
        roamcheck.check(counter("tiny_library.call()", "import tiny_library"), engine="spark")
