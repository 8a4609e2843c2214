"""`concurrent_moves` allows any number of optional moves, but few between two moments of rest."""

import asyncio
from contextlib import nullcontext
from dataclasses import dataclass, replace

import pytest

from roamcheck import (
    ALL,
    LATER,
    Change,
    Crash,
    Inject,
    Network,
    Node,
    Program,
    Restart,
    check,
    probability,
    simulate,
)
from roamcheck.checker.distributed_search import engine as spark
from support.commands import roamcheck
from support.local_cluster import PicklingCluster
from support.sampling import search

ENGINES = {
    "memoized": {},
    "reference": {"engine": "reference"},
    "compiled": {"max_memory": 1 << 40},
}


class Client(Node):
    def __init__(self):
        self.waiting = 0
        self.answers = 0

    def receive(self, sender, word):
        if sender is None:
            self.waiting += 1
            self.send("server", "ask")
        else:
            self.waiting -= 1
            self.answers = min(self.answers + 1, 5)


class Server(Node):
    def receive(self, sender, word):
        self.send(sender, "answer")


class BeatingServer(Server):
    def start(self):
        self.set_timer("beat", 1)

    def timeout(self, name):
        self.set_timer("beat", 1)


def shallow(client):
    return client.answers < 5


def one_at_once(client):
    return client.waiting <= 1


def two_at_once(client):
    return client.waiting <= 2


def is_served(client):
    return not client.waiting


def asking(concurrent_moves=1, server=Server, **options):
    nodes = {"client": Client(), "server": server()}
    return Network(
        nodes, may=[Inject("client", "go")], concurrent_moves=concurrent_moves, **options
    )


def deep():
    return asking(always=[shallow])


def statuses(result):
    return [result[name].status for name in result]


@pytest.mark.parametrize("engine", ENGINES)
def test_moves_are_many_but_few_at_once(engine):
    result = check(asking(2, always=[shallow, one_at_once, two_at_once]), **ENGINES[engine])
    assert statuses(result) == ["violated", "violated", "holds"]
    assert result["two_at_once"].bounds == "concurrent_moves=2"
    assert result.stats.states == 55


@pytest.mark.parametrize(("at_most", "status"), [(4, "holds"), (5, "violated")])
def test_at_most_still_bounds_the_total(at_most, status):
    result = check(asking(at_most=at_most, always=[shallow, one_at_once]))
    assert statuses(result) == [status, "holds"]


def test_fault_budgets_are_not_renewed():
    result = check(asking(losses=1, always=[one_at_once, two_at_once]))
    assert statuses(result) == ["violated", "holds"]


@pytest.mark.parametrize("latency", [None, (1, 2)])
def test_timers_are_not_pending_but_messages_underway_are(latency):
    result = check(asking(server=BeatingServer, latency=latency, always=[shallow, one_at_once]))
    assert statuses(result) == ["violated", "holds"]
    assert "nothing is pending (timers may be running)" in " ".join(str(result).split())


def test_a_deferred_message_is_not_pending():
    class Deferring(Node):
        def receive(self, sender, word):
            return LATER

    network = asking(server=Deferring, capacity=3, always=[two_at_once])
    assert statuses(check(network)) == ["violated"]


def test_a_failing_dial_is_not_pending():
    class Dialler(Node):
        def __init__(self):
            self.has_failed = self.has_recovered = False

        def start(self):
            self.open("server")

        def open_failed(self, other):
            self.has_failed = True
            self.open(other)

        def opened(self, other, instead_of):
            self.has_recovered = self.has_failed

    network = Network(
        {"client": Dialler(), "server": Server()},
        links=[],
        may=[Crash("server"), Restart("server")],
        concurrent_moves=1,
        sometimes=[lambda client: client.has_recovered],
    )
    assert check(network).ok


def test_an_enabled_settles_function_is_pending():
    def push(environment):
        return Change(environment=environment + 1, tells=[("counter", environment + 1)])

    def drain(environment):
        return Change(environment=environment - 1) if environment else "it is empty"

    @dataclass(frozen=True)
    class Counter:
        height: int = 0

        def receive(self, sender, height):
            return Counter(height), []

    network = Network(
        {"counter": Counter()},
        may=[push],
        settles=[drain],
        environment=0,
        concurrent_moves=1,
        always=[lambda counter: counter.height <= 1],
    )
    assert check(network).ok


def test_a_network_that_never_rests_is_warned_about():
    class Echo(Server):
        def receive(self, sender, word):
            self.send("server", word)

    result = check(asking(server=Echo, always=[shallow]))
    assert any("concurrent_moves is never renewed" in warning for warning in result.warnings)


@pytest.mark.parametrize("engine", ENGINES)
def test_moving_forever_is_no_counterexample(engine):
    network = asking(
        when_quiescent=[is_served], eventually_always=[is_served], terminates=True, capacity=1
    )
    assert check(network, **ENGINES[engine]).ok
    assert not check(replace(network, concurrent_moves=ALL, constraint=one_at_once)).ok


def test_sampling_and_probability_let_the_moves_stop_too():
    network = asking(eventually_always=[is_served])
    assert "violated" not in statuses(search(network, examples=30, seed=0))
    assert probability(network, 0)["is_served"].max == 0


def test_liveness_can_fail_after_many_moves():
    assert statuses(check(asking(eventually_always=[shallow]))) == ["violated"]


def test_sampling_and_simulation_apply_the_bound():
    network = asking(always=[shallow, one_at_once])
    sampled = search(network, examples=30, seed=0)
    assert sampled["shallow"].trace
    assert not sampled["one_at_once"].trace
    simulated = simulate(network, runs=20)
    assert simulated["shallow"].runs
    assert not simulated["one_at_once"].runs


def test_spark_counts_the_same_states(monkeypatch):
    monkeypatch.setattr(spark, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
    monkeypatch.setattr(
        "roamcheck.checker.distributed_search.plugin.probe_branching", lambda *_: None
    )
    result = check(asking(2, always=[shallow, two_at_once]), engine="spark")
    assert (statuses(result), result.stats.states) == (["violated", "holds"], 55)


def test_symmetry_keeps_the_verdicts():
    def served(client: Client):
        return client.waiting <= 1

    nodes = {"a": Client(), "b": Client(), "server": Server()}
    may = [Inject(name, "go") for name in "ab"]
    network = Network(nodes, may=may, concurrent_moves=1, always=[served])
    plain, reduced = check(network), check(replace(network, symmetric=[("a", "b")]))
    assert plain.ok
    assert reduced.ok
    assert reduced.stats.states < plain.stats.states


class Worker(Program):
    overlaps = 0
    durable = ("starts",)

    def __init__(self):
        self.starts = 0
        self.is_working = False

    async def main(self):
        self.starts = min(self.starts + 1, 2)
        self.is_working = True
        await asyncio.get_running_loop().run_in_executor(None, int)
        self.is_working = False
        await asyncio.sleep(1)


def working(concurrent_moves):
    def is_not_cut_again(worker, net):
        return not (net.down and worker.is_working and worker.starts > 1)

    def starts_once(worker):
        return worker.starts < 2

    return Network(
        {"worker": Worker()},
        transport="tcp",
        may=[Crash("worker"), Restart("worker")],
        concurrent_moves=concurrent_moves,
        always=[starts_once, is_not_cut_again],
    )


@pytest.mark.parametrize(("count", "status"), [(1, "holds"), (2, "violated")])
def test_an_executor_job_is_pending(count, status):
    assert statuses(check(working(count))) == ["violated", status]


def test_the_renewal_is_no_deviation():
    assert check(working(1), deviations=1).ok
    assert check(working(1), deviations=2)["starts_once"].status == "violated"


def test_a_trace_shows_the_renewal_and_replays(tmp_path):
    assert roamcheck("check", f"{__file__}:deep", cwd=tmp_path).returncode == 1
    (trace,) = tmp_path.glob("*/*.jsonl")
    done = roamcheck("replay", trace, "--model", f"{__file__}:deep", cwd=tmp_path)
    assert done.stdout.count("nothing is pending, so concurrent_moves is renewed") == 4


def test_running_on_sockets_is_refused(tmp_path):
    done = roamcheck("run", f"{__file__}:deep", cwd=tmp_path)
    assert done.returncode == 2
    (line,) = done.stderr.splitlines()
    assert "concurrent_moves cannot be used with `run`" in line
