"""All engines and the sampler agree on timed, tcp and partitioned networks."""

from contextlib import nullcontext
from itertools import product

import pytest

from roamcheck import check, load
from roamcheck.checker.distributed_search import engine as spark
from roamcheck.checker.engines.compiled import memory, workers
from support.local_cluster import PicklingCluster, comparable_result
from support.sampling import search
from support.tables import sample

# The server's timer first appears during the search, and needs a finer tick.
SOURCE = """
from dataclasses import dataclass, replace
from roamcheck import ALL, LATER, Network, Open

@dataclass(frozen=True)
class Client:
    phase: str = "asking"

    def timers(self):
        return {} if self.phase == "served" else {"retry": 4}

    def timeout(self, name):
        return self, [("server", "request")]

    def receive(self, server, reply):
        return Client("served")

    def link_down(self, server):
        return self, [Open(server)]

@dataclass(frozen=True)
class Server:
    phase: str = "idle"

    def receive(self, client, request):
        return {"idle": Server("busy"), "busy": LATER, "done": self}[self.phase]

    def timers(self):
        return {"work": (1, 5)} if self.phase == "busy" else {}

    def timeout(self, name):
        return Server("done"), [("client", "reply")]

def causal(client, server):
    return client.phase != "served" or server.phase == "done"

def served(client):
    return client.phase == "served"

def unused(server):
    return server.phase == "idle"

def working(server):
    return server.phase == "busy"

def service(latency=None, capacity=ALL, transport="link", partitions=0, disconnects=0, crashes=0):
    return Network(
        {"client": Client(), "server": Server()},
        latency=latency, capacity=capacity, transport=transport,
        partitions=partitions, disconnects=disconnects, crashes=crashes,
        always=[causal], when_quiescent=[unused], eventually_always=[served], sometimes=[working],
    )
"""
FAULTS = {
    "timed": {"latency": 2},
    "timed partition": {"latency": 2, "partitions": 1},
    "timed tcp": {"latency": 2, "transport": "tcp", "disconnects": 1, "capacity": 1},
    "tcp": {"transport": "tcp", "disconnects": 1, "capacity": 2},
    "tcp partition": {"transport": "tcp", "partitions": 1, "capacity": 1},
    "partition and crash": {"partitions": 1, "crashes": 1, "capacity": 1},
}


def assert_same(result, expected):
    assert comparable_result(result) == comparable_result(expected)
    assert result.stats.bounds == expected.stats.bounds


@pytest.fixture(scope="module", params=FAULTS)
def case(request, tmp_path_factory):
    """Return a function that loads the network afresh, and the reference explorer's result."""
    (path := tmp_path_factory.mktemp("model") / "service.py").write_text(SOURCE)

    def system():
        return load(path, params=FAULTS[request.param])

    expected = check(system(), engine="reference")
    assert expected.stats.complete
    assert ("served" in expected.traces) == (request.param != "timed")
    return system, expected


ENGINES = {
    "memoized": {},
    "debug": {"debug": True},
    "threads": {"max_memory": 8 << 30, "workers": 2},
    "spark": {"engine": "spark"},
}


@pytest.mark.parametrize(
    ("case", "engine"),
    sample(
        [
            *product(FAULTS, ["memoized", "threads"]),
            # These two are slow, so each meets time, tcp and a partition in fewer networks.
            *product(["timed", "tcp partition"], ["debug"]),
            *product(["timed", "tcp", "partition and crash"], ["spark"]),
        ],
        rows=2,
    ),
    indirect=["case"],
    scope="module",
)
def test_engine_matches_reference_explorer(case, engine, monkeypatch):
    monkeypatch.setattr(memory, "BATCH_ROWS", 32)
    monkeypatch.setattr(workers, "MIN_PARALLEL_ROWS", 4)
    monkeypatch.setattr(spark, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
    monkeypatch.setattr(
        "roamcheck.checker.distributed_search.plugin.probe_branching", lambda *_: None
    )
    system, expected = case
    assert_same(check(system(), **ENGINES[engine]), expected)


@pytest.mark.parametrize(
    ("case", "depth"),
    sample([*zip(FAULTS, [2, 9, None] * 2, strict=True)], rows=2),
    indirect=["case"],
    scope="module",
)
def test_resumed_search_matches_reference_explorer(case, depth, tmp_path):
    system, expected = case
    check(system(), checkpoint=tmp_path, max_depth=depth)
    resumed = check(system(), checkpoint=tmp_path, resume=True)
    assert_same(resumed, expected)


def test_sampler_finds_the_same_violations(case):
    system, expected = case
    result = search(system(), strategy="swarm", seed=1, examples=200, steps=50)
    assert not result.disagreements
    assert result.traces.keys() == expected.traces.keys()
    assert all(
        result.traces[name].length >= trace.length for name, trace in expected.traces.items()
    )
