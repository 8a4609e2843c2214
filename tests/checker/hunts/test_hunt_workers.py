"""A hunt with workers gives the result of one process, however it ends."""

import os
import signal
from pathlib import Path
from time import sleep

import pytest

from roamcheck import ModelError, Network, Node, UsageError
from roamcheck.checker.core.results.out_of_time import in_time
from roamcheck.checker.core.support import time_limit
from roamcheck.checker.core.support.forks import WorkerDied
from roamcheck.checker.hunts.networks.counterexamples import shrinking
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.search import GraphSearch
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.checker.hunts.scenarios.findings import ScenarioHunter
from roamcheck.checker.hunts.scenarios.search import HuntSearch
from roamcheck.checker.hunts.scenarios.system import load_hunt
from support.contract import MUTANT

VARIANT = """
from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events as events

calls = []

def retain(i, e, s, z, y, rules):
    {statement}
    return events.retain(i, e, s, z, y, rules)

protocol = variant("mft-pubsub-r", replace={{events.retain: retain}})
"""


class Greeter(Node):
    def __init__(self, near):
        self.near = near
        self.heard = 0

    def start(self):
        self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        self.heard += 1


def hears_one(node: Greeter):
    return node.heard < 2


def has_heard(net):
    return any(node.heard for node in net.nodes.values())


def greeters(graph, **keywords):
    return Network({name: Greeter(near) for name, near in graph.items()}, graph, **keywords)


@pytest.fixture(autouse=True)
def short_hunts(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(shrinking, "HUNT_BUDGET", 100)
    monkeypatch.setattr(ScenarioHunter, "shrunk_per_kind", 1)


def protocol(**keywords):
    return load_hunt(brokers=3, moves=8, strategy="swarm", **keywords)


def variant_with(statement):
    Path("mine.py").write_text(VARIANT.format(statement=statement))
    return protocol(protocol="mine.py")


def network(**keywords):
    return load_network_hunt(lambda graph: greeters(graph, **keywords), nodes=3, strategy="swarm")


def same_result(kind, system, **options):
    alone, shared = (kind(system, workers=n, **options).run() for n in (1, 2))
    assert alone.to_json() | {"seconds": 0} == shared.to_json() | {"seconds": 0}
    assert [str(f.trace) for f in alone.findings] == [str(f.trace) for f in shared.findings]
    return shared


@pytest.fixture
def in_worker(monkeypatch):
    """Return a function that makes a worker call `action` at a seed."""
    main = os.getpid()
    original = GraphHunter.run

    def arrange(at, action):
        def run(hunter, seed):
            if seed == at and os.getpid() != main:
                action()
            return original(hunter, seed)

        monkeypatch.setattr(GraphHunter, "run", run)

    return arrange


def die():
    raise SystemExit(7)


def refuse():
    raise ModelError("impure")


@pytest.mark.parametrize("first", [False, True])
def test_a_faulty_protocol_has_the_same_findings(first):
    assert same_result(HuntSearch, protocol(), examples=20, seed=3, first=first).findings


def test_the_same_failures_are_inherited():
    system = protocol(mutant=MUTANT, regressions=True)
    assert same_result(HuntSearch, system, examples=150).inherited_runs


def test_the_guards_of_a_variant_give_the_same_warnings():
    assert same_result(HuntSearch, variant_with("id(s)"), examples=10).warnings


def test_an_impure_variant_is_refused():
    with pytest.raises(ModelError, match="calls"):
        HuntSearch(variant_with("calls.append(s)"), workers=2).run()


def test_a_network_has_the_same_findings():
    system = network(always=[hears_one], sometimes=[has_heard])
    result = same_result(GraphSearch, system, examples=4)
    assert result["hears_one"].failed


@pytest.mark.parametrize("workers", [1, 2])
def test_a_table_that_fast_runs_fill_is_warned_of(workers):
    table = {}

    def is_cached(node: Greeter):
        return table.setdefault(node.heard, True)

    result = GraphSearch(network(always=[is_cached]), examples=1, workers=workers).run()
    assert result.searched_runs == 0
    assert ["table" in warning for warning in result.warnings] == [True]


def test_the_main_process_neither_runs_nor_shrinks(monkeypatch):
    calls = []  # a worker fills its own copy
    run = GraphHunter.run
    monkeypatch.setattr(GraphHunter, "run", lambda *given: calls.append(given) or run(*given))
    monkeypatch.setattr(GraphHunter, "shrink", lambda _, run: calls.append(run) or run)
    result = GraphSearch(network(always=[hears_one]), examples=4, workers=2).run()
    assert (result.stats.examples, result.shrunk_runs, calls) == (4, 2, [])


@pytest.mark.parametrize(("action", "error"), [(die, WorkerDied), (refuse, ModelError)])
def test_trouble_in_a_worker_counts_only_if_the_hunt_needs_its_seed(in_worker, action, error):
    in_worker(1, action)
    with pytest.raises(error):
        GraphSearch(network(), workers=2).run()
    result = GraphSearch(network(always=[hears_one]), workers=2, first=True).run()
    assert (result.exit_code, result.warnings) == (1, ())


def test_a_violation_outlives_a_worker(in_worker):
    in_worker(1, die)
    result = GraphSearch(network(always=[hears_one]), workers=2).run()
    assert (result.exit_code, result.stats.examples) == (1, 1)
    assert "exited with code 7" in result.warnings[-1]


def test_an_interrupt_keeps_the_failure_and_ends_the_workers():
    def interrupt(progress):
        if progress.activity and search.workers:
            pids.extend(each.fork.pid for each in search.workers.processes)
            signal.raise_signal(signal.SIGINT)

    pids = []
    search = GraphSearch(network(always=[hears_one]), workers=2, progress=interrupt)
    result = search.run()
    assert (result.exit_code, result["hears_one"].failed, len(pids)) == (130, True, 2)
    for pid in pids:
        with pytest.raises(ChildProcessError):
            os.waitpid(pid, os.WNOHANG)


def test_the_time_limit_ends_a_worker_that_stalls(in_worker, monkeypatch):
    monkeypatch.setattr(time_limit, "SECONDS_TO_POLL", 0)
    in_worker(0, lambda: sleep(600))
    search = GraphSearch(network(), workers=2)
    result = in_time(time_limit.TimeLimit(0.5, only_if_stalled=True), search.run)
    assert (result.exit_code, result.stats.examples, result.stats.time_limit) == (3, 0, 0.5)


@pytest.mark.parametrize("workers", [0, True, "2", 10_000])
def test_a_bad_number_of_workers_is_refused(workers):
    with pytest.raises(UsageError, match="workers"):
        GraphSearch(network(), workers=workers)
